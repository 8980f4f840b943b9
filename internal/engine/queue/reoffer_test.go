package queue

import (
	"errors"
	"testing"
)

// The former owner has told the sender of the entry "2" to keep it. The queue of the new owner ends.
func TestLossOfAReofferedEntryIsCountedOnce(t *testing.T) {
	for name, c := range map[string]struct {
		events func(former, owner *rig)
		want   uint64
	}{
		"the sender still has it": {func(former, owner *rig) { owner.mergeFrom(former) }, 1},
		"offered before the merge": {func(former, owner *rig) {
			owner.offer(2)
			owner.mergeFrom(former)
		}, 2},
		"offered after the merge": {func(former, owner *rig) {
			owner.mergeFrom(former)
			if err := owner.enqueue(offerOf(2)); !errors.Is(err, ErrRepeated) {
				owner.t.Fatal(err)
			}
		}, 2},
		"offered to a third owner": {func(former, owner *rig) {
			third := newRig(owner.t, true)
			defer third.stop()
			third.reopen(OpenRequest{})
			third.offer(2)
			owner.mergeFrom(former)
			owner.mergeFrom(third)
		}, 2},
	} {
		t.Run(name, func(t *testing.T) {
			withTwoNodes(t, func(t *testing.T, former, owner *rig) {
				former.reopen(OpenRequest{})
				owner.reopen(OpenRequest{})
				former.offer(1, 2)
				former.m.ExpectOfferAgain(sid, offerOf(2).Ticket.ID)
				c.events(former, owner)
				owner.m.Delete(sid)
				if got := owner.m.unhandled.Value(); got != c.want {
					t.Errorf("the owner has counted %d losses, want %d", got, c.want)
				}
			})
		})
	}
}
