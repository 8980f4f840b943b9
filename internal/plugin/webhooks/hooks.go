package webhooks

import (
	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/plugin/vernemq"
)

// passFrom leaves a question to the next plugin, because no endpoint is registered for h. That is
// often forgotten for one of the two protocol versions.
func passFrom(h vernemq.Hook) hook.Result {
	return hook.Pass().Because("no webhook is registered for " + h.String())
}

// isAsked reports whether the hook decides something. All others only notify.
func isAsked(h vernemq.Hook) bool {
	switch h {
	case vernemq.AuthOnRegister, vernemq.AuthOnPublish, vernemq.AuthOnSubscribe, vernemq.OnUnsubscribe, vernemq.OnDeliver,
		vernemq.AuthOnRegister5, vernemq.AuthOnPublish5, vernemq.AuthOnSubscribe5, vernemq.OnUnsubscribe5, vernemq.OnDeliver5, vernemq.OnAuth5:
		return true
	default:
		return false
	}
}

// isCached reports whether an endpoint may allow its answer to be kept.
func isCached(h vernemq.Hook) bool {
	switch h {
	case vernemq.AuthOnRegister, vernemq.AuthOnPublish, vernemq.AuthOnSubscribe, vernemq.AuthOnRegister5, vernemq.AuthOnPublish5, vernemq.AuthOnSubscribe5:
		return true
	default:
		return false
	}
}
