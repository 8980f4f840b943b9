package migratecmd

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strings"
	"time"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

// spareWindow is the suggested room for messages next to the exchanges that an old VerneMQ keeps open.
const spareWindow = 10_000

// queueMove moves the queue of one session.
type queueMove struct {
	*queueMover
	session       *session
	protocol      byte // the version of MQTT
	isFirstMember bool // of some shared group

	// found counts the entries that VerneMQ has listed, and moved those that this cluster has stored.
	found, moved int64
	// releases are the moved entries that were only a PUBREL. unanswered are those of them that VerneMQ still counts.
	releases, unanswered int64
	contents             contentCounts // only for mosquitto
}

func (m *queueMove) run(ctx context.Context) error {
	s, isMosquitto := m.session, m.src.o.from == fromMosquitto
	hasConnected := s.imported.GetOutcome() == pb.ImportOutcome_IMPORT_OUTCOME_KEPT
	isOtherMountpoint := s.id.Mountpoint != m.src.o.mountpoint
	isEmpty := !isMosquitto && s.waiting == 0
	switch {
	case hasConnected && m.isBridged():
		m.in.addOutcomes(m.tally, pb.ImportOutcome_IMPORT_OUTCOME_KEPT, int(s.waiting))
		m.found = 0
		return nil
	case isEmpty && (hasConnected || isOtherMountpoint):
		return nil
	case hasConnected:
		return errors.New("the client has already connected to this cluster; let it fetch any remaining messages from " + m.src.name())
	case isOtherMountpoint:
		return fmt.Errorf("repeat the command with --mountpoint=%q and a listener of that mountpoint", s.id.Mountpoint)
	case m.in.f.DryRun:
		if _, err := m.checkSession(ctx); err != nil {
			return err
		}
		m.moved = s.waiting
		m.in.addOutcomes(m.tally, pb.ImportOutcome_IMPORT_OUTCOME_CREATED, int(s.waiting))
		return nil
	case isMosquitto:
		return m.emptyMosquitto(ctx)
	}
	return m.emptyVerneMQ(ctx)
}

// emptyVerneMQ connects until VerneMQ's API reports an empty queue. With a bridge it takes only the messages that are waiting
// now, because the copy of the session gets all later ones.
func (m *queueMove) emptyVerneMQ(ctx context.Context) error {
	queue, err := m.lengths.findRecent(ctx, m.session.id)
	if err != nil {
		return err
	}
	// A broker of this project has the same API, but keeps the jobs of a group outside the queues of its members.
	mayHaveJobs := m.isFirstMember && !m.isBridged()
	for waiting := queue.waiting; err == nil && (waiting > m.unanswered || mayHaveJobs); mayHaveJobs = false {
		m.found = max(m.found, m.moved+waiting-m.unanswered)
		r := relay{expected: waiting, limit: math.MaxInt64, isRenumbered: m.version.renumbers}
		if m.isBridged() {
			r.limit = waiting
		} else if mayHaveJobs {
			r.expected = math.MaxInt64
		}
		waiting, err = m.takeFromVerneMQ(ctx, &r)
	}
	return err
}

// takeFromVerneMQ makes one connection, and returns the length of the queue afterwards, or 0 if the relay has reached its limit.
func (m *queueMove) takeFromVerneMQ(ctx context.Context, r *relay) (left int64, err error) {
	movedBefore := m.moved
	err = m.runRelay(ctx, r)
	// VerneMQ closes an MQTT 5 connection if the queue has a PUBREL for an MQTT 3 client.
	needsOlderVersion := errors.Is(err, errClosed) && r.taken == 0 && m.protocol == packet.V5
	if needsOlderVersion {
		m.protocol = packet.V311
	} else if r.client == nil || err == nil && r.taken >= r.limit {
		return 0, err
	}
	left, listErr := m.awaitOffline(ctx) // also after an error, because VerneMQ does not count what a connection holds
	switch {
	case err != nil && !needsOlderVersion:
		return 0, err
	case listErr != nil, needsOlderVersion, m.moved > movedBefore, left <= m.unanswered:
		return left, listErr
	case m.unanswered > 0:
		return 0, fmt.Errorf("open QoS 2 exchanges fill VerneMQ's window; first run: vmq-admin set max_inflight_messages=%d --all", m.unanswered+spareWindow)
	}
	return 0, fmt.Errorf("VerneMQ counts %d entries that it does not send; they are QoS 2 messages that the client was publishing, "+
		"so let it reconnect to VerneMQ and finish them", left)
}

// checkSession returns the listener for the queue. It returns an error if a connection is known to take the session from its client,
// or to make the old broker drop messages.
func (m *queueMove) checkSession(ctx context.Context) (*source, error) {
	if m.src.o.from == fromMosquitto {
		return m.src, m.checkPermissions()
	}
	switch queue, err := m.lengths.findRecent(ctx, m.session.id); {
	case err != nil:
		return nil, err
	case queue.waiting == 0:
		return m.src, nil
	case queue.waiting > m.maxOnline:
		return nil, fmt.Errorf("VerneMQ would drop %d of %d messages; first run: %s", queue.waiting-m.maxOnline, queue.waiting, raiseMaxOnline)
	case m.version.hazard != nil:
		return nil, m.version.hazard
	default:
		return m.listeners.chooseListener(queue)
	}
}

// awaitOffline returns the length of the queue after the end of a connection, which VerneMQ notices a little later.
func (m *queueMove) awaitOffline(ctx context.Context) (int64, error) {
	for deadline := time.Now().Add(dialTimeout); ; cadence.Pause(ctx, pollInterval) {
		queue, err := m.lengths.findSince(ctx, m.session.id, time.Now())
		if err == nil {
			return queue.waiting, nil
		}
		if !errors.Is(err, errOnline) || time.Now().After(deadline) {
			return 0, err
		}
	}
}

// runRelay resumes the session at the old broker, and passes its packets on.
func (m *queueMove) runRelay(ctx context.Context, r *relay) error {
	m.relays <- struct{}{}
	defer func() { <-m.relays }()
	via, err := m.checkSession(ctx)
	if err != nil {
		return err
	}
	u, err := m.in.openUpload(ctx, m.session, m.tally)
	if err != nil {
		return err
	}
	defer u.close()
	isVerneMQ := m.src.o.from == fromVerneMQ
	if isVerneMQ {
		via = via.withLastingSockets(m.warnOfUnprotectedSocket)
	}
	c, err := via.openSession(ctx, packet.Connect{
		Version: m.protocol, ClientID: m.session.id.ClientID, ReceiveMaximum: window,
		SessionExpiry: message.NeverExpires, HasSessionExpiry: true, // the queue must outlast an interruption
	})
	if err != nil {
		return err
	}
	defer c.Close()
	defer context.AfterFunc(ctx, c.sendDisconnect)()
	if !c.hasSession && !isVerneMQ {
		_ = c.Send(&packet.Disconnect{HasSessionExpiry: true}) // deletes the session that CONNECT has created
		return errors.New("mosquitto has no session with this client ID; check the file of --clients, and mosquitto's " +
			"persistence_location and persistence_file")
	}
	if c.Version != packet.V5 {
		m.noteVersion.Do(func() {
			m.in.addNote("note: queues such as that of %q could be read only with MQTT 3.1.1, so their messages have no MQTT 5 properties", m.session.id.ClientID)
		})
	}
	r.client = c
	r.store = func(packets []*pb.ImportedPacket) error { return m.storePackets(u, packets) }
	err = r.run()
	c.sendDisconnect()
	if isVerneMQ {
		c.awaitClose()
	}
	m.countRelay(r)
	return err
}

func (m *queueMove) warnOfUnprotectedSocket(err error) {
	m.noteUnprotected.Do(func() {
		m.in.addNote("warning: cannot start a process that holds the connections (%v), so a kill of this command can make VerneMQ discard a queue", err)
	})
}

func (m *queueMove) storePackets(u *upload, packets []*pb.ImportedPacket) error {
	for _, p := range packets {
		p.Topic = strings.TrimPrefix(p.GetTopic(), m.src.o.stripPrefix)
		if m.contents == nil || p.GetPubrel() {
			continue
		}
		if err := m.session.checkMountPoint(p.GetTopic()); err != nil {
			return err
		}
	}
	if err := u.store(packets); err != nil {
		return err
	}
	for _, p := range packets {
		if m.contents != nil && !p.GetPubrel() {
			m.contents.addMessage(p)
		}
	}
	return nil
}

func (m *queueMove) countRelay(r *relay) {
	if r.skipped > 0 && !m.isBridged() {
		m.in.addNote("warning: dropped %d QoS 0 messages of %q, because offline sessions keep only QoS 1 and 2", r.skipped, m.session.id.ClientID)
	}
	if r.stored > 0 { // each connection brings the unanswered entries again
		m.moved += max(r.stored-m.unanswered, 0)
		m.releases += max(r.releases-m.unanswered, 0)
		m.unanswered = int64(len(r.unanswered))
	}
}
