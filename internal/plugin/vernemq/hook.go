// Package vernemq implements the conventions that VerneMQ's webhooks and Lua scripts share: the names of the hooks, and
// the modifiers that a hook can return.
//
// VerneMQ has separate hooks for MQTT 5 clients, with the suffix _m5; package hook does not make this distinction.
//
// Modifiers are tables with keys such as max_message_size. The Parse functions convert them to the types of package hook.
// An unknown key or a value of the wrong type is an error that names the key, and fractions are rounded. hook.Chain checks
// whether a value is valid, for example a topic.
package vernemq

import (
	"slices"

	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

// Hook is one of the hooks.
type Hook uint8

// The hooks. Those of MQTT 5 follow in the same order, see Of.
const (
	AuthOnRegister Hook = iota
	AuthOnPublish
	AuthOnSubscribe
	OnRegister
	OnPublish
	OnSubscribe
	OnUnsubscribe
	OnDeliver
	OnOfflineMessage
	OnClientWakeup
	OnClientOffline
	OnClientGone
	OnSessionExpired
	AuthOnRegister5
	AuthOnPublish5
	AuthOnSubscribe5
	OnRegister5
	OnPublish5
	OnSubscribe5
	OnUnsubscribe5
	OnDeliver5
	OnAuth5
	HookCount // of the hooks
)

var hookNames = [HookCount]string{
	"auth_on_register", "auth_on_publish", "auth_on_subscribe", "on_register", "on_publish", "on_subscribe",
	"on_unsubscribe", "on_deliver", "on_offline_message", "on_client_wakeup", "on_client_offline", "on_client_gone",
	"on_session_expired",
	"auth_on_register_m5", "auth_on_publish_m5", "auth_on_subscribe_m5", "on_register_m5", "on_publish_m5",
	"on_subscribe_m5", "on_unsubscribe_m5", "on_deliver_m5", "on_auth_m5",
}

// HookNames lists the hooks.
func HookNames() []string { return hookNames[:] }

// String returns VerneMQ's name.
func (h Hook) String() string { return hookNames[h] }

// ParseHook finds a hook by its name.
func ParseHook(name string) (Hook, bool) {
	i := slices.Index(hookNames[:], name)
	return Hook(max(i, 0)), i >= 0
}

// Of returns the variant of the hook for clients of a protocol version.
func (h Hook) Of(version byte) Hook {
	if version == packet.V5 {
		return h + AuthOnRegister5
	}
	return h
}

// Point returns the hook of the broker at which this one is called.
func (h Hook) Point() hook.Point {
	p, _ := hook.ParsePoint(h.String())
	return p
}
