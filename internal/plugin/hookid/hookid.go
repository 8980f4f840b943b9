// Package hookid has the hooks as webhooks and scripts know them from VerneMQ: there clients
// of MQTT 5 have hooks of their own, with the suffix _m5. For package hook they are the same.
package hookid

import (
	"slices"

	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

// ID is one of the hooks.
type ID uint8

// The hooks. Those of MQTT 5 follow in the same order, see Of.
const (
	AuthOnRegister ID = iota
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
	Count // of the hooks
)

var names = [Count]string{
	"auth_on_register", "auth_on_publish", "auth_on_subscribe", "on_register", "on_publish", "on_subscribe",
	"on_unsubscribe", "on_deliver", "on_offline_message", "on_client_wakeup", "on_client_offline", "on_client_gone",
	"on_session_expired",
	"auth_on_register_m5", "auth_on_publish_m5", "auth_on_subscribe_m5", "on_register_m5", "on_publish_m5",
	"on_subscribe_m5", "on_unsubscribe_m5", "on_deliver_m5", "on_auth_m5",
}

// Names lists the hooks.
func Names() []string { return names[:] }

// String returns VerneMQ's name.
func (id ID) String() string { return names[id] }

// Parse finds a hook by its name.
func Parse(name string) (ID, bool) {
	i := slices.Index(names[:], name)
	return ID(max(i, 0)), i >= 0
}

// Of returns the variant of the hook for clients of a protocol version.
func (id ID) Of(version byte) ID {
	if version == packet.V5 {
		return id + AuthOnRegister5
	}
	return id
}

// Point returns the hook of the broker at which this one is called.
func (id ID) Point() hook.Point {
	p, _ := hook.ParsePoint(id.String())
	return p
}
