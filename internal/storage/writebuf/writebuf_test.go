package writebuf

import (
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"pgregory.net/rapid"

	"github.com/mqadmin/mqadmin/internal/storage/pebbledb"
)

const redoPrefix = 'z'

type fataler interface {
	Fatal(args ...any)
	Fatalf(format string, args ...any)
}

func openDB(t fataler) *pebble.DB {
	db, err := pebble.Open("", &pebble.Options{FS: vfs.NewMem(), FormatMajorVersion: pebble.FormatColumnarBlocks})
	if err != nil {
		t.Fatal(err)
	}
	return db
}

func write(pb *pebble.Batch) error { return pb.Commit(pebble.NoSync) }

func must(t fataler, err error) {
	if err != nil {
		t.Fatal(err)
	}
}

// scan returns the records of a range as "key=value".
func scan(t fataler, r pebbledb.Reader, lower, upper string, backwards bool) (list []string) {
	must(t, r.Scan([]byte(lower), []byte(upper), backwards, func(key, value []byte) (bool, error) {
		list = append(list, string(key)+"="+string(value))
		return true, nil
	}))
	return list
}

var keys = strings.Split("abcdefgh", "")

// compare checks every key, and one range in both directions.
func compare(t *rapid.T, name string, r pebbledb.Reader, model map[string]string) {
	lower, upper := rapid.SampledFrom(keys[:4]).Draw(t, "lower"), rapid.SampledFrom([]string{"e", "g", "y"}).Draw(t, "upper")
	var want []string
	for _, key := range keys {
		value, exists := model[key]
		if exists && lower <= key && key < upper {
			want = append(want, key+"="+value)
		}
		got, closer, err := r.Get([]byte(key))
		if string(got) != value || errors.Is(err, pebble.ErrNotFound) == exists {
			t.Fatalf("%s: %s is %q (%v), want %q", name, key, got, err, value)
		}
		if err == nil {
			must(t, closer.Close())
		}
	}
	forwards, backwards := scan(t, r, lower, upper, false), scan(t, r, lower, upper, true)
	slices.Reverse(backwards)
	if !slices.Equal(forwards, want) || !slices.Equal(backwards, want) {
		t.Fatalf("%s: got %v and backwards %v, want %v", name, forwards, backwards, want)
	}
}

func TestBufferBehavesLikeAMap(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		db := openDB(t)
		defer db.Close()
		b := New(db, redoPrefix)
		defer func() { b.EndFinds() }()
		work, committed, count := map[string]string{}, map[string]string{}, 0
		key := rapid.SampledFrom(keys)
		commitWith := func(commit func(func(*pebble.Batch) error) error) func(*rapid.T) {
			return func(t *rapid.T) {
				committed = maps.Clone(work)
				must(t, commit(func(pb *pebble.Batch) error {
					compare(t, "before the write", b.Committed(), committed)
					defer compare(t, "after the write", b.Committed(), committed)
					return write(pb)
				}))
			}
		}
		t.Repeat(map[string]func(*rapid.T){
			"set": func(t *rapid.T) {
				k, set := key.Draw(t, "key"), b.Set
				if _, exists := work[k]; !exists && rapid.Bool().Draw(t, "insert") {
					set = b.Insert
				}
				count++
				work[k] = strconv.Itoa(count)
				set([]byte(k), []byte(work[k]))
			},
			"delete": func(t *rapid.T) {
				k := key.Draw(t, "key")
				b.DeleteSized([]byte(k), len(work[k]))
				delete(work, k)
			},
			"delete range": func(t *rapid.T) {
				lower := key.Draw(t, "lower")
				upper := string(lower[0] + 2)
				b.DeleteRange([]byte(lower), []byte(upper))
				maps.DeleteFunc(work, func(k, _ string) bool { return lower <= k && k < upper })
			},
			"commit": commitWith(func(w func(*pebble.Batch) error) error { return b.Commit(w) }),
			"flush":  commitWith(func(w func(*pebble.Batch) error) error { return b.Flush(w) }),
			"flush a full buffer": commitWith(func(w func(*pebble.Batch) error) error {
				b.writtenBytes += maxBytes + 1
				return b.Commit(w)
			}),
			"reload": func(t *rapid.T) {
				b.EndFinds()
				b, work = New(db, redoPrefix), maps.Clone(committed)
				must(t, b.Load())
			},
			"discard": func(*rapid.T) {
				b.Discard()
				work = maps.Clone(committed)
			},
			"restart": func(t *rapid.T) {
				b.EndFinds()
				pb := db.NewBatch()
				must(t, Recover(db, redoPrefix, pb))
				must(t, write(pb))
				b, work = New(db, redoPrefix), maps.Clone(committed)
				compare(t, "recovered", pebbledb.Direct{Reader: db}, committed)
				if left := scan(t, pebbledb.Direct{Reader: db}, "z", "{", false); len(left) > 0 {
					t.Fatalf("redo records are left: %q", left)
				}
			},
			"": func(t *rapid.T) {
				compare(t, "writer", b, work)
				compare(t, "reader", b.Committed(), committed)
				for _, k := range append([]string{key.Draw(t, "first")}, keys...) {
					if got, exists, err := b.Find([]byte(k)); err != nil || exists != (work[k] != "") || string(got) != work[k] {
						t.Fatalf("Find: %s is %q (%v, %v), want %q", k, got, exists, err, work[k])
					}
					upper := string(k[0] + 3)
					if got, err := b.Count([]byte(k), []byte(upper)); err != nil || got != len(scan(t, b, k, upper, false)) {
						t.Fatalf("Count: %d records from %s to %s (%v) in %v", got, k, upper, err, work)
					}
				}
			},
		})
	})
}

// A search visits every level of Pebble, so one for each record would make a purge grow faster than its queue.
func TestFindStepsThroughAQueue(t *testing.T) {
	const count, gap, missing = 1000, 1 << 20, 500
	db := openDB(t)
	defer db.Close()
	keyOf := func(i uint64) []byte { return binary.BigEndian.AppendUint64([]byte("queue"), i*gap) }
	for i := range uint64(count) {
		if i != missing {
			must(t, db.Set(keyOf(i), fmt.Append(nil, i), pebble.NoSync))
		}
	}
	b := New(db, redoPrefix)
	defer b.EndFinds()
	for i := range uint64(count) {
		if i == 700 || i == 701 { // the next step then lands on a record that is not wanted
			continue
		}
		value, exists, err := b.Find(keyOf(i))
		if err != nil || exists != (i != missing) || exists && string(value) != fmt.Sprint(i) {
			t.Fatalf("record %d is %q, %v, %v", i, value, exists, err)
		}
	}
	if searches := b.finder.Stats().ForwardSeekCount[pebble.InterfaceCall]; searches > 4*minAscents {
		t.Errorf("%d records needed %d searches", count, searches)
	}
}

func TestShortLivedRecordsNeverReachTheIndex(t *testing.T) {
	db := openDB(t)
	defer db.Close()
	b, commits, writes := New(db, redoPrefix), 0, 0
	count := func(pb *pebble.Batch) error {
		commits, writes = commits+1, writes+int(pb.Count())
		return write(pb)
	}
	for i := range 1000 {
		for k := range 10 {
			b.Insert(fmt.Appendf(nil, "a%d-%d", i, k), make([]byte, 300))
			b.Delete(fmt.Appendf(nil, "a%d-%d", i-1, k))
		}
		must(t, b.Commit(count))
	}
	if commits != 1000 || writes > 1100 {
		t.Errorf("%d commits made %d writes to Pebble", commits, writes)
	}
	if n := len(scan(t, pebbledb.Direct{Reader: db}, "z", "{", false)); n > maxBytes/3000 {
		t.Errorf("%d redo records are kept", n)
	}
}

func TestFlushKeepsYoungRecordsOnce(t *testing.T) {
	db := openDB(t)
	defer db.Close()
	b := New(db, redoPrefix)
	commitAndExpect := func(inIndex int) {
		t.Helper()
		must(t, b.Commit(write))
		if n := len(scan(t, pebbledb.Direct{Reader: db}, "a", "y", false)); n != inIndex {
			t.Errorf("Pebble has %d records under their own keys, want %d", n, inIndex)
		}
	}
	const young = 2*keptPerRedo + 1
	for i := range young {
		b.Insert(fmt.Appendf(nil, "a%d", i), nil)
	}
	for _, inIndex := range []int{0, young} {
		b.Insert([]byte("b"), make([]byte, maxBytes))
		b.Delete([]byte("b"))
		commitAndExpect(inIndex)
		loaded := New(db, redoPrefix)
		must(t, loaded.Load())
		if n := len(scan(t, loaded, "a", "y", false)); n != young {
			t.Errorf("a restart finds %d records, want %d", n, young)
		}
	}
	b.Insert([]byte("backlog"), make([]byte, maxRedoBytes))
	commitAndExpect(young + 1)
}

// The sizes are those at which the length of a field takes another byte.
func TestRedoRecordIsAPebbleBatch(t *testing.T) {
	db := openDB(t)
	defer db.Close()
	b := New(db, redoPrefix)
	var want pebble.Batch
	for _, n := range []int{0, 127, 128, 16383, 16384} {
		field := strings.Repeat("a", n)
		b.Set([]byte(field), []byte(field))
		b.Delete([]byte(field + "b"))
		must(t, errors.Join(want.Set([]byte(field), []byte(field), nil), want.Delete([]byte(field+"b"), nil)))
	}
	must(t, b.Commit(write))
	const keyBytes = 9
	if got := scan(t, pebbledb.Direct{Reader: db}, "z", "{", false); len(got) != 1 || got[0][keyBytes:] != "="+string(want.Repr()) {
		t.Error("the redo record differs from the batch with the same writes")
	}
}

// Each commit replaces one record by the next, so a reader must always find exactly one.
func TestReadersSeeWholeCommits(t *testing.T) {
	db := openDB(t)
	defer db.Close()
	b := New(db, redoPrefix)
	name := func(i int) []byte { return fmt.Appendf(nil, "a%06d", i) }
	b.Insert(name(0), nil)
	must(t, b.Commit(write))
	done := make(chan struct{})
	var readers sync.WaitGroup
	readers.Go(func() {
		for {
			n := 0
			err := b.Committed().Scan([]byte("a"), []byte("b"), false, func(_, _ []byte) (bool, error) { n++; return true, nil })
			if n != 1 || err != nil {
				t.Errorf("found %d records: %v", n, err)
				return
			}
			select {
			case <-done:
				return
			default:
			}
		}
	})
	for i := range 3000 {
		b.Delete(name(i))
		b.Insert(name(i+1), nil)
		if i%3 == 0 {
			must(t, b.Flush(write))
		} else {
			must(t, b.Commit(write))
		}
	}
	close(done)
	readers.Wait()
}
