package peer

import (
	"crypto/hmac"
	"crypto/sha256"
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
