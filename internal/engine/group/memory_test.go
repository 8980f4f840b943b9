package group

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/budget"
	"github.com/mqadmin/mqadmin/internal/engine/group/dispatch"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

const (
	backlogGroups, backlogJobs = 30, 12
	backlogJobBytes            = 8 << 10
	// segmentLimit is less than a tenth of the backlog.
	segmentLimit = 256 << 10
)

// fillGroups restarts the node with a small budget and many groups, each with a backlog, a retrying job and a dead letter.
func (r *rig) fillGroups(policy dispatch.Policy) {
	payload := strings.Repeat("x", backlogJobBytes)
	r.cfg.Txns.Do(func(tx *txn.Tx) {
		for g := range backlogGroups {
			p := r.findPartition(Key{Name: fmt.Sprint("g", g), Filter: jobsKey.Filter})
			p.updateMembers(tx, r.cluster)
			newJob := func() *msgstore.Stored {
				e := msgstore.Entry{Group: p.key.Name, Filter: p.key.Filter, Job: p.newJob(tx, string(policy))}
				return &msgstore.Stored{Message: newMessage(payload), Entry: e}
			}
			for range backlogJobs {
				p.addStored(tx, classNew, newJob())
			}
			retrying := newJob()
			retrying.Message.Topic, retrying.Entry.Job.Due = "other", tx.Time()+3600*stallTime
			p.addStored(tx, classReturned, retrying)
			p.bury(tx, newJob(), msgstore.Death{Reason: "rejected"})
		}
	})
	r.budget = budget.New(16 * segmentLimit)
	r.restart()
	_, edition, _ := r.ListSegments()
	r.Release(edition)
	rest()
}

func TestGroupsWithoutWorkersKeepNoJobsInMemory(t *testing.T) {
	for _, policy := range []dispatch.Policy{dispatch.Random, dispatch.ByTopic} {
		withRig(t, func(r *rig) {
			r.fillGroups(policy)
			time.Sleep(2 * tickInterval)
			reports := r.Reports()
			for _, got := range reports {
				if got.Key != jobsKey && (got.Waiting != backlogJobs || got.Oldest.IsZero() || got.NextRetry.IsZero()) {
					t.Errorf("%s: the report is %+v", policy, got)
				}
			}
			if used := r.budget.Segments.Used(); used > 0 || len(reports) < backlogGroups {
				t.Errorf("%s: %d groups hold %d bytes", policy, len(reports), used)
			}
		})
	}
}

func TestBusyGroupsShareOneLimit(t *testing.T) {
	for _, policy := range []dispatch.Policy{dispatch.Random, dispatch.ByTopic} {
		withRig(t, func(r *rig) {
			r.fillGroups(policy)
			w := r.join("worker") // of all groups
			time.Sleep(3 * tickInterval)
			if used := r.budget.Segments.Used(); used == 0 || used > segmentLimit {
				t.Errorf("%s: the groups hold %d bytes while their worker is busy", policy, used)
			}
			want := make([]string, backlogGroups*backlogJobs)
			for i := range want {
				want[i] = strings.Repeat("x", backlogJobBytes)
			}
			if w.complete(want...); r.budget.Segments.Used() != 0 {
				t.Errorf("%s: the empty groups hold %d bytes", policy, r.budget.Segments.Used())
			}
		})
	}
}

func TestExpiredJobsLeaveASegmentThatIsNotInMemory(t *testing.T) {
	withRig(t, func(r *rig) {
		r.cfg.Txns.Do(func(tx *txn.Tx) {
			for i := range uint64(6) {
				a := &Arrival{Key: jobsKey, Roster: r.cluster, Message: newMessage(strings.Repeat("x", backlogJobBytes))}
				a.Message.ID = message.ID{Origin: self, Sequence: i + 1}
				if i < 5 {
					a.Message.Expires = time.Now().Add(time.Duration(1+i/2) * time.Minute).UnixMilli()
				}
				r.must(r.Check(tx, a))
				r.Accept(tx, a)
			}
		})
		r.restart()
		_, edition, _ := r.ListSegments()
		r.Release(edition)
		time.Sleep(2 * tickInterval)
		for _, dropped := range []uint64{2, 4, 5} {
			time.Sleep(time.Minute)
			r.expectCounters(groupinfo.Counters{Accepted: 6, Dropped: dropped}, 6-int64(dropped))
		}
	})
}
