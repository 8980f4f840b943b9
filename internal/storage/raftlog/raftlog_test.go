package raftlog_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
	"github.com/google/go-cmp/cmp"
	"github.com/hashicorp/raft"
	"go.uber.org/goleak"
	"pgregory.net/rapid"

	"github.com/mqadmin/mqadmin/internal/storage/raftlog"
	"github.com/mqadmin/mqadmin/internal/test/faultfs"
	"github.com/mqadmin/mqadmin/internal/test/kit/poll"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// disk is one on which operations can be made to fail.
type disk struct {
	vfs.FS
	fails atomic.Pointer[func(errorfs.Op) bool]
}

func newDisk(fs vfs.FS) *disk {
	d := &disk{}
	d.FS = faultfs.Wrap(fs, func(op errorfs.Op) error {
		if f := d.fails.Load(); f != nil && (*f)(op) {
			return fmt.Errorf("%s: %w", op.Path, syscall.ENOSPC)
		}
		return nil
	})
	return d
}

func (d *disk) fail(f func(errorfs.Op) bool) { d.fails.Store(&f) }
func (d *disk) heal()                        { d.fails.Store(nil) }

func isWrite(op errorfs.Op) bool { return op.Kind.ReadOrWrite() == errorfs.OpIsWrite }

type fataler interface {
	Helper()
	Fatal(...any)
}

func open(t fataler, fs vfs.FS) *raftlog.Log {
	t.Helper()
	l, err := raftlog.Open(raftlog.Config{FS: fs, Dir: "log", MemTableBytes: 64 << 10, RetryInterval: time.Millisecond})
	if err != nil {
		t.Fatal(err)
	}
	return l
}

// awaitWritable returns when the log has opened itself again.
func awaitWritable(t fataler, l *raftlog.Log) {
	t.Helper()
	if err := poll.Within(poll.Patience, l.Err); err != nil {
		t.Fatal("the log is not writable: ", err)
	}
}

// model is what a log must hold.
type model struct {
	entries    []raft.Log
	next, vote uint64
	term       uint64
}

// A log keeps what Raft wrote, whatever is cut off at either end, across restarts
// and failures of the disk, and refuses holes.
func TestLog(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		d := newDisk(vfs.NewMem())
		alone := rapid.IntRange(1, 2).Draw(rt, "members") // with one, some entries are lazy
		l := open(rt, d)
		l.SetMembers(alone)
		defer func() { _ = l.Close() }()
		m := model{next: 1}
		check := func(err error) {
			if err != nil {
				rt.Fatal(err)
			}
		}
		size := rapid.SampledFrom([]int{0, 10, 3000, 40000}) // several tables
		draw := func(rt *rapid.T) (batch []*raft.Log) {
			for i := range uint64(rapid.IntRange(1, 5).Draw(rt, "entries")) {
				e := &raft.Log{
					Index: m.next + i, Term: m.term, Type: rapid.SampledFrom([]raft.LogType{raft.LogCommand, raft.LogNoop, raft.LogBarrier}).Draw(rt, "type"),
					Data: make([]byte, size.Draw(rt, "size")), Extensions: []byte{byte(i)}, AppendedAt: time.Unix(int64(i), 5),
				}
				for k := range e.Data {
					e.Data[k] = byte(e.Index + m.term)
				}
				batch = append(batch, e)
			}
			return batch
		}
		stored := func(batch []*raft.Log) {
			for _, e := range batch {
				m.entries, m.next = append(m.entries, *e), e.Index+1
			}
		}
		rt.Repeat(map[string]func(*rapid.T){
			"append": func(rt *rapid.T) {
				batch := draw(rt)
				check(l.StoreLogs(batch))
				stored(batch)
			},
			"gap": func(rt *rapid.T) {
				if len(m.entries) > 0 && !errors.Is(l.StoreLog(&raft.Log{Index: m.next + 1}), raftlog.ErrGap) {
					rt.Fatal("a hole was stored")
				}
			},
			"compact": func(rt *rapid.T) {
				if len(m.entries) > 0 {
					k := rapid.IntRange(1, len(m.entries)).Draw(rt, "head")
					check(l.DeleteRange(m.entries[0].Index, m.entries[k-1].Index))
					m.entries = m.entries[k:]
				}
			},
			"conflict": func(rt *rapid.T) { // a follower replaces what another leader had sent
				if len(m.entries) > 1 {
					k := rapid.IntRange(1, len(m.entries)-1).Draw(rt, "tail")
					check(l.DeleteRange(m.entries[k].Index, m.next-1))
					m.next, m.entries, m.term = m.entries[k].Index, slices.Clip(m.entries[:k]), m.term+1
					if !rapid.Bool().Draw(rt, "on a full disk") {
						return // the entries behind come back with a restart, unless replaced
					}
					batch, done := draw(rt), make(chan error)
					batch[0].Type = raft.LogBarrier
					d.fail(isWrite)
					go func() { done <- l.StoreLogs(batch) }()
					for l.Err() == nil {
						time.Sleep(time.Millisecond)
					}
					d.heal()
					check(<-done)
					stored(batch)
				}
			},
			"install": func(rt *rapid.T) { // a snapshot takes the place of the whole log
				if len(m.entries) > 0 {
					check(l.DeleteRange(m.entries[0].Index, m.next-1))
				}
				m.entries, m.next = nil, m.next+uint64(rapid.IntRange(0, 1000).Draw(rt, "ahead"))
			},
			"vote": func(*rapid.T) {
				m.vote++
				check(l.SetUint64([]byte("term"), m.vote))
				check(l.Set([]byte("vote"), fmt.Append(nil, m.vote)))
			},
			"restart": func(rt *rapid.T) {
				batch := draw(rt) // what was replaced stays away
				check(l.StoreLogs(batch))
				stored(batch)
				check(l.Close())
				l = open(rt, d)
				l.SetMembers(alone)
			},
			"full disk": func(rt *rapid.T) {
				batch := draw(rt)
				check(l.StoreLogs(batch))
				stored(batch)
				d.fail(isWrite)
				refused := draw(rt)
				refused[0].Type = raft.LogBarrier
				if err := l.StoreLogs(refused); !errors.Is(err, raftlog.ErrUnavailable) {
					rt.Fatal("stored on a full disk: ", err)
				}
				m.compare(rt, l)
				d.heal()
				awaitWritable(rt, l)
			},
			"": func(rt *rapid.T) { m.compare(rt, l) },
		})
	})
}

func (m *model) compare(rt *rapid.T, l *raftlog.Log) {
	rt.Helper()
	first, err := l.FirstIndex()
	last, err2 := l.LastIndex()
	want := [2]uint64{}
	if len(m.entries) > 0 {
		want = [2]uint64{m.entries[0].Index, m.next - 1}
	}
	if got := [2]uint64{first, last}; err != nil || err2 != nil || got != want {
		rt.Fatalf("log from %d to %d, want %d: %v, %v", first, last, want, err, err2)
	}
	for _, w := range m.entries {
		var got raft.Log
		if err := l.GetLog(w.Index, &got); err != nil || !got.AppendedAt.Equal(w.AppendedAt) {
			rt.Fatalf("entry %d of %v: %v", w.Index, got.AppendedAt, err)
		}
		got.AppendedAt = w.AppendedAt
		if diff := cmp.Diff(w, got, cmp.Comparer(func(a, b []byte) bool { return string(a) == string(b) })); diff != "" {
			rt.Fatalf("entry %d: %s", w.Index, diff)
		}
	}
	if err := l.GetLog(m.next, new(raft.Log)); !errors.Is(err, raft.ErrLogNotFound) {
		rt.Fatalf("entry %d, which is not there: %v", m.next, err)
	}
	term, err := l.GetUint64([]byte("term"))
	if raw, err2 := l.Get([]byte("vote")); m.vote > 0 && (err != nil || err2 != nil || term != m.vote || string(raw) != fmt.Sprint(m.vote)) {
		rt.Fatalf("term %d, vote %s, want %d: %v, %v", term, raw, m.vote, err, err2)
	}
}

// Every way in which a disk fails: what was stored is there, what was refused never
// comes, and the log goes on by itself.
func TestDiskFailure(t *testing.T) {
	for name, fails := range map[string]func(errorfs.Op) bool{
		"full": isWrite,
		"log write": func(op errorfs.Op) bool {
			return op.Kind == errorfs.OpFileWrite && strings.HasSuffix(op.Path, ".log")
		},
		"fsync": func(op errorfs.Op) bool {
			return op.Kind == errorfs.OpFileSync || op.Kind == errorfs.OpFileSyncData || op.Kind == errorfs.OpFileSyncTo
		},
		"new log": func(op errorfs.Op) bool {
			return (op.Kind == errorfs.OpCreate || op.Kind == errorfs.OpReuseForWrite) && strings.HasSuffix(op.Path, ".log")
		},
		"table":    func(op errorfs.Op) bool { return isWrite(op) && strings.HasSuffix(op.Path, ".sst") },
		"manifest": func(op errorfs.Op) bool { return isWrite(op) && strings.Contains(op.Path, "MANIFEST") },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			d := newDisk(vfs.NewMem())
			l := open(t, d)
			terms := map[uint64]uint64{} // of the entries stored
			next, term := uint64(1), uint64(1)
			store := func() error {
				err := l.StoreLog(&raft.Log{Index: next, Term: term, Data: make([]byte, 5000)})
				if err == nil {
					terms[next] = term
					next++
				}
				return err
			}
			for range 4 {
				for range 10 {
					if err := store(); err != nil {
						t.Fatal(err)
					}
				}
				d.fail(fails)
				var err error
				for range 1000 {
					if err = store(); err != nil {
						break
					}
				}
				if !errors.Is(err, raftlog.ErrUnavailable) || !errors.Is(err, syscall.ENOSPC) {
					t.Errorf("the disk fails: %v", err)
				}
				term++ // another leader has the next entry
				d.heal()
				awaitWritable(t, l)
			}
			if err := errors.Join(store(), l.Close()); err != nil {
				t.Fatal(err)
			}
			l = open(t, d)
			if last, _ := l.LastIndex(); last != next-1 {
				t.Errorf("%d entries, want %d", last, next-1)
			}
			for i, term := range terms {
				var e raft.Log
				if err := l.GetLog(i, &e); err != nil || e.Term != term {
					t.Errorf("entry %d has term %d, want %d: %v", i, e.Term, term, err)
				}
			}
			if err := l.Close(); err != nil {
				t.Error(err)
			}
		})
	}
}

// Raft panics when its term cannot be written, and takes a change of members for made:
// both wait until there is room again, and a log that is stopped lets go of them.
func TestWaitsForTheDisk(t *testing.T) {
	for _, stop := range []bool{false, true} {
		d := newDisk(vfs.NewMem())
		l := open(t, d)
		d.fail(isWrite)
		term, members := make(chan error), make(chan error)
		go func() { term <- l.SetUint64([]byte("term"), 7) }()
		go func() { members <- l.StoreLog(configuration(1, 2)) }()
		for l.Err() == nil {
			time.Sleep(time.Millisecond)
		}
		wantTerm, wantLast := uint64(7), uint64(1)
		if stop {
			wantTerm, wantLast = 0, 0
			l.Stop()
		} else {
			d.heal()
		}
		for what, done := range map[string]chan error{"term": term, "members": members} {
			if err := <-done; stop != errors.Is(err, raftlog.ErrClosed) || !stop && err != nil {
				t.Errorf("%s, stopped %v: %v", what, stop, err)
			}
		}
		got, err := l.GetUint64([]byte("term"))
		last, err2 := l.LastIndex()
		if err := errors.Join(err, err2, l.Close()); err != nil || got != wantTerm || last != wantLast {
			t.Errorf("stopped %v: term %d, %d entries: %v", stop, got, last, err)
		}
	}
}

// configuration returns an entry with a configuration of n members.
func configuration(index uint64, n int) *raft.Log {
	var c raft.Configuration
	for i := range n {
		id := fmt.Sprint(i)
		c.Servers = append(c.Servers, raft.Server{ID: raft.ServerID(id), Address: raft.ServerAddress(id)})
	}
	return &raft.Log{Index: index, Type: raft.LogConfiguration, Data: raft.EncodeConfiguration(c)}
}

// TestLazyEntries: a power failure takes only lazy entries of an only member, and none that another entry
// follows.
func TestLazyEntries(t *testing.T) {
	command := func(i uint64, mark []byte) *raft.Log {
		return &raft.Log{Index: i, Type: raft.LogCommand, Data: []byte{byte(i)}, Extensions: mark}
	}
	for name, c := range map[string]struct {
		entries []*raft.Log
		left    uint64 // last entry after the power failure
	}{
		"nobody waits for them":         {[]*raft.Log{command(1, nil), command(2, raftlog.Lazy), command(3, raftlog.Lazy)}, 1},
		"the next one takes them along": {[]*raft.Log{command(1, raftlog.Lazy), command(2, raftlog.Lazy), command(3, nil)}, 3},
		"a barrier too":                 {[]*raft.Log{command(1, raftlog.Lazy), {Index: 2, Type: raft.LogBarrier}}, 2},
		"a second member must get all":  {[]*raft.Log{command(1, raftlog.Lazy), configuration(2, 2), command(3, raftlog.Lazy)}, 3},
		"alone again":                   {[]*raft.Log{configuration(1, 2), configuration(2, 1), command(3, raftlog.Lazy)}, 2},
	} {
		t.Run(name, func(t *testing.T) {
			mem := vfs.NewCrashableMem()
			d := newDisk(mem)
			l := open(t, d)
			l.SetMembers(1)
			for _, e := range c.entries {
				if err := l.StoreLog(e); err != nil {
					t.Fatal(err)
				}
			}
			after := open(t, mem.CrashClone(vfs.CrashCloneCfg{}))
			last, err := after.LastIndex()
			if err := errors.Join(err, after.Close()); err != nil || last != c.left {
				t.Errorf("last entry %d, want %d: %v", last, c.left, err)
			}
			// Without a crash they outlive a disk that is full for a while.
			next := uint64(len(c.entries)) + 1
			d.fail(isWrite)
			if err := l.StoreLog(command(next, nil)); !errors.Is(err, raftlog.ErrUnavailable) {
				t.Fatal(err)
			}
			d.heal()
			awaitWritable(t, l)
			if err := errors.Join(l.StoreLog(command(next, nil)), l.Close()); err != nil {
				t.Fatal(err)
			}
			l = open(t, d)
			for i := range next {
				if err := l.GetLog(i+1, new(raft.Log)); err != nil {
					t.Errorf("entry %d: %v", i+1, err)
				}
			}
			if err := l.Close(); err != nil {
				t.Error(err)
			}
		})
	}
}

// TestOneOwner: a second process must not write into the same log.
func TestOneOwner(t *testing.T) {
	fs := vfs.NewMem()
	l := open(t, fs)
	if _, err := raftlog.Open(raftlog.Config{FS: fs, Dir: "log"}); err == nil {
		t.Error("opened twice")
	}
	if err := l.Close(); err != nil {
		t.Error(err)
	}
}

// A node that leaves its cluster closes its log while other members still ask it.
func TestClosed(t *testing.T) {
	l := open(t, vfs.NewMem())
	if err := errors.Join(l.StoreLog(&raft.Log{Index: 1, Term: 1}), l.Close()); err != nil {
		t.Fatal(err)
	}
	if err := l.GetLog(1, &raft.Log{}); !errors.Is(err, raftlog.ErrClosed) {
		t.Errorf("reading: %v", err)
	}
	if err := l.StoreLog(&raft.Log{Index: 2, Term: 1}); !errors.Is(err, raftlog.ErrClosed) {
		t.Errorf("writing: %v", err)
	}
}
