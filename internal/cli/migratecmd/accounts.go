package migratecmd

import (
	"context"
	"fmt"
	"hash/fnv"
	"maps"
	"strings"
	"sync"
	"time"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cli/command"
)

// accounts say what has become of the messages that the old broker had queued.
type accounts struct {
	moved, remaining, vanished int64
	// lacksTotal is the reason why only moved is known, or "".
	lacksTotal string
	// mayRemain: the remaining messages belong to clients that the move is not for.
	mayRemain bool
	// remedy says what to do about the remaining messages.
	remedy string
}

func (a *accounts) describe(isDryRun bool) string {
	found := a.moved + a.remaining + a.vanished
	switch {
	case a.lacksTotal != "":
		return fmt.Sprintf("queued messages: %d moved; the total is unknown", a.moved)
	case isDryRun:
		return fmt.Sprintf("queued messages: %d found, up to %d would move, %d would remain", found, a.moved, a.remaining)
	}
	return fmt.Sprintf("queued messages: %d found, %d moved, %d remain, %d vanished", found, a.moved, a.remaining, a.vanished)
}

// judge returns nil if the move is known to be complete.
func (a *accounts) judge() error {
	var faults []string
	if a.lacksTotal != "" {
		faults = append(faults, "the old broker gives no total, so the move cannot be verified: "+a.lacksTotal)
	}
	if a.vanished > 0 {
		faults = append(faults, fmt.Sprintf("%d queued messages have vanished, because they have expired or the old broker has dropped them; "+
			"another run will neither bring them back nor report them", a.vanished))
	}
	if a.remaining > 0 && !a.mayRemain {
		faults = append(faults, fmt.Sprintf("%d queued messages remain in the old broker; %s", a.remaining, a.remedy))
	}
	if faults == nil {
		return nil
	}
	return command.Partial("%s", strings.Join(faults, "; "))
}

// closeVerneMQ compares each queue with a new listing. Unless the move is for some clients only, all other queues count too.
func (q *queueMover) closeVerneMQ(ctx context.Context, moves []*queueMove) *accounts {
	a := &accounts{remedy: "follow the warnings, keep all clients disconnected, and repeat the command"}
	now := q.lengths.readListing(ctx, time.Now())
	others, listed := maps.Clone(now.sessions.byID), 0
	for _, m := range moves {
		a.moved += m.moved
		if now.err != nil {
			continue
		}
		remaining, vanished := m.closeAccount(others[m.session.id])
		delete(others, m.session.id)
		a.remaining += remaining
		a.vanished += vanished
		if vanished > 0 && listed < maxListedFailures {
			listed++
			q.in.addNote("warning: %d queued messages of %q have vanished", vanished, m.session.id.ClientID)
		}
	}
	if now.err != nil {
		a.lacksTotal = now.err.Error()
	} else if q.src.o.clients == "" && !q.isBridged() {
		for _, s := range others {
			a.remaining += s.waiting
		}
	}
	return a
}

// closeAccount takes the present state of the queue, which is nil if the session has ended.
func (m *queueMove) closeAccount(now *session) (remaining, vanished int64) {
	owed := max(m.found-m.moved, 0)
	if now != nil {
		remaining = max(now.waiting-m.unanswered, 0)
	}
	switch {
	case m.in.f.DryRun:
		return owed, 0
	case m.session.isBusy: // its client may have fetched the others
		return remaining, 0
	case m.isBridged(): // the copy of the session gets all later messages
		remaining = min(remaining, owed)
	}
	return remaining, max(owed-remaining, 0)
}

// closeMosquitto compares totals, because mosquitto reports nothing about a single queue.
func (q *queueMover) closeMosquitto(ctx context.Context, moves []*queueMove) *accounts {
	a := &accounts{
		mayRemain: q.src.o.isPartial,
		remedy: "add any missing clients to --clients, and let publishers finish their QoS 2 messages with mosquitto; " +
			"to move only some clients, use --partial",
	}
	for _, m := range moves {
		a.moved += m.moved
	}
	const noUpdate = "set \"sys_interval 1\" in mosquitto.conf"
	if !q.before.isKnown {
		a.lacksTotal = noUpdate
		return a
	}
	if q.in.f.DryRun {
		q.in.addNote("note: a dry run cannot tell to which clients the messages of mosquitto belong")
		a.moved = q.before.queued
		return a
	}
	switch after, err := q.src.readStatistics(ctx); {
	case err != nil:
		a.lacksTotal = err.Error()
	case !after.isKnown:
		a.lacksTotal = noUpdate
	default:
		a.remaining = after.queued
		a.vanished = max(q.before.queued-after.queued-(a.moved-q.distinct.copies), 0)
	}
	return a
}

// contentCounts counts messages by a hash of their topic and payload.
type contentCounts map[uint64]int64

func (c contentCounts) addMessage(p *pb.ImportedPacket) {
	h := fnv.New64a()
	h.Write([]byte(p.GetTopic() + "\x00"))
	h.Write(p.GetPayload())
	c[h.Sum64()]++
}

// distinctMessages finds the copies among the moved messages. mosquitto counts a message once however many queues have it, so
// the copies of one broadcast would otherwise hide the loss of other messages.
type distinctMessages struct {
	mu      sync.Mutex    // guards the fields below
	highest contentCounts // in any one queue
	copies  int64
}

// addQueue takes equal messages in different queues for copies, unless they may be jobs, which go to one member each.
func (d *distinctMessages) addQueue(queue contentCounts, mayHaveJobs bool) {
	if mayHaveJobs {
		return
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.highest == nil {
		d.highest = contentCounts{}
	}
	for sum, n := range queue {
		d.copies += min(n, d.highest[sum])
		d.highest[sum] = max(n, d.highest[sum])
	}
}
