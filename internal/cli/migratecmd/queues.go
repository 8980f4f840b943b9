package migratecmd

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"strconv"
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

// prepareMove makes the checks that concern all queues, and asks for confirmation. It changes nothing in either broker.
func (in *importer) prepareMove(ctx context.Context, src *source, list []*session) (q *queueMover, err error) {
	q = &queueMover{in: in, src: src, maxOnline: math.MaxInt64, lengths: queueLengths{src: src}, relays: make(chan struct{}, maxRelays)}
	in.progress.Report("checking the queues of " + src.name())
	if src.o.from == fromMosquitto {
		err = q.inspectMosquitto(ctx, list)
	} else {
		err = q.inspectVerneMQ(ctx)
	}
	if err == nil {
		q.room, err = in.readRoom(ctx)
	}
	if err != nil {
		return nil, err
	}
	in.progress.Close() // it would overwrite the question
	defer func() { in.progress = in.f.Progress() }()
	in.f.Note("warning: --queues empties the queues of %s at %s; afterwards only this cluster has their messages", src.name(), src.o.vernemq)
	if src.o.from == fromMosquitto {
		in.f.Note("warning: mosquitto disconnects a named client that is online, and deletes the queued messages that this login may not read")
	}
	for _, warning := range q.room.listShortages(list) {
		in.f.Note("warning: %s", warning)
	}
	return q, in.f.Confirm("Move the queued messages?")
}

func (q *queueMover) inspectVerneMQ(ctx context.Context) (err error) {
	if q.listeners, err = q.src.findListeners(ctx); err != nil {
		return err
	}
	if q.version, err = q.src.readVersion(ctx); err != nil {
		return err
	}
	limits, err := q.src.readOnlineLimits(ctx)
	q.maxOnline = limits.lowest
	return err
}

func (q *queueMover) inspectMosquitto(ctx context.Context, list []*session) (err error) {
	if q.before, err = q.src.readStatistics(ctx); err != nil {
		return err
	}
	if others := q.before.offlineClients - int64(len(list)); others > 0 && !q.src.o.isPartial {
		q.in.addNote("warning: mosquitto has %d offline sessions, and --clients names only %d", q.before.offlineClients, len(list))
	}
	q.forbidden, err = q.src.findForbidden(ctx, list)
	return err
}

// room has the limits of this cluster. Moved messages may exceed them, but the next message of a publisher may not.
type room struct {
	perSession int64              // the lowest max_offline_messages, or -1
	declared   map[groupKey]int64 // max-messages; 0 is no limit
}

func (in *importer) readRoom(ctx context.Context) (room, error) {
	ctx, cancel := in.f.Context(ctx)
	defer cancel()
	r := room{perSession: -1, declared: map[groupKey]int64{}}
	settings, err := pb.NewSettingServiceClient(in.conn).ShowSettings(ctx, &pb.ShowSettingsRequest{All: true})
	if err != nil {
		return r, err
	}
	var limits []int64
	for _, node := range settings.GetNodes() {
		for _, s := range node.GetSettings() {
			if n, err := strconv.ParseInt(s.GetValue(), 10, 64); s.GetKey() == "max_offline_messages" && err == nil && n >= 0 {
				limits = append(limits, n)
			}
		}
	}
	if limits != nil {
		r.perSession = slices.Min(limits)
	}
	for req := (&pb.ShowGroupsRequest{}); ; {
		page, err := pb.NewGroupServiceClient(in.conn).ShowGroups(ctx, req)
		for _, g := range page.GetGroups() {
			if g.GetDeclared() {
				r.declared[groupKey{g.GetMountpoint(), "$share/" + g.GetName() + "/" + g.GetTopic()}] = g.GetSettings().GetMaxMessages()
			}
		}
		if req.PageToken = page.GetNextPageToken(); req.PageToken == "" {
			return r, err
		}
	}
}

// listShortages describes the queues and groups that the waiting messages fill. The old broker does not say to which subscription a
// message belongs, so it counts for each.
func (r room) listShortages(list []*session) (warnings []string) {
	const raiseOffline = "mqadmin set max_offline_messages=-1 --all"
	check := func(name string, length, limit int64, remedy string) {
		if limit >= 0 && length >= max(limit, 1) {
			warnings = append(warnings, fmt.Sprintf("%q has %d messages, and its limit in this cluster is %d; all are kept, but further ones "+
				"would be dropped or refused, so raise the limit before publishers connect: %s", name, length, limit, remedy))
		}
	}
	jobs, members := map[groupKey]int64{}, map[groupKey]int64{}
	for _, s := range list {
		groups := s.listGroups()
		for _, g := range groups {
			jobs[g] += s.waiting
			members[g]++
		}
		if len(groups) < len(s.subs) {
			check(s.id.ClientID, s.waiting, r.perSession, raiseOffline)
		}
	}
	for g, length := range jobs {
		if limit, isDeclared := r.declared[g]; !isDeclared {
			check(g.filter, length, members[g]*r.perSession, raiseOffline)
		} else if limit > 0 {
			check(g.filter, length, limit, "see max-messages in \"mqadmin group set --help\"")
		}
	}
	slices.Sort(warnings)
	if more := len(warnings) - maxListedFailures; more > 0 {
		warnings = append(warnings[:maxListedFailures], fmt.Sprintf("%d more queues are at their limit", more))
	}
	return warnings
}
