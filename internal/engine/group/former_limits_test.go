package group

import (
	"fmt"
	"strings"
	"testing"

	"github.com/mqadmin/mqadmin/internal/base/fields"
	"github.com/mqadmin/mqadmin/internal/engine/txn"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
)

// loneTicket returns the nth of some tickets that each need a span of their own.
func loneTicket(run ticket.Run, n int) ticket.Ticket {
	return ticket.Ticket{ID: ticket.ID{Run: run, Time: ticket.Time(10*n + 10)}, Previous: ticket.Time(10*n + 9)}
}

func (r *rig) endSessionWith(id string, t ticket.Ticket) {
	var seen ticket.Set
	seen.Add(t)
	r.cfg.Txns.Do(func(tx *txn.Tx) { r.EndMember(tx, message.SessionID{ClientID: id}, seen) })
}

func (r *rig) expectRemembered(id string, t ticket.Ticket, want bool) {
	r.t.Helper()
	if got := r.FormerTickets(message.SessionID{ClientID: id}).Has(t.ID); got != want {
		r.t.Errorf("the ticket %v of %.20s is remembered: %t", t.ID, id, got)
	}
}

func (r *rig) expectFormerNotes(maxNotes, maxBytes int) {
	r.t.Helper()
	notes, bytes := 0, 0
	r.must(r.store.Notes(message.SessionID{ClientID: nameFormer}, func(_ uint64, note *fields.Reader) {
		notes, bytes = notes+1, bytes+len(note.Rest)
	}))
	if notes > maxNotes || bytes > maxBytes {
		r.t.Errorf("the store has %d notes with %d bytes, want at most %d with %d", notes, bytes, maxNotes, maxBytes)
	}
}

func TestRecurringWorkerKeepsOneSmallNote(t *testing.T) {
	withRig(t, func(r *rig) {
		const crashed, running = 1, 2
		r.endSessionWith("once", loneTicket(crashed, 0))
		r.endSessionWith("cron", loneTicket(crashed, 1))
		for i := range maxFormerMembers + 1 {
			r.endSessionWith("cron", loneTicket(running, i))
		}
		r.restart()
		r.expectFormerNotes(2, 100)
		r.expectRemembered("once", loneTicket(crashed, 0), true)
		r.expectRemembered("cron", loneTicket(crashed, 1), true)
		r.expectRemembered("cron", loneTicket(running, maxFormerMembers), true)
		r.expectRemembered("cron", loneTicket(crashed, 0), false)
	})
}

func TestOldestFormerMembersAreForgottenAtEitherLimit(t *testing.T) {
	for prefix, count := range map[string]int{"": maxFormerMembers + 1, strings.Repeat("x", 10_000): 300} {
		withRig(t, func(r *rig) {
			r.endSessionWith("cron", loneTicket(2, 0))
			for i := range count {
				r.endSessionWith(fmt.Sprint(prefix, i), loneTicket(1, i))
				if i%50 == 0 {
					r.endSessionWith("cron", loneTicket(1, i))
				}
			}
			for range 2 {
				r.expectRemembered(prefix+"0", loneTicket(1, 0), false)
				r.expectRemembered(fmt.Sprint(prefix, count/2), loneTicket(1, count/2), true)
				r.expectRemembered(fmt.Sprint(prefix, count-1), loneTicket(1, count-1), true)
				r.expectRemembered("cron", loneTicket(2, 0), true)
				r.restart()
				r.expectFormerNotes(maxFormerMembers, maxFormerBytes)
			}
		})
	}
}

// Release 0.5.0 has stored all earlier tickets again for each session. Here its ring has wrapped.
func TestNotesOfRelease050AreMerged(t *testing.T) {
	withRig(t, func(r *rig) {
		const sessions = 200
		f := formerMember{number: maxFormerMembers - sessions/2, id: message.SessionID{ClientID: "cron"}}
		r.cfg.Txns.Do(func(tx *txn.Tx) {
			for i := range sessions {
				f.number++
				f.seen.Add(loneTicket(1, i))
				tx.Batch().PutNote(message.SessionID{ClientID: nameFormer}, f.number%maxFormerMembers, f.encode())
			}
		})
		for range 2 {
			r.restart()
			r.expectFormerNotes(1, 100)
			r.expectRemembered("cron", loneTicket(1, sessions-1), true)
		}
	})
}
