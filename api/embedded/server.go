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
	"runtime"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	mqtt "github.com/mochi-mqtt/server/v2"
	"github.com/mochi-mqtt/server/v2/listeners"
	"github.com/mochi-mqtt/server/v2/packets"
	"github.com/mochi-mqtt/server/v2/system"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/base/version"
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

// checkCapabilities returns an error that names each option which this broker cannot honor.
func checkCapabilities(c *mqtt.Capabilities) error {
	var names []string
	for _, o := range []struct {
		name      string
		isRefused bool
	}{
		{"MaximumQos", c.MaximumQos != 2},
		{"RetainAvailable", c.RetainAvailable == 0},
		{"WildcardSubAvailable", c.WildcardSubAvailable == 0},
		{"SharedSubAvailable", c.SharedSubAvailable == 0},
		{"SubIDAvailable", c.SubIDAvailable == 0},
		{"MaximumSessionExpiryInterval", c.MaximumSessionExpiryInterval == 0},
		{"ReceiveMaximum", c.ReceiveMaximum == 0},
	} {
		if o.isRefused {
			names = append(names, "Capabilities."+o.name)
		}
	}
	if names == nil {
		return nil
	}
	return fmt.Errorf("this broker does not support the value of %s; keep the value from mqtt.NewDefaultServerCapabilities", strings.Join(names, ", "))
}

// mappedOption is an option of mochi as a setting of this broker.
type mappedOption struct{ option, setting, value string }

// mapOptions returns the settings for the options that differ from mochi's defaults. Those defaults would drop acknowledged
// messages, so they do not replace the defaults of this broker.
func mapOptions(o *mqtt.Options) (list []mappedOption) {
	c, usual := o.Capabilities, mqtt.NewDefaultServerCapabilities()
	add := func(option, setting string, value, usual int64, unit string) {
		if value != usual {
			list = append(list, mappedOption{option, setting, strconv.FormatInt(value, 10) + unit})
		}
	}
	add("Capabilities.MaximumPacketSize", "max_message_size", int64(c.MaximumPacketSize), int64(usual.MaximumPacketSize), "")
	add("Capabilities.ReceiveMaximum", "receive_max_broker", int64(c.ReceiveMaximum), int64(usual.ReceiveMaximum), "")
	add("Capabilities.TopicAliasMaximum", "topic_alias_max_client", int64(c.TopicAliasMaximum), int64(usual.TopicAliasMaximum), "")
	add("Capabilities.MaximumSessionExpiryInterval", "max_session_expiry", int64(c.MaximumSessionExpiryInterval), int64(usual.MaximumSessionExpiryInterval), "s")
	add("Capabilities.MaximumClientWritesPending", "max_online_messages", int64(c.MaximumClientWritesPending), int64(usual.MaximumClientWritesPending), "")
	if c.MaximumInflight != 0 { // 0 selects mochi's default
		add("Capabilities.MaximumInflight", "receive_max_client", int64(c.MaximumInflight), int64(usual.MaximumInflight), "")
	}
	add("SysTopicResendInterval", "systree_interval", o.SysTopicResendInterval, 0, "s")
	return list
}

// readMaxExpiry returns the longest life of a message in seconds, or 0 without a limit. mochi's default of a day is no limit here.
func readMaxExpiry(c *mqtt.Capabilities) uint32 {
	seconds := c.MaximumMessageExpiryInterval
	if seconds <= 0 || seconds >= 1<<32 || seconds == mqtt.NewDefaultServerCapabilities().MaximumMessageExpiryInterval {
		return 0
	}
	return uint32(seconds)
}

// The following functions fill Server.Info from the metrics of the node.

func newInfo() *system.Info {
	return &system.Info{Version: version.String(), Started: time.Now().Unix()}
}

func (s *Server) isFull() bool {
	return atomic.LoadInt64(&s.Info.ClientsConnected) >= s.Options.Capabilities.MaximumClients
}

// admitClient counts a client, unless the node has reached Capabilities.MaximumClients.
func (s *Server) admitClient() bool {
	count := atomic.AddInt64(&s.Info.ClientsConnected, 1)
	if count > s.Options.Capabilities.MaximumClients {
		s.releaseClient()
		return false
	}
	for {
		peak := atomic.LoadInt64(&s.Info.ClientsMaximum)
		if count <= peak || atomic.CompareAndSwapInt64(&s.Info.ClientsMaximum, peak, count) {
			return true
		}
	}
}

func (s *Server) releaseClient() { atomic.AddInt64(&s.Info.ClientsConnected, -1) }

func (s *Server) keepInfoCurrent() {
	interval := time.Duration(max(s.Options.SysTopicResendInterval, 1)) * time.Second
	for cadence.Pause(s.node.wanted, interval) {
		s.updateInfo()
	}
}

// updateInfo also calls OnSysInfoTick. It does nothing between two runs.
func (s *Server) updateInfo() {
	r := s.node.findRun()
	if r == nil {
		return
	}
	stats, info, now := r.broker.Inline().ReadStatistics(), s.Info, time.Now().Unix()
	injected, inline := s.injected.Load(), int64(s.subscriptions.count())
	connected := atomic.LoadInt64(&info.ClientsConnected)
	sessions := max(stats.Sessions-s.countSessions(), connected)
	for field, value := range map[*int64]int64{
		&info.Time: now, &info.Uptime: now - atomic.LoadInt64(&info.Started),
		&info.MemoryAlloc: stats.HeapBytes, &info.Threads: int64(runtime.NumGoroutine()),
		&info.BytesReceived: stats.BytesReceived, &info.BytesSent: stats.BytesSent,
		&info.PacketsReceived: stats.PacketsReceived + injected, &info.PacketsSent: stats.PacketsSent,
		&info.MessagesReceived: stats.MessagesReceived + injected, &info.MessagesSent: stats.MessagesSent,
		&info.MessagesDropped: stats.Dropped, &info.Inflight: stats.Waiting, &info.InflightDropped: stats.Expired,
		&info.ClientsTotal: sessions, &info.ClientsDisconnected: sessions - connected,
		&info.Retained: stats.Retained, &info.Subscriptions: max(stats.Subscriptions-inline, 0),
	} {
		atomic.StoreInt64(field, value)
	}
	_ = s.guard("OnSysInfoTick", func() { s.hooks.OnSysInfoTick(info.Clone()) })
}

// countSessions returns the number of sessions that the subscriptions of the program use.
func (s *Server) countSessions() int64 {
	sharing, isRunning := s.common.count()
	n := int64(s.subscriptions.count() - sharing)
	if isRunning {
		n++
	}
	return n
}
