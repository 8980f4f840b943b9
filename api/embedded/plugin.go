package embedded

import (
	"errors"
	"fmt"
	"hash/maphash"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"

	mqtt "github.com/mochi-mqtt/server/v2"
	"github.com/mochi-mqtt/server/v2/hooks/auth"
	"github.com/mochi-mqtt/server/v2/hooks/debug"
	"github.com/mochi-mqtt/server/v2/packets"

	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

// plugin implements hook.Interceptor with the hooks of a Server.
type plugin struct {
	s     *Server
	hooks *hookSet
	// factory never serves. Only mochi can create an mqtt.Client whose methods work.
	factory *mqtt.Server
	// maxExpiry is the result of readMaxExpiry, from the start of the node on.
	maxExpiry uint32
	// isOpen says that Serve was called. Until then hooks may be missing, so the listeners of the settings refuse all clients.
	isOpen      atomic.Bool
	connections sync.Map     // *mqtt.Client to *connection
	seed        maphash.Seed // of hashWill
	receipts    sync.Pool    // *receipt
	clientsMu   sync.Mutex   // orders the changes of Server.Clients during a takeover
}

func newPlugin(s *Server) *plugin {
	caps := mqtt.NewDefaultServerCapabilities()
	caps.MaximumClientWritesPending = 0 // the buffer would take 64 KB for each client
	p := &plugin{s: s, hooks: &s.hooks, seed: maphash.MakeSeed()}
	p.factory = mqtt.New(&mqtt.Options{Capabilities: caps, ClientNetReadBufferSize: 16, Logger: slog.New(slog.DiscardHandler)})
	_ = p.factory.AddHook(new(writeGuard), nil) // its Init cannot fail
	p.receipts.New = func() any { return new(receipt) }
	return p
}

// writeGuard makes Client.WritePacket return an error, because its bytes could land inside a packet of the broker.
type writeGuard struct{ mqtt.HookBase }

func (*writeGuard) Provides(method byte) bool { return method == mqtt.OnPacketEncode }

func (*writeGuard) OnPacketEncode(*mqtt.Client, packets.Packet) packets.Packet {
	return packets.Packet{}
}

func (p *plugin) Interests() hook.Interests {
	i := hook.Interests{
		ChangesPublishes: p.hooks.has(mqtt.OnPublish) || p.maxExpiry > 0,
		TracksPublishes:  p.hooks.has(mqtt.OnPublished) || p.hooks.has(mqtt.OnQosComplete),
		ReadsPackets:     p.hooks.has(mqtt.OnPacketRead),
		ReadsOutput:      p.hooks.has(mqtt.OnPacketSent),
		TracksExchanges:  p.hooks.has(mqtt.OnQosComplete),
		TracksWills:      p.hooks.has(mqtt.OnWillSent),
	}
	switch {
	case p.hooks.limitsTopics.Load():
		i.Topics = hook.AsksInterceptor
	case p.hooks.has(mqtt.OnACLCheck):
		i.Topics = hook.AllowsAllTopics
	}
	return i
}

// Uses implements hook.Selective.
func (p *plugin) Uses(at hook.Point) bool {
	switch at {
	case hook.PointAuthOnRegister:
		return p.hooks.has(mqtt.OnConnectAuthenticate)
	case hook.PointAuthOnPublish, hook.PointAuthOnSubscribe:
		return p.hooks.has(mqtt.OnACLCheck)
	case hook.PointOnSessionExpired:
		return p.hooks.has(mqtt.OnClientExpired)
	default:
		return true
	}
}

// OnSessionExpired implements the plugin interface of that name.
func (p *plugin) OnSessionExpired(id message.SessionID) {
	p.notify("OnClientExpired", func() { p.hooks.OnClientExpired(p.factory.NewClient(nil, "", id.ClientID, false)) })
}

// notify calls a hook for hook.Notifier. The node cannot stop meanwhile, so notify does not wait for a hook that hangs beyond the
// request to stop.
func (p *plugin) notify(method string, call func()) {
	returned := make(chan struct{})
	p.s.tasks.spawn(func() {
		defer close(returned)
		_ = p.s.guard(method, call)
	})
	r := p.s.node.findRun()
	if r == nil {
		return
	}
	select {
	case <-returned:
	case <-r.ctx.Done():
	}
}

// refuseWith gives the client the code of an error. The text of any other error appears only in the log.
func refuseWith(method string, err error) hook.Result {
	code, _ := errors.AsType[packets.Code](err)
	reason := packet.Reason(max(code.Code, packets.ErrUnspecifiedError.Code))
	return hook.Deny(reason, code.Reason).Because(method + " refuses it: " + err.Error())
}

// refuseChange refuses an operation in which a hook has made a change that works in mochi, and would have no effect here.
func refuseChange(member string) hook.Result {
	return hook.Deny(packet.ImplementationSpecificError, "").Because(newChangeError(member).Error())
}

func newChangeError(member string) error {
	return errors.New("a hook has changed " + member + ", which this broker does not support")
}

// methodSet has one bit for each of mochi's constants for the methods of a hook.
type methodSet uint64

func (m methodSet) has(method byte) bool { return m&(1<<method) != 0 }

// hookSet has the hooks of a Server. mochi's own type calls them, so that their results combine as they do in mochi.
type hookSet struct {
	mqtt.Hooks
	provided atomic.Uint64 // the methodSet of all hooks
	// limitsTopics says that OnACLCheck has to be called, because another hook than auth.AllowHook provides it.
	limitsTopics atomic.Bool
	refusal      atomic.Pointer[error] // of the first hook that could not be added
}

// addedHook is a hook that is initialized and checked.
type addedHook struct {
	mqtt.Hook
	methods methodSet
}

func (addedHook) Init(any) error              { return nil }
func (h addedHook) Provides(method byte) bool { return h.methods.has(method) }

func (s *hookSet) has(method byte) bool { return methodSet(s.provided.Load()).has(method) }

func (s *hookSet) findRefusal() error {
	if err := s.refusal.Load(); err != nil {
		return *err
	}
	return nil
}

func (s *hookSet) add(h mqtt.Hook, config any, log *slog.Logger) (err error) {
	defer func() {
		if err != nil {
			s.refusal.CompareAndSwap(nil, &err)
		}
	}()
	if err := h.Init(config); err != nil { // first, because Provides may depend on the configuration
		return fmt.Errorf("initializing hook %s: %w", h.ID(), err)
	}
	var methods methodSet
	var unsupported []string
	for method := range mqtt.StoredSysInfo + 1 {
		if !h.Provides(method) {
			continue
		}
		methods |= 1 << method
		if name := nameUnsupported(method); name != "" {
			unsupported = append(unsupported, name)
		}
	}
	if _, onlyLogs := h.(*debug.Hook); onlyLogs {
		log.Warn("the debug hook logs less than in mochi, because this broker does not call some of its methods", "methods", strings.Join(unsupported, ", "))
	} else if unsupported != nil {
		_ = h.Stop() // the refusal matters more than this error
		return fmt.Errorf("hook %s provides %s, which this broker does not call; remove the hook, or make its Provides return false for them",
			h.ID(), strings.Join(unsupported, ", "))
	}
	if err := s.Add(addedHook{h, methods}, nil); err != nil {
		return err
	}
	if _, allowsAll := h.(*auth.AllowHook); !allowsAll && methods.has(mqtt.OnACLCheck) {
		s.limitsTopics.Store(true)
	}
	s.provided.Or(uint64(methods))
	return nil
}

// nameUnsupported returns the name of a method that this broker never calls, and "" for any other one.
func nameUnsupported(method byte) string {
	return [mqtt.StoredSysInfo + 1]string{
		mqtt.OnAuthPacket:   "OnAuthPacket",
		mqtt.OnPacketEncode: "OnPacketEncode", mqtt.OnPacketProcessed: "OnPacketProcessed",
		mqtt.OnSelectSubscribers: "OnSelectSubscribers", mqtt.OnPublishDropped: "OnPublishDropped",
		mqtt.OnRetainMessage: "OnRetainMessage", mqtt.OnRetainPublished: "OnRetainPublished", mqtt.OnRetainedExpired: "OnRetainedExpired",
		mqtt.OnQosPublish: "OnQosPublish", mqtt.OnQosDropped: "OnQosDropped",
		mqtt.OnPacketIDExhausted: "OnPacketIDExhausted", mqtt.OnWill: "OnWill",
		mqtt.StoredClients: "StoredClients", mqtt.StoredSubscriptions: "StoredSubscriptions", mqtt.StoredInflightMessages: "StoredInflightMessages",
		mqtt.StoredRetainedMessages: "StoredRetainedMessages", mqtt.StoredSysInfo: "StoredSysInfo",
	}[method]
}
