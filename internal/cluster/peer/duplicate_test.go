package peer

import (
	"errors"
	"testing"
	"time"
)

// startTwin returns a second process with the identity of node 2, address included, as on a cloned machine
// whose configuration was not changed. Nothing can connect to it.
func startTwin(t *testing.T, f *fabric) (refused <-chan error) {
	errs := make(chan error, 100)
	twin := newPort(t, testConfig{Config: Config{Identity: identity(2), Secret: testSecret(), Dial: f.dial, OnDuplicate: func(err error) { errs <- err }}})
	t.Cleanup(func() { twin.Close() })
	twin.SetMembers([]Member{member(1), member(2)})
	return errs
}

func TestCopyOfRunningMemberIsRefused(t *testing.T) {
	for name, isTwinFirst := range map[string]bool{"the member runs": false, "the member starts later": true} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				f := newFabric()
				one := startPort(t, f, 1, func(c *testConfig) { c.Receiver = newInbox() })
				one.SetMembers([]Member{member(1), member(2)})
				var refused <-chan error
				if isTwinFirst {
					refused = startTwin(t, f)
					pass(5 * time.Second)
				}
				two := startPort(t, f, 2, func(c *testConfig) {
					c.Receiver, c.OnDuplicate = newInbox(), func(err error) { t.Errorf("the member was refused: %v", err) }
				})
				two.SetMembers([]Member{member(1), member(2)})
				if pass(5 * time.Second); !isTwinFirst {
					refused = startTwin(t, f)
				}
				pass(5 * time.Second)
				if len(refused) == 0 || !errors.Is(<-refused, ErrDuplicate) {
					t.Error("the copy was not refused")
				}
				if !one.IsUp(2) || !two.IsUp(1) {
					t.Errorf("links up: %v, %v", one.IsUp(2), two.IsUp(1))
				}
			})
		})
	}
}

// After a power failure the link to the former process stays up for a moment. The new process is not a copy.
func TestQuickRestartIsNotTakenForCopy(t *testing.T) {
	bubble(t, func(t *testing.T) {
		f := newFabric()
		one, two := startPort(t, f, 1, func(c *testConfig) { c.Receiver = newInbox() }), startPort(t, f, 2, func(c *testConfig) { c.Receiver = newInbox() })
		one.SetMembers([]Member{member(1), member(2)})
		two.SetMembers([]Member{member(1), member(2)})
		pass(time.Second)
		f.freeze()
		two.SetMembers(nil)
		f.mu.Lock()
		f.down = false
		f.mu.Unlock()
		next := startPort(t, f, 2, func(c *testConfig) {
			c.Receiver, c.OnDuplicate = newInbox(), func(err error) { t.Errorf("the new process was refused: %v", err) }
		})
		next.SetMembers([]Member{member(1), member(2)})
		if pass(5 * time.Second); !one.IsUp(2) || !next.IsUp(1) {
			t.Errorf("links up: %v, %v", one.IsUp(2), next.IsUp(1))
		}
	})
}
