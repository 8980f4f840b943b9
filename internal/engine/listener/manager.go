package listener

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/mqadmin/mqadmin/internal/observe/event"
	"github.com/mqadmin/mqadmin/internal/observe/metrics"
)

// Options are the settings and collaborators of a Manager. Listen and Serve are required; ReadFile
// is for TLS.
type Options struct {
	// Listen opens a socket: net.Listen in the broker.
	Listen func(network, address string) (net.Listener, error)
	// Serve owns the connection until it calls ended, which closes it. For tcp without PROXY
	// protocol conn is the one of Listen's listener. If that is a socket (a syscall.Conn), Serve is
	// called in the accept loop and must return at once. Other connections have ended when it
	// returns.
	Serve func(conn net.Conn, info *Info, ended func())
	// Finish ends the connections that Serve has from a listener that was stopped, and waits for their end. Closing a
	// socket is not enough, because nothing reads from an idle one. Without Finish, only the sockets are closed.
	Finish func(c *Config)
	// Refuse answers the CONNECT of a client beyond MaxConnections within the deadline of its
	// connection, and names it in the log. It reports false if none has come. Without Refuse
	// such connections are closed.
	Refuse func(conn net.Conn, info *Info) bool
	// MaxClients limits the connections of MQTT clients on all listeners together, MaxRequests
	// those of http and https listeners, and MaxRefusals those that are being refused, as the
	// process has a limit of open files. 0 for no limit.
	MaxClients, MaxRequests, MaxRefusals int
	// MaxHandshakes limits the TLS handshakes that are computed at the same time; 0 is one for
	// every two processors. Others wait for HandshakePatience at most; 0 for
	// DefaultHandshakePatience.
	MaxHandshakes     int
	HandshakePatience time.Duration
	// Handler returns the handler of an http or https listener.
	Handler func(c *Config) (http.Handler, error)
	// ReadFile returns the content of certificate files.
	ReadFile func(path string) ([]byte, error)
	// OnPanic receives a panic of Serve for the crash log. Only that connection is closed.
	OnPanic func(value any, stack []byte, info *Info)
	// Events records opened and closed listeners, and connections that fail before MQTT; may be nil.
	Events  *event.Log
	Logger  *slog.Logger
	Metrics *metrics.Registry
}

// Manager holds the listeners of a broker.
type Manager struct {
	o      Options
	shared *shared

	mu     sync.Mutex // guards the fields below and serializes the operations
	closed bool
	all    map[Key]*entry
}

// New returns a Manager without listeners.
func New(o Options) *Manager {
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	if o.OnPanic == nil {
		o.OnPanic = func(any, []byte, *Info) {}
	}
	if o.Finish == nil {
		o.Finish = func(*Config) {}
	}
	return &Manager{o: o, shared: newShared(&o), all: map[Key]*entry{}}
}

// Start opens a new listener and serves it. A *BindError says why it cannot be
// opened.
func (m *Manager) Start(c Config) error { return m.add(c, (*entry).open) }

// AddSuspended adds a listener without opening its socket. Resume or ResumeAll opens it.
func (m *Manager) AddSuspended(c Config) error {
	return m.add(c, func(e *entry) error {
		e.st = Suspended
		return nil
	})
}

func (m *Manager) add(c Config, open func(*entry) error) error {
	if err := c.check(); err != nil {
		return err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.closed {
		return fmt.Errorf("starting %s: %w", c.Key, ErrClosed)
	}
	if m.all[c.Key] != nil {
		return fmt.Errorf("starting %s: %w", c.Key, ErrExists)
	}
	e, err := newEntry(c, &m.o, m.shared)
	if err != nil {
		return err
	}
	if err := open(e); err != nil {
		return err
	}
	m.all[c.Key] = e
	return nil
}

// Suspend closes the listening socket; connections go on.
func (m *Manager) Suspend(k Key) error { return m.Stop(k, false) }

// Stop closes the listening socket and, with kill, the connections: the state
// becomes suspended or stopped. The listener is kept for Resume.
func (m *Manager) Stop(k Key, kill bool) error {
	if kill {
		return m.stop(k, "stopping", func(*entry) {})
	}
	return m.with(k, "stopping", func(e *entry) error {
		e.shut(Suspended)
		return nil
	})
}

// stop stops a listener, ends its connections, and then calls then under m.mu. Clients can take seconds to finish, during
// which other operations go on.
func (m *Manager) stop(k Key, doing string, then func(*entry)) error {
	var stopped *entry
	err := m.with(k, doing, func(e *entry) error {
		e.shut(Stopped)
		e.stops++
		stopped = e
		return nil
	})
	if err != nil {
		return err
	}
	m.o.Finish(&stopped.cfg)
	stopped.closeSockets()
	m.o.Finish(&stopped.cfg) // a handshake may have ended just before its socket was closed
	m.mu.Lock()
	defer m.mu.Unlock()
	stopped.stops--
	if m.all[k] == stopped {
		then(stopped)
	}
	return nil
}

// Resume opens a suspended or stopped listener again.
func (m *Manager) Resume(k Key) error {
	return m.with(k, "resuming", func(e *entry) error {
		if e.stops > 0 {
			return fmt.Errorf("resuming %s: %w", k, ErrStopping)
		}
		return e.open()
	})
}

// Delete stops a listener, closes its connections and forgets it.
func (m *Manager) Delete(k Key) error {
	return m.stop(k, "deleting", func(e *entry) {
		m.o.Metrics.Remove(tlsError, e.label())
		delete(m.all, k)
	})
}

// with runs an operation on one listener.
func (m *Manager) with(k Key, doing string, fn func(*entry) error) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	e := m.all[k]
	switch {
	case m.closed:
		return fmt.Errorf("%s %s: %w", doing, k, ErrClosed)
	case e == nil:
		return fmt.Errorf("%s %s: %w", doing, k, ErrUnknown)
	}
	return fn(e)
}

// SuspendAll closes all listening sockets for MQTT, as cluster leave does
// first; metrics and health are served on.
func (m *Manager) SuspendAll() {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, e := range m.all {
		if e.cfg.Type.MQTT() {
			e.shut(Suspended)
		}
	}
}

// ResumeAll opens the listeners that SuspendAll or Suspend closed. Stopped ones stay closed.
func (m *Manager) ResumeAll() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.closed {
		return ErrClosed
	}
	var errs []error
	for _, e := range m.all {
		if e.state() == Suspended {
			errs = append(errs, e.open())
		}
	}
	return errors.Join(errs...)
}

// Reload reads the certificate files of all listeners again. Those that cannot
// be used leave the former ones in force, which is logged once for as long as
// the reason is the same, and shown by the gauge listener_tls_error.
// It closes https connections with revoked certificates; for MQTT, see Info.CheckCertificate.
func (m *Manager) Reload() error {
	var errs []error
	for _, e := range m.entries() {
		if e.secrets != nil {
			errs = append(errs, e.secrets.reload(e.log))
		}
		if e.cfg.Type == HTTPS {
			e.closeRevoked()
		}
	}
	return errors.Join(errs...)
}

// Files returns the certificate files of all listeners, for a watcher.
func (m *Manager) Files() []string {
	var out []string
	for _, e := range m.entries() {
		if e.secrets != nil {
			out = append(out, e.secrets.files()...)
		}
	}
	slices.Sort(out)
	return slices.Compact(out)
}

// Find returns the listener of an address and port, as listener stop names it.
func (m *Manager) Find(address string, port int) (Key, bool) {
	for _, s := range m.List() {
		if s.Address == address && s.Port == port {
			return s.Config.Key, true
		}
	}
	return Key{}, false
}

// List returns all listeners, ordered by type and name.
func (m *Manager) List() []Status {
	entries := m.entries()
	out := make([]Status, len(entries))
	for i, e := range entries {
		out[i] = e.status()
	}
	return out
}

// entries returns all listeners, ordered by type and name.
func (m *Manager) entries() []*entry {
	m.mu.Lock()
	out := make([]*entry, 0, len(m.all))
	for _, e := range m.all {
		out = append(out, e)
	}
	m.mu.Unlock()
	slices.SortFunc(out, func(a, b *entry) int {
		return cmp.Or(cmp.Compare(a.cfg.Type, b.cfg.Type), cmp.Compare(a.cfg.Name, b.cfg.Name))
	})
	return out
}

// Close stops all listeners for good, closes the sockets of their connections and waits for
// Serve to return from each, but not longer than ctx.
func (m *Manager) Close(ctx context.Context) error {
	m.mu.Lock()
	m.closed = true
	m.mu.Unlock()
	entries := m.entries()
	for _, e := range entries {
		e.shut(Stopped)
		e.closeSockets()
	}
	done := make(chan struct{})
	go func() { // ends with the last connection, whether ctx has ended or not
		defer close(done)
		for _, e := range entries {
			e.wg.Wait()
		}
	}()
	select {
	case <-done:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("cannot finish closing the listeners, because some connections are still open: %w", ctx.Err())
	}
}

// hostPort splits the address of a listener.
func hostPort(network, address string) (string, int) {
	if network == "unix" {
		return address, 0
	}
	host, port, err := net.SplitHostPort(address)
	if err != nil {
		return address, 0
	}
	n, err := strconv.Atoi(port)
	if err != nil {
		return address, 0
	}
	return host, n
}
