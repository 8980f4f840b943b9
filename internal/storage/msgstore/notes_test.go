package msgstore

import (
	"testing"

	"github.com/mqadmin/mqadmin/internal/base/fields"
)

func TestNotesAreFoundByKeyAndByPage(t *testing.T) {
	forBothPaths(t, func(t *testing.T, hasJournal bool) {
		s := openMem(t)
		usePath(t, s, hasJournal)
		put := func(value uint64, keys ...uint64) {
			mustCommit(t, s, func(b *Batch) {
				for _, key := range keys {
					b.PutNote(sid("c"), key, fields.AppendNumbers(nil, value+key))
				}
			})
		}
		put(100, 1, 3, 5, 7)
		if hasJournal {
			flushToTables(t, s)
		}
		put(200, 2, 3, 6) // with a journal, these stay young

		var values []uint64
		collect := func(r *fields.Reader) { values = append(values, r.Number()) }
		for key := range uint64(6) {
			if err := s.Note(sid("c"), key, collect); err != nil {
				t.Fatal(err)
			}
		}
		equal(t, values, 101, 202, 203, 105)

		values = nil
		if err := s.PageOfNotes(sid("c"), 3, 3, func(_ uint64, r *fields.Reader) { collect(r) }); err != nil {
			t.Fatal(err)
		}
		equal(t, values, 203, 105, 206)
	})
}
