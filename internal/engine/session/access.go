package session

import (
	"context"
	"errors"
	"fmt"
	"hash/maphash"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/base/human"
	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

// checkClientIDSize denies a client id that exceeds max_client_id_size.
func (s *Settings) checkClientIDSize(id string) hook.Result {
	if s.MaxClientIDSize > 0 && len(id) > s.MaxClientIDSize {
		return deny(packet.ClientIdentifierNotValid, "the client id is %d bytes long, which exceeds max_client_id_size (%d)", len(id), s.MaxClientIDSize)
	}
	return hook.Allow()
}

// checkReservedID denies the client id of a built-in client.
func checkReservedID(id message.SessionID) hook.Result {
	if err := id.CheckReserved(); err != nil {
		return deny(packet.ClientIdentifierNotValid, "%v", err)
	}
	return hook.Allow()
}

// explainUnavailable returns why this node serves no client at present, or "".
func (m *Manager) explainUnavailable() string {
	if m.cfg.ExplainUnavailable == nil {
		return ""
	}
	return m.cfg.ExplainUnavailable()
}

// checkAvailable denies every client while this node serves none.
func (m *Manager) checkAvailable() hook.Result {
	if cause := m.explainUnavailable(); cause != "" {
		return hook.Deny(packet.ServerUnavailable, "").Because(cause)
	}
	return hook.Allow()
}

// requireAvailable is checkAvailable for the calls that act for a client without a login.
func (m *Manager) requireAvailable() error {
	if cause := m.explainUnavailable(); cause != "" {
		return fmt.Errorf("%w: %s", ErrNotReady, cause)
	}
	return nil
}

// checkBan denies a banned client.
func (m *Manager) checkBan(id message.SessionID, user string, address netip.Addr) hook.Result {
	if m.cfg.Banned != nil {
		if cause := m.cfg.Banned(id, user, address); cause != "" {
			return hook.Deny(packet.Banned, "").Because(cause)
		}
	}
	return hook.Allow()
}

// checkBan denies a client that is banned, or whose certificate was revoked after its handshake.
func (c *conn) checkBan() hook.Result {
	if c.listener.IsTrusted {
		return hook.Allow()
	}
	if err := c.checkCertificate(); err != nil {
		return hook.Deny(packet.NotAuthorized, "").Because(err.Error())
	}
	return c.m.checkBan(c.client.ID, c.client.Username, c.listener.Peer.Addr())
}

// CloseBanned ends the connections of banned clients, after a new ban. Their DISCONNECT has reason
// AdministrativeAction, as Banned is defined for CONNACK only.
func (m *Manager) CloseBanned() {
	var list []*conn
	m.mu.Lock()
	for _, s := range m.slots {
		list = append(list, s.conns...)
	}
	m.mu.Unlock()
	for _, c := range list {
		if res := c.checkBan(); !res.Allowed() {
			c.terminate(closeReason{code: packet.AdministrativeAction, notify: true, cause: res.Cause, isRevoked: true})
		}
	}
}

// maxCountedClients limits the clients whose CONNECTs are counted.
const maxCountedClients = 1 << 16

// connectCounter counts the CONNECTs of each client in the current minute. With too many clients it does not count
// further ones: a client that connects again and again is among the first of the next minute.
type connectCounter struct {
	seed maphash.Seed

	mu     sync.Mutex // guards the fields below
	minute int64
	counts map[uint64]int // by the hash of the session id
}

// add counts a CONNECT and returns the number of this minute.
func (k *connectCounter) add(id message.SessionID) int {
	key := maphash.Comparable(k.seed, id)
	now := time.Now().Unix() / 60
	k.mu.Lock()
	defer k.mu.Unlock()
	if now != k.minute {
		k.minute = now
		clear(k.counts)
	}
	n := k.counts[key] + 1
	if n > 1 || len(k.counts) < maxCountedClients {
		k.counts[key] = n
	}
	return n
}

// pauseFrequentClient delays a client that exceeds max_connect_rate: two devices with one id that take over the session from each other,
// or a refused client that retries at once.
func (c *conn) pauseFrequentClient() (staysOpen bool) {
	limit := c.settings.MaxConnectRate
	if limit <= 0 || c.m.connects.add(c.client.ID) <= limit {
		return true
	}
	c.m.count.slowed.Inc()
	c.m.clientLog.write(c.newIncident(clientSlowed, "the client connected more than max_connect_rate times in one minute"))
	return cadence.Pause(c.ctx, c.settings.ConnectPause)
}

// clientConns returns the connections that have joined a session, except for those within the process.
func (m *Manager) clientConns() []*conn {
	var list []*conn
	m.mu.Lock()
	for _, s := range m.slots {
		list = append(list, s.conns...)
	}
	m.mu.Unlock()
	return slices.DeleteFunc(list, func(c *conn) bool { return c.listener.IsTrusted })
}

// CloseUsers ends the connections of the clients that have one of these user names. cause is for the log.
func (m *Manager) CloseUsers(names map[string]bool, cause string) {
	for _, c := range m.clientConns() {
		if names[c.client.Username] {
			c.terminate(closeReason{code: packet.AdministrativeAction, notify: true, cause: cause, isRevoked: true})
		}
	}
}

// CloseRevoked ends the connections whose certificates are revoked. A client that has not joined its session yet is refused by checkBan.
func (m *Manager) CloseRevoked() {
	for _, c := range m.clientConns() {
		if err := c.checkCertificate(); err != nil {
			c.terminate(closeReason{code: packet.AdministrativeAction, notify: true, cause: err.Error(), isRevoked: true})
		}
	}
}

func (c *conn) checkCertificate() error {
	if check := c.listener.CheckCertificate; check != nil {
		return check()
	}
	return nil
}

// ReauthorizeConnected authorizes those subscriptions of connected clients again that are suspended, or that isRevoked
// reports. isRevoked may be nil.
func (m *Manager) ReauthorizeConnected(ctx context.Context, isRevoked func(c *hook.Client, filter string) bool) {
	for _, c := range m.clientConns() {
		suspended := c.listSuspended()
		filters := slices.Collect(maps.Keys(suspended))
		if isRevoked != nil {
			for _, s := range m.cfg.Router.Subscriptions(c.client.ID) {
				if suspended[s.Filter].IsZero() && isRevoked(&c.client, s.Filter) {
					filters = append(filters, s.Filter)
				}
			}
		}
		if len(filters) > 0 {
			_ = c.recheckSubscriptions(ctx, filters) // an undecided subscription is suspended, and its timer asks again
		}
	}
}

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
