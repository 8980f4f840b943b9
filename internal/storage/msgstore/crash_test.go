package msgstore

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/mqadmin/mqadmin/internal/base/fields"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/test/faultfs"
)

// model is the expected content of a store. Each batch is one step from one model to the next, and
// a crash may occur between any two.
type model struct {
	queues  map[string]map[uint64]message.ID
	inbound map[string]map[uint16]Inbound
	notes   map[string]uint64 // by queue and key
}

func newModel() model {
	return model{map[string]map[uint64]message.ID{}, map[string]map[uint16]Inbound{}, map[string]uint64{}}
}

func (m model) clone() model {
	c := newModel()
	for k, v := range m.queues {
		c.queues[k] = maps.Clone(v)
	}
	for k, v := range m.inbound {
		c.inbound[k] = maps.Clone(v)
	}
	c.notes = maps.Clone(m.notes)
	return c
}

// step fills b with random operations and applies them to m.
func (m model) step(rng *rand.Rand, b *Batch, next *uint64) {
	for range 1 + rng.IntN(4) {
		name := fmt.Sprint("c", rng.IntN(5))
		q := m.queues[name]
		if q == nil {
			q = map[uint64]message.ID{}
			m.queues[name] = q
		}
		switch p := rng.IntN(100); {
		case p < 45:
			*next++
			mm := msg(*next, rng.IntN(3)*400)
			for i := range 1 + rng.IntN(3) { // fan-out
				other := fmt.Sprint("c", (rng.IntN(5)+i)%5)
				if m.queues[other] == nil {
					m.queues[other] = map[uint64]message.ID{}
				}
				b.Enqueue(sid(other), *next, mm, Entry{QoS: 1})
				m.queues[other][*next] = mm.ID
			}
		case p < 80:
			if keys := slices.Sorted(maps.Keys(q)); len(keys) > 0 {
				seq := keys[rng.IntN(min(3, len(keys)))]
				b.Dequeue(sid(name), seq)
				delete(q, seq)
			}
		case p < 90:
			b.SetEntry(sid(name), *next, Entry{QoS: 1, State: Sent, PacketID: uint16(*next)})
		case p < 98:
			if m.inbound[name] == nil {
				m.inbound[name] = map[uint16]Inbound{}
			}
			id := uint16(1 + rng.IntN(5))
			if in, ok := m.inbound[name][id]; ok && in.Routed {
				b.DeleteInbound(sid(name), id)
				b.PutNote(sid(name), uint64(id), nil)
				delete(m.inbound[name], id)
				delete(m.notes, fmt.Sprint(name, id))
			} else {
				if !ok {
					in = Inbound{ID: message.ID{Sequence: *next, Origin: message.NodeID(id)}, Sum: uint32(*next)}
					b.PutNote(sid(name), uint64(id), fields.AppendNumbers(nil, *next))
					m.notes[fmt.Sprint(name, id)] = *next
				} else {
					in.Routed = true
				}
				b.PutInbound(sid(name), id, in)
				m.inbound[name][id] = in
			}
		default:
			b.DeleteSession(sid(name))
			delete(m.queues, name)
			delete(m.inbound, name)
			maps.DeleteFunc(m.notes, func(key string, _ uint64) bool { return strings.HasPrefix(key, name) })
		}
	}
}

// moveOne sometimes moves the store's own copy of a message to another queue, as the dispatch of a job does. It takes the oldest one,
// which probably has keys, or one that is probably young.
func (m model) moveOne(rng *rand.Rand, s *Store, b *Batch, next *uint64) {
	from, to := fmt.Sprint("c", rng.IntN(6)), fmt.Sprint("c", rng.IntN(5))
	all, _ := s.ReadQueue(sid(from), 0, 1<<20)
	if len(all) == 0 || m.queues[to] == nil {
		return
	}
	moved := all[0]
	if rng.IntN(3) > 0 {
		moved = all[max(0, len(all)-1-rng.IntN(3))]
	}
	if m.queues[from][moved.Seq] != moved.Message.ID { // the store lags behind the model
		return
	}
	*next++
	b.Dequeue(sid(from), moved.Seq)
	b.Enqueue(sid(to), *next, moved.Message, Entry{QoS: 1})
	delete(m.queues[from], moved.Seq)
	m.queues[to][*next] = moved.Message.ID
}

// matches compares the store with the model.
func (m model) matches(s *Store) error {
	notes := map[string]uint64{}
	for i := range 5 {
		name := fmt.Sprint("c", i)
		all, err := s.ReadQueue(sid(name), 0, 1<<20)
		if err != nil {
			return err
		}
		got := map[uint64]message.ID{}
		for _, st := range all {
			got[st.Seq] = st.Message.ID
		}
		if !maps.Equal(got, m.queues[name]) {
			return fmt.Errorf("%s: queue %v, want %v", name, got, m.queues[name])
		}
		in, err := s.Inbound(sid(name))
		if err != nil {
			return err
		}
		if !maps.Equal(in, m.inbound[name]) {
			return fmt.Errorf("%s: inbound %v, want %v", name, in, m.inbound[name])
		}
		if err := s.Notes(sid(name), func(key uint64, r *fields.Reader) { notes[fmt.Sprint(name, key)] = r.Number() }); err != nil {
			return err
		}
	}
	if !maps.Equal(notes, m.notes) {
		return fmt.Errorf("notes %v, want %v", notes, m.notes)
	}
	return nil
}

// crashRun is a run of random batches and an image of the disk as a crash in
// the middle of it may leave it.
type crashRun struct {
	models []model // models[i]: after i batches
	image  *vfs.MemFS
	acked  int // batches acknowledged before the image was taken
}

// runToCrash copies the disk right before a random write of any kind: log, table, manifest, rename,
// fsync.
func runToCrash(t *testing.T, seed uint64, mode SyncMode) crashRun {
	t.Helper()
	rng := rand.New(rand.NewPCG(seed, 1))
	fs := vfs.NewCrashableMem()
	batches := 20 + rng.IntN(120)
	crash := vfs.CrashCloneCfg{UnsyncedDataPercent: rng.IntN(101), RNG: rand.New(rand.NewPCG(seed, 2))}
	r := crashRun{models: []model{newModel()}}
	var acked, writes atomic.Int64
	take := sync.OnceFunc(func() {
		r.acked = int(acked.Load()) // first: acknowledged batches are in the copy
		r.image = fs.CrashClone(crash)
	})
	crashAt := int64(rng.IntN(40 + 4*batches))
	c := testConfig(faultfs.Wrap(fs, func(op errorfs.Op) error {
		if isWrite(op) && writes.Add(1) > crashAt {
			take()
		}
		return nil
	}))
	c.Sync = mode
	if seed%2 == 0 {
		c.memTable = 16 << 10 // flushes, new logs and compactions as well
	}
	c.WindowBytes = []int64{2 << 10, 8 << 10, 32 << 10, 0}[seed/6%4] // promotions, backlogs, and segments that are reused
	changesPath := seed%5 == 0
	evictsCounts := seed%3 > 0
	if evictsCounts {
		c.cachedBodies = 1
	}
	s := open(t, c)
	var next uint64
	for i := range batches {
		m := r.models[i].clone()
		b := s.NewBatch()
		m.moveOne(rng, s, b, &next)
		m.step(rng, b, &next)
		r.models = append(r.models, m)
		s.Commit(b, func(err error) {
			if err != nil {
				t.Errorf("seed %d: batch %d: %v", seed, i, err)
			}
			acked.Add(1)
		})
		if changesPath && rng.IntN(24) == 0 {
			s.UseJournal(!s.HasJournal())
		}
		if rng.IntN(8) == 0 {
			_, _ = s.ReadQueue(sid("c0"), 0, 10)
		}
		if rng.IntN(4) == 0 {
			mustCommit(t, s, func(b *Batch) { b.PutMeta("k", nil) }) // let the disk catch up
		}
		if evictsCounts && rng.IntN(16) == 0 { // the references of a body are then partly in Pebble, and partly in memory
			pauseStore(t, s).Close()
		}
	}
	closeStore(t, s)
	take()
	return r
}

// After a crash at any moment the store opens, has every acknowledged batch, no part of any other,
// and consistent references.
func TestCrash(t *testing.T) {
	if testing.Short() {
		t.Skip("slow; not with -short")
	}
	for seed := range *seeds {
		r := runToCrash(t, seed, SyncAlways)
		s := open(t, testConfig(r.image))
		if err := audit(s); err != nil {
			t.Errorf("seed %d: %v", seed, err)
		}
		var err error
		found := false
		for i := r.acked; i < len(r.models) && !found; i++ {
			e := r.models[i].matches(s)
			found = e == nil
			if err == nil {
				err = e
			}
		}
		if !found {
			t.Errorf("seed %d: after %d acknowledged batches: %v", seed, r.acked, err)
		}
		waitPurged(t, s) // the interrupted purge continues
		if err := audit(s); err != nil {
			t.Errorf("seed %d: after purge: %v", seed, err)
		}
		closeStore(t, s)
		if t.Failed() {
			return
		}
	}
}

// A message that keeps moving is always in a new record, but its body stays in the first one.
func TestMovingMessageKeepsItsBody(t *testing.T) {
	fs := vfs.NewCrashableMem()
	c := testConfig(fs)
	c.WindowBytes, c.memTable = 8<<10, 16<<10
	s := open(t, c)
	defer closeStore(t, s)
	want := msg(1, 800)
	mustCommit(t, s, func(b *Batch) { b.Enqueue(sid("q"), 1, want, Entry{QoS: 1}) })
	for seq := uint64(1); seq < 100; seq++ {
		mustCommit(t, s, func(b *Batch) { b.Enqueue(sid("other"), seq, msg(seq+1, 2000), Entry{QoS: 1}) })
		page, err := s.ReadQueue(sid("q"), 0, 1)
		if err != nil {
			t.Fatal(err)
		}
		mustCommit(t, s, func(b *Batch) {
			b.Dequeue(sid("q"), seq)
			b.Enqueue(sid("q"), seq+1, page[0].Message, Entry{QoS: 1})
		})
		if seq%10 != 0 {
			continue
		}
		crashed := open(t, testConfig(fs.CrashClone(vfs.CrashCloneCfg{})))
		if page, err = crashed.ReadQueue(sid("q"), 0, 2); err != nil || len(page) != 1 || !slices.Equal(page[0].Message.Payload, want.Payload) {
			t.Fatalf("after %d moves, the queue has %d messages: %v", seq, len(page), err)
		}
		closeStore(t, crashed)
	}
}

// Without fsync a power failure may take batches, but only the last ones, and
// the store opens.
func TestCrashWithoutSync(t *testing.T) {
	if testing.Short() {
		t.Skip("slow; not with -short")
	}
	for seed := range *seeds / 3 {
		r := runToCrash(t, seed, SyncNever)
		s := open(t, testConfig(r.image))
		if err := audit(s); err != nil {
			t.Errorf("seed %d: %v", seed, err)
		}
		if !slices.ContainsFunc(r.models, func(m model) bool { return m.matches(s) == nil }) {
			t.Errorf("seed %d: the store holds what no batch left", seed)
		}
		closeStore(t, s)
	}
}
