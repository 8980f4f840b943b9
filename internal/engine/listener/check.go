package listener

import (
	"cmp"
	"reflect"
)

// Check returns the error that Start would return for a new listener, without serving it. It binds a TCP address for a moment,
// to find out whether the address is free.
func (m *Manager) Check(c Config) error {
	if err := c.check(); err != nil {
		return err
	}
	if c.TLS != nil {
		if _, err := newSecrets(c.Key.String(), *c.TLS, m.o.ReadFile); err != nil {
			return err
		}
	}
	if c.Network == "unix" { // binding would replace a file
		return nil
	}
	ln, err := m.o.Listen(c.Network, c.Address)
	if err != nil {
		return &BindError{Key: c.Key, Network: c.Network, Address: c.Address, Err: err}
	}
	return ln.Close()
}

// HasSameOptions reports whether two configurations differ at most in the name of the listener.
func (c Config) HasSameOptions(other Config) bool {
	other.Name = c.Name
	c.HandshakeTimeout, other.HandshakeTimeout = cmp.Or(c.HandshakeTimeout, DefaultHandshakeTimeout), cmp.Or(other.HandshakeTimeout, DefaultHandshakeTimeout)
	return reflect.DeepEqual(c, other)
}
