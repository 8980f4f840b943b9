package queue

import (
	"testing"
	"testing/synctest"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// A repeated message is acknowledged on the strength of the first one, which a crash or a refusal could still lose.
func TestReceiptIsConfirmedOnlyOnDisk(t *testing.T) {
	for _, group := range []string{"", "g"} {
		for _, isRefused := range []bool{false, true} {
			synctest.Test(t, func(t *testing.T) {
				r, replica := newCopiedRig(t)
				r.open(noLimits, false)
				m, answers := r.message(2), make(chan error, 1)
				confirm := func() bool {
					done := func(err error) { answers <- err }
					if group == "" {
						return r.m.ConfirmReceived(sid, m.ID, done)
					}
					return r.m.ConfirmGroupReceived(m.ID, group, group, []message.SessionID{sid}, true, done)
				}
				if confirm() {
					t.Fatalf("group %q: a new message counts as received", group)
				}
				resume := replica.stall(r.store)
				r.m.Deliver(sid, Delivery{Message: m, QoS: 2, Group: group, Filter: group, MayRepeat: true}, func(error) {})
				isKnown := confirm()
				synctest.Wait()
				isEarly := len(answers) > 0
				replica.refuses.Store(isRefused)
				resume()
				if !isKnown || isEarly {
					t.Fatalf("group %q: before the message is on disk, known = %v and confirmed = %v", group, isKnown, isEarly)
				}
				if err := <-answers; (err != nil) != isRefused {
					t.Errorf("group %q, refused %v: the answer is %v", group, isRefused, err)
				}
			})
		}
	}
}

// The publisher's session moves while its message waits for the disk, so the destination list is copied and closed.
func TestRefusalRevokesTheCopyOfADestinationList(t *testing.T) {
	for _, group := range []string{"", "g"} {
		for _, isRefused := range []bool{false, true} {
			synctest.Test(t, func(t *testing.T) {
				r, replica := newCopiedRig(t)
				r.open(noLimits, false)
				r.seq++ // brokers number their messages from 1
				m := r.message(2)
				r.m.destinations.openList(m.ID)
				resume := replica.stall(r.store)
				r.m.Deliver(sid, Delivery{Message: m, QoS: 2, Group: group, Filter: group}, func(error) {})
				r.m.rememberDelivered(m.ID)
				r.m.destinations.closeList(m.ID, nil)
				synctest.Wait()
				replica.refuses.Store(isRefused)
				resume()
				synctest.Wait()
				isKnown, err := r.m.HasReceived(sid, m.ID)
				if group != "" {
					isKnown, err = r.m.hasGroupReceived(m.ID, group, group, []message.SessionID{sid}, false)
				}
				if err != nil || isKnown == isRefused {
					t.Errorf("group %q, refused %v: received = %v, %v", group, isRefused, isKnown, err)
				}
			})
		}
	}
}
