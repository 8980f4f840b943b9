package broker

import (
	"fmt"

	"github.com/mqadmin/mqadmin/internal/cluster/account"
	"github.com/mqadmin/mqadmin/internal/config"
	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/plugin/users"
)

// clientIDCheck applies client_id_pattern.
type clientIDCheck struct{ b *Broker }

// CheckClientID implements hook.ClientIDChecker.
func (k *clientIDCheck) CheckClientID(c *hook.Client) hook.Result {
	b := k.b
	pattern := account.CommonIDPattern(b.live.Config().String(config.ClientIDPattern))
	if pattern == "" {
		return hook.Pass()
	}
	switch own := b.users.plugin; {
	case own.HasIDPattern(c.Username) && b.plugins.has(users.Name):
		return own.CheckClientID(c) // the listener may not ask that plugin
	case pattern.Matches(c.ID.ClientID, c.Username):
		return hook.Pass()
	}
	return hook.Deny(packet.ClientIdentifierNotValid, "").Because(fmt.Sprintf("the client id does not match client_id_pattern = %.100s", pattern))
}
