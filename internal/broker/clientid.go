package broker

import (
	"fmt"

	"github.com/mqadmin/mqadmin/internal/cluster/account"
	"github.com/mqadmin/mqadmin/internal/config"
	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/plugin/users"
)

// clientIDCheck gives the hooks the users, which are created after them.
type clientIDCheck struct{ b *Broker }

// CheckClientID implements hook.ClientIDChecker.
func (k *clientIDCheck) CheckClientID(c *hook.Client) hook.Result { return k.b.users.checkClientID(c) }

// checkClientID applies client_id_pattern.
func (u *clusterUsers) checkClientID(c *hook.Client) hook.Result {
	pattern := account.CommonIDPattern(u.live.Config().String(config.ClientIDPattern))
	if pattern == "" {
		return hook.Pass()
	}
	switch own := u.plugin; {
	case own.HasIDPattern(c.Username) && u.plugins.has(users.Name):
		return own.CheckClientID(c) // the listener may not ask that plugin
	case pattern.Matches(c.ID.ClientID, c.Username):
		return hook.Pass()
	}
	return hook.Deny(packet.ClientIdentifierNotValid, "").Because(fmt.Sprintf("the client id does not match client_id_pattern = %.100s", pattern))
}
