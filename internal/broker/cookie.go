package broker

import (
	"crypto/rand"
	"crypto/sha256"

	"github.com/mqadmin/mqadmin/internal/cluster/cookie"
	"github.com/mqadmin/mqadmin/internal/cluster/peer"
	"github.com/mqadmin/mqadmin/internal/config"
)

func (b *Broker) newRotator() *cookie.Rotator {
	return cookie.New(cookie.Config{Port: b.port, ListOthers: b.listOtherMembers, Read: b.readCookie, Logger: b.log.With("part", "peer")})
}

func (b *Broker) listOtherMembers() (others []peer.Member) {
	for _, m := range b.meta.Members() {
		if m.ID != b.id.node {
			others = append(others, peer.Member{ID: m.ID, Name: m.Name, Address: m.Address})
		}
	}
	return others
}

// readCookie returns the cookie with which this node would start now.
func (b *Broker) readCookie() (cookie.Configured, error) {
	next, err := configFile{b}.read()
	if err != nil {
		return cookie.Configured{}, err
	}
	return cookie.Configured{
		Secret: b.deriveSecret(next.String(config.CookieKey)), Source: next.CookieSource(), Adopt: func() { b.live.AdoptCookie(next) },
	}, nil
}

// derivedSecret is a cookie with its secret.
type derivedSecret struct {
	cookie string
	secret peer.Secret
}

// deriveSecret remembers its last result, because the derivation is slow on purpose, and each step of a rotation reads the cookie.
func (b *Broker) deriveSecret(text string) peer.Secret {
	last := b.lastSecret.Load()
	if last == nil || last.cookie != text {
		last = &derivedSecret{text, b.sys.Secret(text)}
		b.lastSecret.Store(last)
	}
	return last.secret
}

// newConsoleSecret returns Broker.consoleSecret. It follows the cookie, so that nobody can sign a login with a previous one.
func (b *Broker) newConsoleSecret() func() [32]byte {
	random := sha256.Sum256([]byte(rand.Text()))
	return func() [32]byte {
		secret := b.port.Secret()
		if secret.IsShort() { // it could be guessed from its signatures
			return random
		}
		return secret.Derive("console")
	}
}
