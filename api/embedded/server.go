// Package embedded runs a node of the broker inside a Go program.
//
// A [Server] has the methods of the Server of github.com/mochi-mqtt/server/v2, and takes the hooks and listeners of that
// module. The sessions, the queues and the cluster are those of this broker. [Main] builds the whole program broker with
// further hooks. The guide docs/guides/embedding.md lists the differences from mochi.
//
// Except for Main, the package installs no signal handler, does not change the settings of the garbage collector, and
// leaves no goroutine behind after [Server.Close].
package embedded

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"

	mqtt "github.com/mochi-mqtt/server/v2"
	"github.com/mochi-mqtt/server/v2/listeners"
	"github.com/mochi-mqtt/server/v2/packets"
	"github.com/mochi-mqtt/server/v2/system"
)

// ErrClosed is returned by the methods of a Server whose node has stopped.
var ErrClosed = errors.New("the server is closed")

// Server is one node of the broker. Its methods may be called from any goroutine.
//
// The node starts at the first call of Serve, Publish, InjectPacket, Subscribe, Unsubscribe, EstablishConnection or Admin.
// Options and Log must not change afterwards.
type Server struct {
	// Options are the options of New, with their defaults.
	Options *mqtt.Options
	// Log receives the log of the node.
	Log *slog.Logger
	// Listeners has the listeners of AddListener.
	Listeners *listeners.Listeners
	// Clients has the clients that are connected to this node.
	Clients *mqtt.Clients
	// Info has figures of this node. Read them with atomic.LoadInt64 or Info.Clone. ClientsConnected and ClientsMaximum are
	// current, and the others are updated once in each Options.SysTopicResendInterval.
	Info *system.Info

	hooks         hookSet
	plugin        *plugin
	node          *node
	external      externalListeners
	subscriptions subscriptionSet
	common        commonSession
	inline        *mqtt.Client
	injected      atomic.Int64 // calls of InjectPacket
	tasks         taskCounter

	// launch starts the node, and differs between New and Main. The other functions run once.
	launch                           func() error
	addOptionHooks, startOnce, serve func() error
	isAddingHooks                    atomic.Bool // addOptionHooks runs
}

// New returns a Server that has not started. The options may be nil. Each setting is a line of broker.conf, such as
// "data_dir = /var/lib/app". Without data_dir, the node stores its data in a temporary directory, which Close removes.
// Serve reports mistakes in the options and the settings.
func New(options *mqtt.Options, settings ...string) *Server {
	s := newServer(cmp.Or(options, new(mqtt.Options)))
	s.launch = func() error { return s.launchGuest(settings) }
	return s
}

func newServer(o *mqtt.Options) *Server {
	o.Capabilities = cmp.Or(o.Capabilities, mqtt.NewDefaultServerCapabilities())
	o.Logger = cmp.Or(o.Logger, slog.Default())
	s := &Server{Options: o, Log: o.Logger, Listeners: listeners.New(), Clients: mqtt.NewClients(), Info: newInfo(), node: newNode()}
	s.hooks.Log = slog.New(slog.DiscardHandler) // mochi would log whole packets, with their payloads
	s.plugin = newPlugin(s)
	s.inline = s.NewClient(nil, mqtt.LocalListener, mqtt.InlineClientId, true)
	if o.InlineClient {
		s.Clients.Add(s.inline)
	}
	s.startOnce, s.serve = sync.OnceValue(s.startNode), sync.OnceValue(s.serveClients)
	s.addOptionHooks = sync.OnceValue(func() error {
		if s.node.wanted.Err() != nil { // nothing would stop the hooks
			return ErrClosed
		}
		s.isAddingHooks.Store(true)
		defer s.isAddingHooks.Store(false)
		return s.AddHooksFromConfig(s.Options.Hooks)
	})
	return s
}

// AddHook initializes a hook with config, and adds it. It fails if the hook provides a method that this broker does not
// call. After any error Serve fails too, so that a program never serves without one of its hooks by accident.
func (s *Server) AddHook(hook mqtt.Hook, config any) error {
	hook.SetOpts(s.Log.With("hook", hook.ID()), &mqtt.HookOptions{Capabilities: s.Options.Capabilities})
	if err := s.hooks.add(hook, config, s.Log); err != nil {
		return err
	}
	if r := s.node.findRun(); r != nil {
		r.broker.RefreshExtension()
	}
	return nil
}

// AddHooksFromConfig calls AddHook for each element.
func (s *Server) AddHooksFromConfig(hooks []mqtt.HookLoadConfig) error {
	for _, h := range hooks {
		if err := s.AddHook(h.Hook, h.Config); err != nil {
			return err
		}
	}
	return nil
}

// Serve starts the node and its listeners, and returns when they accept clients. A node with cluster.seeds first has to
// find its cluster. Close may interrupt Serve, which is not an error.
func (s *Server) Serve() error {
	if err := s.serve(); err != ErrClosed { //nolint:errorlint // a wrapped ErrClosed has the error that has stopped the node
		return err
	}
	return nil
}

func (s *Server) serveClients() error {
	s.tasks.running.Add(1) // so that OnStarted precedes OnStopped
	defer s.tasks.running.Add(-1)
	if s.node.wanted.Err() != nil {
		return ErrClosed
	}
	if err := cmp.Or(s.addOptionHooks(), s.hooks.findRefusal()); err != nil {
		return err
	}
	if err := s.AddListenersFromConfig(s.Options.Listeners); err != nil {
		return err
	}
	if err := checkPorts(s.external.list()); err != nil {
		return err
	}
	s.plugin.isOpen.Store(true)
	if _, err := s.awaitRun(context.Background()); err != nil {
		return err
	}
	s.serveListeners()
	s.updateInfo()
	s.tasks.spawn(s.keepInfoCurrent)
	return s.guard("OnStarted", s.hooks.OnStarted)
}

// NewClient returns a client without a session. With inline set, InjectPacket accepts it.
func (s *Server) NewClient(c net.Conn, listener, id string, inline bool) *mqtt.Client {
	return s.plugin.factory.NewClient(c, listener, id, inline)
}

// DisconnectClient begins to end the connection of a client of this node, and tells an MQTT 5 client the code. As in mochi,
// it returns the code if that is 0x80 or above.
func (s *Server) DisconnectClient(cl *mqtt.Client, code packets.Code) error {
	found, ok := s.plugin.connections.Load(cl)
	if !ok || cl.Closed() {
		return fmt.Errorf("client %s: %w", cl.ID, mqtt.ErrConnectionClosed)
	}
	found.(*connection).disconnect(code)
	if code.Code >= packets.ErrUnspecifiedError.Code {
		return code
	}
	return nil
}

// ClusterAddress returns the host and port by which other nodes reach this one. It is empty while the node does not run.
func (s *Server) ClusterAddress() string {
	if r := s.node.findRun(); r != nil {
		return r.broker.ClusterAddress()
	}
	return ""
}

// Done returns a channel that is closed when the node has stopped for good: after Close, after an operator has stopped or
// removed it, or after an error. Close then returns that error.
func (s *Server) Done() <-chan struct{} { return s.node.done }

// Close stops the node as "broker stop" does, and then the listeners and the hooks. It may be called several times. A hook
// or a handler must call it on another goroutine, because Close waits for them.
func (s *Server) Close() error {
	if neverRan := s.node.requestStop(); neverRan {
		s.release(nil)
	}
	<-s.node.done
	return s.node.result
}
