package upgrade

import (
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
	"github.com/google/go-cmp/cmp"

	"github.com/mqadmin/mqadmin/internal/base/fields"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/engine/group"
	"github.com/mqadmin/mqadmin/internal/engine/outbox"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
	"github.com/mqadmin/mqadmin/internal/observe/metrics"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
	"github.com/mqadmin/mqadmin/internal/test/faultfs"
)

const (
	self, other message.NodeID = 1, 2
	ownBase                    = 1 << 32 // the first sequence number of an old queue
)

// metadata has durable sessions that subscribe to "t" with QoS 1.
type metadata map[string]*state.Session

func (metadata) ClusterID() message.ClusterID                   { return 7 }
func (metadata) Member(id message.NodeID) (*state.Member, bool) { return nil, id <= other }
func (metadata) CleanRoutes(fn func(state.Route) bool)          { fn(state.Route{Filter: "clean", Node: other}) }

func (m metadata) Session(id message.SessionID) (*state.Session, bool) {
	return m[id.ClientID], m[id.ClientID] != nil
}

func (m metadata) Sessions(_ message.SessionID, fn func(*state.Session) bool) { maps.Values(m)(fn) }

func (m metadata) Subscriptions(id message.SessionID) []message.Subscription {
	if m[id.ClientID] == nil {
		return nil
	}
	return []message.Subscription{{Filter: "t", QoS: 1, Identifier: 9}}
}

func (m metadata) with(name string, s state.Session) metadata {
	s.ID, s.Durable = sid(name), true
	m[name] = &s
	return m
}

func sid(name string) message.SessionID { return message.SessionID{ClientID: name} }

func msg(n uint64) *message.Message {
	return &message.Message{ID: message.ID{Origin: 0xfeed, Incarnation: 3, Sequence: n}, Topic: "t", QoS: 2, Payload: make([]byte, n%2*200)}
}

func job(s msgstore.State) msgstore.Entry {
	return msgstore.Entry{QoS: 2, Group: "g", Filter: "t", State: s, PacketID: uint16(s)}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func expect[T any](t *testing.T, got, want T) {
	t.Helper()
	if d := cmp.Diff(want, got); d != "" {
		t.Errorf("-want +got:\n%s", d)
	}
}

func openStore(t *testing.T, fs vfs.FS) *msgstore.Store {
	t.Helper()
	s, err := msgstore.Open(msgstore.Config{Dir: "s", FS: fs, MinFreeBytes: -1})
	must(t, err)
	t.Cleanup(func() { must(t, s.Close()) })
	return s
}

// openOld returns a store with the session "w", a member of the group "g", and the records of fill.
func openOld(t *testing.T, fs vfs.FS, fill func(*msgstore.Batch)) *msgstore.Store {
	t.Helper()
	s := openStore(t, fs)
	b := s.NewBatch()
	b.PutRecord([]byte("aupgrade"), []byte{})
	b.PutSession(&message.SessionRecord{ID: sid("w"), Expiry: message.NeverExpires, InGroups: true})
	b.PutSubscriptions(sid("w"), []message.Subscription{{Filter: "$share/g/t", QoS: 2}})
	fill(b)
	must(t, s.CommitAndWait(t.Context(), b))
	return s
}

// put queues the message n at the position n.
func put(b *msgstore.Batch, name string, n uint64, e msgstore.Entry) {
	b.Reinsert(sid(name), msgstore.Stored{Seq: ownBase + n, Message: msg(n), Entry: e, Position: msgstore.Position(n)})
}

// The beginnings of spooled frames, all matched at index 5.
const (
	toOwners = "\x01\x05"
	toAB     = "\x06\x05\x10\x02\x01a\x00\x01b\x00"
	toNobody = "\x06\x05\x10\x00"
	toA      = "\x02\x05\x00\x01a\x12\x00\x00\x01\x04"
	toGroup  = "\x02\x05\x00\x01a\x12\x01g\x01t\x00"
)

func spool(b *msgstore.Batch, node message.NodeID, head string, m *message.Message) {
	key := binary.BigEndian.AppendUint64(fields.AppendStrings([]byte("l"), "spool/"+node.String()), 3<<40+m.ID.Sequence)
	b.PutRecord(key, m.AppendBinary([]byte(head)))
}

func convert(t *testing.T, s *msgstore.Store, m metadata) {
	t.Helper()
	must(t, Convert(Config{Store: s, Node: self, Metadata: m, Logger: slog.New(slog.DiscardHandler), batchBytes: 1}))
}

type places = map[string][]uint64

// list returns the numbers of the messages in each place, and their identities.
func list(t *testing.T, s *msgstore.Store) (numbers places, identities []string) {
	t.Helper()
	numbers = places{}
	must(t, s.Queues(func(name message.SessionID, _ msgstore.QueueInfo) bool {
		ledger, err := queue.ReadStoredLedger(s, name)
		must(t, err)
		page, err := s.ReadQueue(name, 0, 10_000)
		must(t, err)
		for _, m := range page {
			place, id := name.ClientID, m.Entry.Ticket.ID
			if target, ok := outbox.ParseName(name); ok {
				place = "to " + target.Session.ClientID
			} else if _, ok := group.ParseSegment(name); ok {
				place, id.Time = "group", ticket.Time(m.Seq)
			} else if !ledger.Seen().Has(id) || ledger.Add(m.Entry.Ticket) != m.Seq {
				t.Errorf("the ledger of %s does not match %+v", name, m)
			}
			if (m.Entry.Group != "") != (m.Entry.Job.Since != 0) {
				t.Errorf("%s has %+v", name, m.Entry)
			}
			numbers[place], identities = append(numbers[place], m.Message.ID.Sequence), append(identities, fmt.Sprint(name, id, m.Message.ID))
		}
		return true
	}))
	return numbers, identities
}

func expectPlaces(t *testing.T, s *msgstore.Store, want places) {
	t.Helper()
	got, _ := list(t, s)
	expect(t, got, want)
}

func TestQueues(t *testing.T) {
	s := openOld(t, vfs.NewMem(), func(b *msgstore.Batch) {
		for i, e := range []msgstore.Entry{job(msgstore.Released), job(msgstore.Sent), {QoS: 2}, job(msgstore.Queued), {QoS: 1, Group: "former", Filter: "t"}} {
			put(b, "w", uint64(1+i), e)
			put(b, "x\x00left1", uint64(11+i), e)
		}
		put(b, "w\x001", 3, msgstore.Entry{QoS: 2})
		put(b, "w\x001", 6, msgstore.Entry{QoS: 2})
		put(b, "w\x00pass1", 21, job(msgstore.Queued))
		b.PutMeta("doubt/\x00w", []byte(`{"Format":1,"Doubts":[{"Source":2,"Seqs":[4294967299]}]}`))
	})
	convert(t, s, metadata{}.with("w", state.Session{Owner: self, Stamp: state.Stamp{Time: 70}}))
	expectPlaces(t, s, places{"w": {1, 2, 3, 5}, "w\x001": {6}, "group": {15, 14, 21, 4}})
	page, err := s.ReadQueue(sid("w"), 0, 3)
	isNeeded, failure := IsNeeded(s)
	if must(t, errors.Join(err, failure)); isNeeded || page[1].Entry.PacketID != 1 || page[1].Entry.To.Stamp() != 70 || page[2].Entry.To.Stamp() != 0 {
		t.Errorf("IsNeeded is %v, and the queue has %+v", isNeeded, page)
	}
}

func TestSpools(t *testing.T) {
	s := openOld(t, vfs.NewMem(), func(b *msgstore.Batch) {
		for i, head := range []string{toAB, toAB, toOwners, toA, toGroup} {
			spool(b, other, head, msg(uint64(1+i)))
		}
		spool(b, other, toOwners, &message.Message{ID: msg(6).ID, QoS: 1}) // a mark
		spool(b, other, toNobody, &message.Message{ID: msg(7).ID, QoS: 1, Topic: "clean"})
	})
	copied := []state.CopiedQueue{{Node: other, Spools: []state.CopiedSpool{{Sender: self, Sequence: 3<<40 + 1}}}}
	convert(t, s, metadata{}.with("a", state.Session{Owner: other, Copied: copied}).with("late", state.Session{Owner: other, Since: 6}))
	expectPlaces(t, s, places{"to a": {2, 3, 4}, "to b": {1, 2}, "to ": {7}, "group": {5}})
	page, err := s.ReadQueue(outbox.Target{Kind: outbox.ToSession, Session: sid("a")}.Name(), 0, 3)
	must(t, err)
	expect(t, fmt.Sprint(page[0].Entry.QoS, page[0].Entry.SubscriptionIDs, page[2].Entry.QoS, page[2].Entry.SubscriptionIDs), "1 [9] 2 [4]")
}

func TestFrameOfAnotherClusterWaitsForItsSession(t *testing.T) {
	s := openOld(t, vfs.NewMem(), func(b *msgstore.Batch) { spool(b, 99, toOwners, msg(1)) })
	convert(t, s, nil)
	convert(t, s, metadata{}.with("a", state.Session{Owner: other}))
	expectPlaces(t, s, places{"to a": {1}})
}

func fillFrom(first uint64) func(*msgstore.Batch) {
	return func(b *msgstore.Batch) {
		for n := first; n <= 300; n++ {
			put(b, "w", 2*n, job(msgstore.Queued))
			put(b, "w", 2*n+1, msgstore.Entry{QoS: 1})
		}
		for n := first; n <= 3; n++ {
			spool(b, other, toAB, msg(1000+n))
			spool(b, other, toGroup, msg(2000+n))
			put(b, "w\x00pass1", 3000+n, job(msgstore.Queued))
		}
	}
}

func TestReplicaThatIsBehindGetsTheSameIdentities(t *testing.T) {
	store, replica := openOld(t, vfs.NewMem(), fillFrom(3)), openOld(t, vfs.NewMem(), fillFrom(1))
	convert(t, store, nil)
	convert(t, replica, nil)
	_, ours := list(t, store)
	_, theirs := list(t, replica)
	expect(t, slices.DeleteFunc(theirs, func(id string) bool { return !slices.Contains(ours, id) }), ours)
	ledger, err := queue.ReadStoredLedger(store, sid("w"))
	must(t, err)
	expect(t, len(ledger.Seen()[0].Spans), 1)
}

func TestPowerFailureBeforeEachWrite(t *testing.T) {
	fs, images := vfs.NewCrashableMem(), make(chan vfs.FS, 1000)
	var isConverting atomic.Bool
	s := openOld(t, faultfs.Wrap(fs, func(op errorfs.Op) error {
		if isConverting.Load() && op.Kind.ReadOrWrite() == errorfs.OpIsWrite {
			images <- fs.CrashClone(vfs.CrashCloneCfg{})
		}
		return nil
	}), fillFrom(1))
	isConverting.Store(true)
	convert(t, s, nil)
	if isConverting.Store(false); len(images) < 10 {
		t.Fatalf("only %d writes", len(images))
	}
	_, want := list(t, s)
	for len(images) > 0 {
		t.Run("", func(t *testing.T) {
			again := openStore(t, <-images)
			convert(t, again, nil)
			_, got := list(t, again)
			expect(t, got, want)
		})
	}
}

type takenJobs ticket.Spans

func (j *takenJobs) DeleteTaken(segments group.Segments) {
	for _, spans := range segments {
		*j = append(*j, spans...)
	}
}

func TestCopiedMessagesAreDeleted(t *testing.T) {
	s := openOld(t, vfs.NewMem(), fillFrom(298))
	copiedUpTo := func(position uint64) state.Session {
		return state.Session{ID: sid("w"), Copied: []state.CopiedQueue{{Store: uint64(s.Lineage().Store), Position: position}, {Store: 2, Position: 9999}}}
	}
	convert(t, s, metadata{}.with("w", copiedUpTo(597)))
	expectPlaces(t, s, places{"w": {599, 601}, "group": {598, 600}})
	queues, err := queue.New(queue.Config{Store: s, Metrics: metrics.New()})
	must(t, err)
	defer queues.Close()
	var taken, afterRestart takenJobs
	r, err := OpenRemnants(s, queues, &taken)
	must(t, err)
	must(t, r.DropRecorded(t.Context(), new(copiedUpTo(599))))
	expectPlaces(t, s, places{"w": {601}, "group": {598, 600}})
	expect(t, taken, takenJobs{{Until: ownBase + 598}})
	_, err = OpenRemnants(s, queues, &afterRestart)
	must(t, err)
	expect(t, afterRestart, taken)
}

func TestReceipts(t *testing.T) {
	const process = "\x00\x00\x00\x00\x00\x00\xfe\xed\x00\x00\x00\x03"
	s := openOld(t, vfs.NewMem(), func(b *msgstore.Batch) {
		b.PutInbound(sid("pub"), 1, msgstore.Inbound{ID: msg(1).ID})
		b.PutRecord([]byte("d"+process+"\x00\x00\x00\x00\x00\x00\x00\x01gg\x00t"), []byte{})
		b.PutRecord([]byte("d"+process+"\x00\x00\x00\x00\x00\x00\x00\x01s\x00ww"), []byte{})
		spool(b, other, toA, msg(1))
		for slot, mark := range []uint64{2 << 24, 3<<24 | 0x123} { // the second one came through a group
			b.PutRecord(append([]byte("n\x00\x00\x00\x00\x00\x00\x00\x01"+process), 0, byte(slot)), binary.BigEndian.AppendUint64(nil, mark))
		}
	})
	convert(t, s, nil)
	r, err := OpenRemnants(s, nil, nil)
	must(t, err)
	got := places{}
	for n := range uint64(5) {
		for name, g := range map[string]group.Key{"a": {}, "w": {}, "ww": {}, "": {Name: "g", Filter: "t"}} {
			if r.HasReceived(msg(n).ID, sid(name), g) {
				got[name+g.Name] = append(got[name+g.Name], n)
			}
		}
	}
	expect(t, got, places{"a": {1}, "ww": {1}, "g": {1}, "w": {2}})
}

func TestSubscriptionsLeaveTheSessionRecord(t *testing.T) {
	want := []message.Subscription{{Filter: "$share/g/t", QoS: 2}, {Filter: "x", QoS: 1}}
	s := openOld(t, vfs.NewMem(), func(b *msgstore.Batch) { b.PutSession(&message.SessionRecord{ID: sid("old"), Subscriptions: want}) })
	convert(t, s, metadata{})
	got, err := s.Subscriptions(sid("old"))
	must(t, err)
	expect(t, got, want)
	r, err := s.Session(sid("old"))
	must(t, err)
	expect(t, r.InGroups, true)
}
