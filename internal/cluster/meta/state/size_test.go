package state

import (
	"bytes"
	"fmt"
	"io"
	"runtime"
	"testing"

	"github.com/mqadmin/mqadmin/internal/cluster/meta/metapb"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// manySubscriptions creates durable sessions with ten subscriptions each. Two fifths of all filters
// are distinct.
func manySubscriptions(tb testing.TB, sessions int) *State {
	m := newMaker()
	s, index := twoMembers(tb, m)
	for i := range sessions {
		id := fmt.Sprintf("bench-durable-%d", i)
		r, err := s.Apply(index, m.from(1, registerCmd(id, false, true)))
		if err != nil {
			tb.Fatal(err)
		}
		sub := &metapb.Subscribe{Client: id, Epoch: EpochToPB(r.Registration.Epoch)}
		for k := range 10 {
			sub.Subscriptions = append(sub.Subscriptions, &metapb.Subscription{Filter: fmt.Sprintf("bench/large/%d/+/value", (i*10+k)%(sessions*4)), Qos: 1})
		}
		if _, err := s.Apply(index+1, m.from(1, &metapb.Command{Op: &metapb.Command_Subscribe{Subscribe: sub}})); err != nil {
			tb.Fatal(err)
		}
		s.TakeEvents()
		index += 2
	}
	s.level = Level
	return s
}

// TestPackedSnapshot: a snapshot has more routes and subscriptions than fit into one record, and
// all other kinds of records.
func TestPackedSnapshot(t *testing.T) {
	s := manySubscriptions(t, packedPerRecord)
	clean := func(node uint64, filter string) {
		s.setCleanRoutes(&metapb.Command{Origin: node}, "m", true, filter, nil)
	}
	clean(1, "clean")
	clean(2, "clean")
	clean(2, "bench/large/7/+/value")
	owner := &Session{ID: message.SessionID{Mountpoint: "m", ClientID: "c"}, Owner: 2, Durable: true}
	s.putSession(nil, owner)
	for _, f := range []string{"clean", "a/#", "$share/g/a/#"} {
		s.setSub(owner, message.Subscription{Filter: f, QoS: 2, NoLocal: true, RetainHandling: 1, Identifier: 7}, Stamp{Time: 8, Node: 9})
	}
	if a, b := dump(t, s), dump(t, reload(t, s)); a != b {
		t.Error("a packed snapshot changed the state")
	}
}

func heap() int64 {
	var m runtime.MemStats
	runtime.GC()
	runtime.GC()
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}

// BenchmarkRestore reads a snapshot of 200,000 subscriptions and reports the memory for each.
func BenchmarkRestore(b *testing.B) {
	const sessions = 20_000
	var file bytes.Buffer
	if err := manySubscriptions(b, sessions).WriteSnapshot(&file, func(int) error { return nil }); err != nil {
		b.Fatal(err)
	}
	var s *State
	before := heap()
	for b.Loop() {
		var err error
		if s, err = readSnapshot(bytes.NewReader(file.Bytes())); err != nil {
			b.Fatal(err)
		}
	}
	b.ReportMetric(float64(heap()-before)/(10*sessions), "B/subscription")
	runtime.KeepAlive(s)
}

// BenchmarkGrow creates 200,000 subscriptions and reports the memory for each.
func BenchmarkGrow(b *testing.B) {
	const sessions = 20_000
	var s *State
	before := heap()
	for b.Loop() {
		s = manySubscriptions(b, sessions)
	}
	b.ReportMetric(float64(heap()-before)/(10*sessions), "B/subscription")
	runtime.KeepAlive(s)
}

// BenchmarkSnapshot writes a snapshot of 200,000 subscriptions.
func BenchmarkSnapshot(b *testing.B) {
	s := manySubscriptions(b, 20_000)
	for b.Loop() {
		if err := s.WriteSnapshot(io.Discard, func(int) error { return nil }); err != nil {
			b.Fatal(err)
		}
	}
}
