package broker

import (
	"crypto/rand"
	"crypto/sha256"
	"sync/atomic"

	"github.com/mqadmin/mqadmin/internal/cluster/cookie"
	"github.com/mqadmin/mqadmin/internal/cluster/meta"
	"github.com/mqadmin/mqadmin/internal/cluster/peer"
	"github.com/mqadmin/mqadmin/internal/config"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

func (b *Broker) newRotator() *cookie.Rotator {
	listOthers := func() []peer.Member { return listOtherMembers(b.meta, b.id.node) }
	return cookie.New(cookie.Config{Port: b.port, ListOthers: listOthers, Read: b.cookies.read, Logger: b.log.With("part", "peer")})
}

func listOtherMembers(store *meta.Store, self message.NodeID) (others []peer.Member) {
	for _, m := range store.Members() {
		if m.ID != self {
			others = append(others, peer.Member{ID: m.ID, Name: m.Name, Address: m.Address})
		}
	}
	return others
}

// cookieSource reads the cookie for the steps of a rotation.
type cookieSource struct {
	live     *config.Live
	sys      *System
	reloader reloader
	last     atomic.Pointer[derivedSecret] // see deriveSecret
}

// read returns the cookie with which this node would start now.
func (c *cookieSource) read() (cookie.Configured, error) {
	next, err := c.reloader.read()
	if err != nil {
		return cookie.Configured{}, err
	}
	return cookie.Configured{
		Secret: c.deriveSecret(next.String(config.CookieKey)), Source: next.CookieSource(), Adopt: func() { c.live.AdoptCookie(next) },
	}, nil
}

// derivedSecret is a cookie with its secret.
type derivedSecret struct {
	cookie string
	secret peer.Secret
}

// deriveSecret remembers its last result, because the derivation is slow on purpose, and each step of a rotation reads the cookie.
func (c *cookieSource) deriveSecret(text string) peer.Secret {
	last := c.last.Load()
	if last == nil || last.cookie != text {
		last = &derivedSecret{text, c.sys.Secret(text)}
		c.last.Store(last)
	}
	return last.secret
}

// newConsoleSecret returns the secret that signs logins to the console. Members with a good cookie have the same one. It follows the
// cookie, so that nobody can sign a login with a previous one.
func newConsoleSecret(port *peer.Port) func() [32]byte {
	random := sha256.Sum256([]byte(rand.Text()))
	return func() [32]byte {
		secret := port.Secret()
		if secret.IsShort() { // it could be guessed from its signatures
			return random
		}
		return secret.Derive("console")
	}
}
