package embedded

import (
	"fmt"
	"log/slog"
	"strings"
	"sync/atomic"

	mqtt "github.com/mochi-mqtt/server/v2"
	"github.com/mochi-mqtt/server/v2/hooks/auth"
	"github.com/mochi-mqtt/server/v2/hooks/debug"
)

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
