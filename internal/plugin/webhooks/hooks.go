package webhooks

import (
	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/plugin/hookid"
)

// passFrom leaves a question to the next plugin, because no endpoint is registered for h. That is
// often forgotten for one of the two protocol versions.
func passFrom(h hookid.ID) hook.Result {
	return hook.Pass().Because("no webhook is registered for " + h.String())
}

// isAsked reports whether the hook decides something. All others only notify.
func isAsked(h hookid.ID) bool {
	switch h {
	case hookid.AuthOnRegister, hookid.AuthOnPublish, hookid.AuthOnSubscribe, hookid.OnUnsubscribe, hookid.OnDeliver,
		hookid.AuthOnRegister5, hookid.AuthOnPublish5, hookid.AuthOnSubscribe5, hookid.OnUnsubscribe5, hookid.OnDeliver5, hookid.OnAuth5:
		return true
	default:
		return false
	}
}

// isCached reports whether an endpoint may allow its answer to be kept.
func isCached(h hookid.ID) bool {
	switch h {
	case hookid.AuthOnRegister, hookid.AuthOnPublish, hookid.AuthOnSubscribe, hookid.AuthOnRegister5, hookid.AuthOnPublish5, hookid.AuthOnSubscribe5:
		return true
	default:
		return false
	}
}
