package meta

import (
	"context"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/metapb"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// MeasureLags returns for each other member the age of the oldest entry that it has not applied, or nil unless this node leads.
// No commit waits for a slow voter until another voter fails, so nothing else would show it in time.
func (s *Store) MeasureLags() map[message.NodeID]time.Duration {
	l := s.leading.Load()
	if l == nil {
		return nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	lags, now := map[message.NodeID]time.Duration{}, time.Now()
	for id, pr := range l.progress {
		lags[id] = l.timeline.measureLag(pr.applied, now)
	}
	return lags
}

const (
	// maxAwaitedLag is the lag from which nothing waits for a voter. Its disk has failed, or it could not help in a failover anyway.
	maxAwaitedLag = 5 * time.Minute
	lagPoll       = 10 * time.Millisecond
)

// AwaitVoters returns when all voters that respond have applied an index. Callers use it only to slow themselves down, so it also
// returns if no leader answers the request.
func (s *Store) AwaitVoters(ctx context.Context, index uint64) {
	for {
		resp, err := s.trySendControl(ctx, &metapb.ControlRequest{Action: &metapb.ControlRequest_AwaitVoters{AwaitVoters: index}})
		if err != nil || resp.GetCommit() >= index {
			return
		}
	}
}

// awaitVoters is the leader's side of AwaitVoters. It returns before the call times out: with the index if the voters have reached it,
// and otherwise with an empty answer, after which the member asks again.
func (l *leadership) awaitVoters(ctx context.Context, index uint64) (*metapb.ControlResponse, error) {
	waiting, cancel := context.WithTimeout(ctx, controlLimit/2)
	defer cancel()
	if cadence.Await(waiting, lagPoll, func() bool { return !l.hasVoterBelow(index) }) {
		return &metapb.ControlResponse{Commit: index}, nil
	}
	return &metapb.ControlResponse{}, ctx.Err()
}

func (l *leadership) hasVoterBelow(index uint64) bool {
	servers, now := l.raftNode.servers(), time.Now()
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.ContainsFunc(servers, func(sv server) bool {
		pr := l.progress[sv.node]
		isAwaited := pr != nil && sv.Suffrage == raft.Voter && l.judgeContact(pr, now) != silent
		return isAwaited && pr.applied < index && l.timeline.measureLag(pr.applied, now) < maxAwaitedLag
	})
}

// maxMilestones bounds a timeline.
const maxMilestones = 1024

// timeline records when the leader reached each index, the oldest first.
type timeline []milestone

type milestone struct {
	index uint64
	at    time.Time
}

// record adds an index unless it is known. A full timeline drops every second milestone of its older half, so a lag of
// several minutes is understated.
func (t *timeline) record(index uint64, now time.Time) {
	all := *t
	if len(all) > 0 && all[len(all)-1].index >= index {
		return
	}
	if len(all) == maxMilestones {
		for i := range maxMilestones / 4 {
			all[i] = all[2*i]
		}
		all = slices.Delete(all, maxMilestones/4, maxMilestones/2)
	}
	all = append(all, milestone{index, now})
	*t = all
}

// measureLag returns how long ago the leader got beyond an index.
func (t *timeline) measureLag(applied uint64, now time.Time) time.Duration {
	for _, m := range *t {
		if m.index > applied {
			return now.Sub(m.at)
		}
	}
	return 0
}
