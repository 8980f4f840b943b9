package command

import (
	"path/filepath"

	"github.com/mqadmin/mqadmin/api/client"
	"github.com/mqadmin/mqadmin/internal/cli/signin"
)

// OpenLogins returns the logins of "mqadmin login", which are stored beside the contexts.
func (f *Factory) OpenLogins() (signin.Store, error) {
	path, err := client.ContextsPath(f.Getenv)
	return signin.Store(filepath.Join(filepath.Dir(path), "logins")), err
}

// ResolveAddress returns the settings for a connection to an admin listener, without credentials, and its addresses.
func (f *Factory) ResolveAddress() (client.Config, []string, error) {
	if err := f.resolve(); err != nil {
		return client.Config{}, nil, err
	}
	c := client.Config{Address: f.address(), CACert: f.CACert, ServerName: f.ServerName}
	if c.Address == "" {
		return c, nil, Usage("a login is for the admin listener of a broker; give --address, or use a context that has one")
	}
	addresses, err := c.Addresses()
	if err != nil {
		return c, nil, Usage("%v", err)
	}
	return c, addresses, nil
}

// findLogin returns the login for the addresses of c, or nil.
func (f *Factory) findLogin(c client.Config) (*signin.Login, error) {
	store, noHome := f.OpenLogins()
	addresses, invalid := c.Addresses()
	if noHome != nil || invalid != nil {
		return nil, nil //nolint:nilerr,nilnil // such a call has no login, and Dial reports the address
	}
	return store.Find(addresses)
}
