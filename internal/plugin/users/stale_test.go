package users

import (
	"testing"
	"testing/synctest"

	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

// The other node of two has changed the password while this one was down.
func TestLoginWaitsForTheChangesOfTheSurvivor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, true)
		n.setUser(t, "ann", "old")
		n.set(func() { n.acceptsStale, n.isCatchingUp = true, true })
		n.expectLogin(t, "ann", "old", packet.ServerUnavailable)
		go func() {
			n.setUser(t, "ann", "new")
			n.set(func() { n.isCatchingUp = false })
		}()
		n.expectLogin(t, "ann", "new", packet.Success)
	})
}
