package broker

import (
	"context"
	"net/netip"

	"github.com/mqadmin/mqadmin/internal/base/latch"
	"github.com/mqadmin/mqadmin/internal/cluster/ban"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/engine/session"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// banned has the bans of the cluster for the sessions. It follows them as a meta.Observer.
type banned struct {
	ban.List
	// added has an element while clients may be connected that are banned now.
	added chan struct{}
}

func newBanned() *banned { return &banned{added: make(chan struct{}, 1)} }

// Apply implements meta.Observer.
func (d *banned) Apply(_ uint64, events []state.Event) {
	for _, e := range events {
		e, ok := e.(state.BanChanged)
		switch {
		case !ok:
		case e.New == nil:
			d.Delete(e.Old.Target)
		default:
			d.Set(e.New)
			latch.Signal(d.added)
		}
	}
}

// Reset implements meta.Observer.
func (d *banned) Reset(_ uint64, v *state.View) {
	d.Replace(v.Bans())
	latch.Signal(d.added)
}

// Quorum implements meta.Observer.
func (d *banned) Quorum(bool) {}

// run disconnects clients that are banned.
func (d *banned) run(ctx context.Context, sessions *session.Manager) {
	for {
		select {
		case <-d.added:
			sessions.CloseBanned()
		case <-ctx.Done():
			return
		}
	}
}

// findReason returns why a client is banned, for the log, or "" if it is not.
func (d *banned) findReason(id message.SessionID, user string, address netip.Addr) string {
	b := d.Find(id, user, address)
	if b == nil {
		return ""
	}
	if b.Reason == "" {
		return "banned: " + b.Target.String()
	}
	return "banned: " + b.Target.String() + ": " + b.Reason
}
