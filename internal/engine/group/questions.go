package group

import (
	"iter"

	"github.com/mqadmin/mqadmin/internal/base/fields"
)

// ListQuestions returns the members whose room is asked for in the notes for a node that dispatches no jobs itself.
func ListQuestions(notes []byte) iter.Seq2[Key, string] {
	return func(yield func(Key, string) bool) {
		for r := (fields.Reader{Rest: notes}); r.Number() == noteQuestion; {
			if k, id := readMember(&r); !yield(k, id.ClientID) {
				return
			}
		}
	}
}
