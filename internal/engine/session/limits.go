package session

import (
	"fmt"
	"hash/maphash"
	"net/netip"
	"sync"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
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
