package session

import (
	"errors"

	"github.com/mqadmin/mqadmin/internal/base/human"
	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

// With reserve_sessions, a client is refused if its session belongs to another user. The registration decides between concurrent
// clients. The checks below come earlier, so that a refused client takes no step that affects the owner.

// ErrReserved is returned for a client whose session belongs to another user.
var ErrReserved = errors.New("the session belongs to another user")

func (c *conn) isBoundByReservations() bool {
	return c.settings.ReserveSessions && !c.listener.IsTrusted
}

func (c *conn) login() message.Login { return message.Login{User: c.user(), Proof: c.proof} }

// claimSession is checkReservation with a second attempt for a client whose password nobody has checked because of allow_anonymous.
func (c *conn) claimSession(r *hook.Register) hook.Result {
	res := c.checkReservation()
	if res.Allowed() || c.proof != message.Unchecked || !c.client.HasUsername {
		return res
	}
	attempt := *r // the client was admitted without the plugins, so their modifiers do not apply
	if !c.listener.Chain.Authenticate(c.ctx, &attempt).Allowed() || attempt.Client.Username != c.client.Username {
		return res
	}
	c.proof = attempt.Proof
	return c.checkReservation()
}

// checkReservation asks the cluster, unless the session is connected to this node.
func (c *conn) checkReservation() hook.Result {
	if !c.isBoundByReservations() {
		return hook.Allow()
	}
	if owner := c.m.newestConn(c.client.ID); owner != nil && (!owner.closed.Load() || owner.login() == c.login()) {
		return c.checkLocalReservation()
	}
	switch err := c.m.cfg.CheckReservation(c.ctx, c.client.ID, c.login()); {
	case errors.Is(err, ErrReserved):
		return refuseOtherUser(c.client.ID)
	case err != nil:
		return deny(packet.ServerUnavailable, "the user of the session could not be determined: %v", err)
	}
	return hook.Allow()
}

// checkLocalReservation refuses c if another user has an open connection to the session on this node.
func (c *conn) checkLocalReservation() hook.Result {
	if c.isBoundByReservations() {
		for _, owner := range c.m.connsOf(c.client.ID) {
			if !owner.closed.Load() && owner.login().ReservesAgainst(c.login()) {
				return refuseOtherUser(c.client.ID)
			}
		}
	}
	return hook.Allow()
}

// refuseOtherUser also tells the client, because the person who looks after a device rarely reads the broker's log.
func refuseOtherUser(id message.SessionID) hook.Result {
	command := "mqadmin session hand-over client-id=" + human.ShellQuote(id.ClientID)
	if id.Mountpoint != "" {
		command += " --mountpoint=" + human.ShellQuote(id.Mountpoint)
	}
	text := ErrReserved.Error() + "; use another client id, or have an operator run: " + command + " user=NAME"
	return hook.Deny(packet.ClientIdentifierNotValid, text).Because(text)
}
