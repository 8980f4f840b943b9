package peer

import (
	"crypto/hmac"
	"crypto/sha256"
	"io"
	"slices"
	"sync"

	"golang.org/x/crypto/argon2"
)

// Secret is a key derived from distributed_cookie, which makes the cookie costly to guess. Its
// String and GoString hide the key.
type Secret struct {
	key   func() [32]byte
	short bool
}

// shortCookie is the length in bytes below which New logs a warning.
const shortCookie = 16

// NewSecret derives the key with Argon2id (19 MiB, two passes: some 40 ms). The salt is fixed,
// because all nodes must derive the same key without an exchange. The derivation runs in the
// background, so that the node can open its stores meanwhile; the first handshake waits for it.
func NewSecret(cookie string) Secret {
	key := sync.OnceValue(func() [32]byte {
		return [32]byte(argon2.IDKey([]byte(cookie), []byte("mqadmin cluster port v1"), 2, 19<<10, 1, 32))
	})
	go key()
	return Secret{key: key, short: len(cookie) < shortCookie}
}

// IsShort reports whether the cookie has fewer than 16 bytes and might be guessed by anybody with
// access to the port.
func (s Secret) IsShort() bool { return s.short }

// Equal reports whether both secrets come from the same cookie.
func (s Secret) Equal(o Secret) bool {
	a, b := s.key(), o.key()
	return hmac.Equal(a[:], b[:])
}

// Derive returns a key for another purpose. This secret cannot be computed from it.
func (s Secret) Derive(purpose string) [32]byte {
	key := s.key()
	mac := hmac.New(sha256.New, key[:])
	mac.Write([]byte(purpose))
	return [32]byte(mac.Sum(nil))
}

// String hides the key from logs and errors.
func (s Secret) String() string { return "[secret]" }

// GoString hides the key from %#v.
func (s Secret) GoString() string { return "[secret]" }

// A cookie is changed in three steps, and all members finish each step before any begins the next: AcceptSecret, UseSecret and
// RetireSecrets. So every dialer always proves a secret that its acceptor knows.

// keyring has the secrets of a port. It is replaced as a whole.
type keyring struct {
	// used is the secret with which this node dials.
	used Secret
	// others are accepted from dialers too, while the cookie is being changed.
	others []Secret
}

func (k keyring) listAccepted() []Secret { return append([]Secret{k.used}, k.others...) }

func (k keyring) accepts(s Secret) bool { return slices.ContainsFunc(k.listAccepted(), s.Equal) }

func (p *Port) readKeyring() keyring {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.keys
}

// Secret returns the secret with which this node dials.
func (p *Port) Secret() Secret { return p.readKeyring().used }

// AcceptsOnly reports whether s is the only secret that the port accepts.
func (p *Port) AcceptsOnly(s Secret) bool {
	k := p.readKeyring()
	return len(k.others) == 0 && k.used.Equal(s)
}

// AcceptSecret lets dialers prove s instead of the secret in use.
func (p *Port) AcceptSecret(s Secret) {
	s.key() // the derivation is too slow for the lock
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.keys.accepts(s) {
		p.keys.others = append(slices.Clone(p.keys.others), s)
	}
}

// UseSecret makes the port dial with s. It still accepts the earlier secrets.
func (p *Port) UseSecret(s Secret) {
	s.key()
	p.mu.Lock()
	defer p.mu.Unlock()
	p.keys = keyring{used: s, others: slices.DeleteFunc(p.keys.listAccepted(), s.Equal)}
}

// SessionID identifies a TLS session. Both ends of a connection compute the same one, unless there is a relay between them.
type SessionID [sha256.Size]byte

// ListSessions returns the ids of all open connections.
func (p *Port) ListSessions() (ids []SessionID) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for c := range p.conns {
		ids = append(ids, c.session)
	}
	return ids
}

// RetireSecrets makes the port accept only the secret in use, and closes the connections that have proven another one. It spares
// the sessions in confirmed, which nodes with the secret in use have reported as their own, so that no link between members is cut.
func (p *Port) RetireSecrets(confirmed []SessionID) {
	p.mu.Lock()
	p.keys.others = nil
	p.mu.Unlock()
	p.closeConns(func(c *conn) bool { return !p.keys.accepts(c.secret) && !slices.Contains(confirmed, c.session) })
}

// readDialer reads the record of a dialer, and returns it with its proof, and with the handshake for the secret that it proves.
func (k keyring) readDialer(r io.Reader, exporter []byte) (handshake, hello, []byte, error) {
	rec, err := readRecord(r)
	if err != nil {
		return handshake{}, hello{}, nil, err
	}
	for _, secret := range k.listAccepted() {
		if s := (handshake{secret, exporter}); s.isProven(rec, labelDialer, nil) {
			h, err := decodeHello(rec.preamble, rec.body)
			return s, h, rec.proof, err
		}
	}
	return handshake{}, hello{}, nil, ErrCookie
}
