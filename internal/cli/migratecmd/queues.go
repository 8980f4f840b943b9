package migratecmd

import (
	"cmp"
	"context"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

const (
	// maxRelays is how many queues are read at once. Each takes one of admin.max_streams.
	maxRelays = 16
	// maxMoves also counts the queues that wait for a relay, or for the listing that confirms their end.
	maxMoves = 4096
)

// queueMover has the state that all moves share.
type queueMover struct {
	in              *importer
	src             *source
	tally           *tally
	room            room
	relays          chan struct{} // has one element for each running relay
	noteVersion     sync.Once
	noteUnprotected sync.Once

	// These fields are for VerneMQ.
	listeners nodeListeners
	version   version
	maxOnline int64 // the longest queue that it keeps when its client connects
	lengths   queueLengths

	// These fields are for mosquitto.
	before    statistics
	forbidden map[string]bool // by topic filter
	distinct  distinctMessages
}

func (q *queueMover) isBridged() bool { return len(q.in.bridges) > 0 }

// moveQueues moves the queued messages of the sessions that were imported, and closes the accounts.
func (q *queueMover) moveQueues(ctx context.Context, list []*session) error {
	if err := q.in.awaitBridges(ctx); err != nil {
		return err
	}
	q.tally = q.in.tally("queued messages")
	done := make(chan error, 1)
	go func() { done <- q.moveAll(ctx, list) }()
	for {
		select {
		case err := <-done:
			q.in.report(q.tally, 0, true)
			return cmp.Or(ctx.Err(), err)
		case <-time.After(reportInterval):
			q.in.report(q.tally, 0, false)
		}
	}
}

func (q *queueMover) moveAll(ctx context.Context, list []*session) error {
	group, running := errgroup.WithContext(ctx)
	group.SetLimit(maxMoves)
	hasMember, moves := map[groupKey]bool{}, make([]*queueMove, len(list))
	for i, s := range list {
		m := &queueMove{queueMover: q, session: s, protocol: packet.V5, found: s.waiting}
		moves[i] = m
		if s.imported == nil || running.Err() != nil {
			continue
		}
		for _, g := range s.listGroups() {
			m.isFirstMember = m.isFirstMember || !hasMember[g]
			hasMember[g] = true
		}
		group.Go(func() error {
			if err := m.run(running); err != nil {
				return q.in.count(q.tally, s.id.ClientID, pb.ImportOutcome_IMPORT_OUTCOME_UNSPECIFIED, err)
			}
			return nil
		})
	}
	if err := group.Wait(); err != nil {
		return err
	}
	q.noteReleases(moves)
	if q.src.o.from == fromVerneMQ {
		q.in.accounts = q.closeVerneMQ(ctx, moves)
		return nil
	}
	for _, m := range moves {
		m.session.waiting = m.moved // only now is the length known
	}
	for _, warning := range q.room.listShortages(list) {
		q.in.addNote("warning: %s", warning)
	}
	q.in.accounts = q.closeMosquitto(ctx, moves)
	return nil
}

// noteReleases explains why more messages have moved than the table shows.
func (q *queueMover) noteReleases(moves []*queueMove) {
	var releases int64
	for _, m := range moves {
		releases += m.releases
	}
	if releases > 0 {
		q.in.addNote("note: %d QoS 2 messages lacked only their PUBREL, because their client or an earlier run has received them; "+
			"let the clients reconnect without a restart", releases)
	}
}
