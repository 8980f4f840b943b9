package migratecmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

const (
	// maxRelays is how many queues are read at once. Each takes one of admin.max_streams.
	maxRelays = 16
	// maxMoves also counts the queues that wait for a relay, or for the listing that confirms their end.
	maxMoves = 4096
)

// confirmQueues announces the effect of --queues before anything is changed.
func (in *importer) confirmQueues(ctx context.Context, src *source) error {
	in.f.Note("warning: --queues empties the queues of %s at %s; afterwards only this cluster has their messages", src.name(), src.o.vernemq)
	if src.o.from == fromMosquitto {
		in.f.Note("warning: mosquitto disconnects a named client that is online, and deletes the queued messages that this login may not read")
		if _, isMosquitto := src.countInMosquitto(ctx); !isMosquitto {
			return refused("cannot read mosquitto's statistics at "+src.o.vernemq,
				"check the address, and use a login that may read both # and $SYS/#; sys_interval must not be 0")
		}
	}
	return in.f.Confirm("Move the queued messages?")
}

// moveQueues moves the queued messages of the sessions that were imported.
func (in *importer) moveQueues(ctx context.Context, src *source, list []*session) error {
	if err := in.awaitBridges(ctx); err != nil {
		return err
	}
	limits, err := src.readOnlineLimits(ctx)
	if err != nil {
		return err
	}
	if in.f.DryRun && src.o.from == fromMosquitto {
		in.addNote("note: a dry run cannot count the queued messages of mosquitto")
	}
	t, done := in.tally("queued messages"), make(chan error, 1)
	mover := &queueMover{in: in, src: src, tally: t, maxOnline: limits.lowest, lengths: queueLengths{src: src}, relays: make(chan struct{}, maxRelays)}
	go func() { done <- mover.moveAll(ctx, list) }()
	for {
		select {
		case err := <-done:
			in.report(t, 0, true)
			return cmp.Or(ctx.Err(), err)
		case <-time.After(reportInterval):
			in.report(t, 0, false)
		}
	}
}

// queueMover has the state that all moves share.
type queueMover struct {
	in          *importer
	src         *source
	tally       *tally
	maxOnline   int64 // the longest queue that the old broker keeps when its client connects
	lengths     queueLengths
	relays      chan struct{} // has one element for each running relay
	noteVersion sync.Once
}

func (q *queueMover) moveAll(ctx context.Context, list []*session) error {
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(maxMoves)
	hasMember := map[groupKey]bool{}
	for _, s := range list {
		if s.imported == nil || ctx.Err() != nil {
			continue
		}
		m := queueMove{queueMover: q, session: s, version: packet.V5}
		for _, g := range s.listGroups() {
			m.isFirstMember = m.isFirstMember || !hasMember[g]
			hasMember[g] = true
		}
		group.Go(func() error {
			if err := m.run(ctx); err != nil {
				return q.in.count(q.tally, s.id.ClientID, pb.ImportOutcome_IMPORT_OUTCOME_UNSPECIFIED, err)
			}
			return nil
		})
	}
	return group.Wait()
}

// queueMove moves the queue of one session.
type queueMove struct {
	*queueMover
	session       *session
	version       byte // of MQTT
	isFirstMember bool // of some shared group
}

func (m *queueMove) isBridged() bool { return len(m.in.bridges) > 0 }

func (m *queueMove) run(ctx context.Context) error {
	s, isMosquitto := m.session, m.src.o.from == fromMosquitto
	hasConnected := s.imported.GetOutcome() == pb.ImportOutcome_IMPORT_OUTCOME_KEPT
	isOtherMountpoint := s.id.Mountpoint != m.src.o.mountpoint
	isEmpty := !isMosquitto && s.waiting == 0
	switch {
	case hasConnected && m.isBridged():
		m.in.addOutcomes(m.tally, pb.ImportOutcome_IMPORT_OUTCOME_KEPT, int(s.waiting))
		return nil
	case isEmpty && (hasConnected || isOtherMountpoint):
		return nil
	case hasConnected:
		return errors.New("the client has already connected to this cluster; let it fetch any remaining messages from " + m.src.name())
	case isOtherMountpoint:
		return fmt.Errorf("repeat the command with --mountpoint=%q and a listener of that mountpoint", s.id.Mountpoint)
	case m.in.f.DryRun:
		m.in.addOutcomes(m.tally, pb.ImportOutcome_IMPORT_OUTCOME_CREATED, int(s.waiting))
		return m.checkLength(s.waiting)
	case isMosquitto:
		return m.emptyMosquitto(ctx)
	}
	return m.emptyVerneMQ(ctx)
}

// emptyMosquitto connects until a connection brings nothing. mosquitto sends the head of a queue before it reads any packet.
func (m *queueMove) emptyMosquitto(ctx context.Context) error {
	for {
		r := relay{limit: math.MaxInt64}
		if err := m.runRelay(ctx, &r); err != nil || r.taken == 0 {
			return err
		}
	}
}

// emptyVerneMQ connects until VerneMQ's API reports an empty queue. With a bridge it takes only the messages that are waiting
// now, because the copy of the session gets all later ones.
func (m *queueMove) emptyVerneMQ(ctx context.Context) error {
	waiting, err := m.lengths.countRecent(ctx, m.session.id)
	// A broker of this project has the same API, but keeps the jobs of a group outside the queues of its members.
	mayHaveJobs := m.isFirstMember && !m.isBridged()
	for ; err == nil && (waiting > 0 || mayHaveJobs); mayHaveJobs = false {
		r := relay{expected: waiting, limit: math.MaxInt64}
		if m.isBridged() {
			r.limit = waiting
		} else if mayHaveJobs {
			r.expected = math.MaxInt64
		}
		waiting, err = m.takeFromVerneMQ(ctx, &r, waiting)
	}
	return err
}

// takeFromVerneMQ makes one connection, and returns the number of entries that are still to be moved.
func (m *queueMove) takeFromVerneMQ(ctx context.Context, r *relay, waiting int64) (left int64, err error) {
	err = m.runRelay(ctx, r)
	// VerneMQ closes an MQTT 5 connection if the queue has a PUBREL for an MQTT 3 client.
	needsOlderVersion := errors.Is(err, errClosed) && r.taken == 0 && m.version == packet.V5
	if needsOlderVersion {
		m.version = packet.V311
	} else if err != nil || r.taken >= r.limit {
		return 0, err
	}
	if left, err = m.awaitOffline(ctx); err != nil {
		return 0, err
	}
	if missing := waiting - r.taken - r.skipped - left; missing > 0 {
		m.in.addNote("warning: %d queued messages of %q have expired, or VerneMQ has dropped them", missing, m.session.id.ClientID)
	}
	if left > 0 && r.taken == 0 && !needsOlderVersion {
		return 0, fmt.Errorf("VerneMQ counts %d entries that it does not send; check that vernemq= is a listener of this mountpoint; "+
			"otherwise they are QoS 2 messages that the client was publishing, which it may publish again", left)
	}
	return left, nil
}

// checkSession returns an error if a connection is known to take the session from its client, or to make VerneMQ drop messages.
func (m *queueMove) checkSession(ctx context.Context) error {
	if m.src.o.from == fromMosquitto {
		return nil
	}
	waiting, err := m.lengths.countRecent(ctx, m.session.id)
	return cmp.Or(err, m.checkLength(waiting))
}

func (m *queueMove) checkLength(waiting int64) error {
	if waiting <= m.maxOnline {
		return nil
	}
	return fmt.Errorf("VerneMQ would drop %d of %d messages; first run: %s", waiting-m.maxOnline, waiting, raiseMaxOnline)
}

// awaitOffline returns the length of the queue after the end of a connection, which VerneMQ notices a little later.
func (m *queueMove) awaitOffline(ctx context.Context) (waiting int64, err error) {
	for deadline := time.Now().Add(dialTimeout); ; cadence.Pause(ctx, pollInterval) {
		waiting, err = m.lengths.countSince(ctx, m.session.id, time.Now())
		if !errors.Is(err, errOnline) || time.Now().After(deadline) {
			return waiting, err
		}
	}
}

// runRelay resumes the session at the old broker, and passes its packets on.
func (m *queueMove) runRelay(ctx context.Context, r *relay) error {
	m.relays <- struct{}{}
	defer func() { <-m.relays }()
	if err := m.checkSession(ctx); err != nil {
		return err
	}
	u, err := m.in.openUpload(ctx, m.session, m.tally)
	if err != nil {
		return err
	}
	defer u.close()
	c, err := m.src.openSession(ctx, packet.Connect{
		Version: m.version, ClientID: m.session.id.ClientID, ReceiveMaximum: window,
		SessionExpiry: message.NeverExpires, HasSessionExpiry: true, // the queue must outlast an interruption
	})
	if err != nil {
		return err
	}
	defer c.nc.Close()
	defer context.AfterFunc(ctx, func() { c.nc.Close() })()
	if !c.hasSession && m.src.o.from == fromMosquitto {
		_ = c.send(&packet.Disconnect{HasSessionExpiry: true}) // deletes the session that CONNECT has created
		return errors.New("mosquitto has no session with this client ID; check the file of --clients")
	}
	if c.version != packet.V5 {
		m.noteVersion.Do(func() {
			m.in.addNote("note: queues such as that of %q could be read only with MQTT 3.1.1, so their messages have no MQTT 5 properties", m.session.id.ClientID)
		})
	}
	r.client, r.store = c, u.store
	err = r.run()
	_ = r.send(&packet.Disconnect{}) // the connection is closed in any case
	if r.skipped > 0 && !m.isBridged() {
		m.in.addNote("warning: dropped %d QoS 0 messages of %q, because offline sessions keep only QoS 1 and 2", r.skipped, m.session.id.ClientID)
	}
	return err
}
