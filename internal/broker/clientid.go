package broker

import (
	"fmt"
	"sync"

	"github.com/mqadmin/mqadmin/internal/base/feature"
	"github.com/mqadmin/mqadmin/internal/cluster/account"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/config"
	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/plugin/users"
)

// clientIDCheck applies client_id_pattern.
type clientIDCheck struct {
	b      *Broker
	warned sync.Once
}

// CheckClientID implements hook.ClientIDChecker.
func (k *clientIDCheck) CheckClientID(c *hook.Client) hook.Result {
	b := k.b
	pattern := account.CommonIDPattern(b.live.Config().String(config.ClientIDPattern))
	if pattern == "" {
		return hook.Pass()
	}
	if err := b.checkMembersMatchIDs(); err != nil { // a configuration file can have the setting regardless
		k.warned.Do(func() { b.log.Warn("client_id_pattern does not apply on all nodes", "error", err) })
	}
	switch own := b.users.plugin; {
	case own.HasIDPattern(c.Username) && b.plugins.has(users.Name):
		return own.CheckClientID(c) // the listener may not ask that plugin
	case pattern.Matches(c.ID.ClientID, c.Username):
		return hook.Pass()
	}
	return hook.Deny(packet.ClientIdentifierNotValid, "").Because(fmt.Sprintf("the client id does not match client_id_pattern = %.100s", pattern))
}

// checkMembersMatchIDs returns an error if the version of a member lacks client_id_pattern.
func (b *Broker) checkMembersMatchIDs() error {
	for _, m := range b.meta.Members() {
		if m.Level < state.LevelOfFeature(feature.FineLimits) {
			return fmt.Errorf("%s runs version %s, which lets users choose any client id; upgrade all nodes first", m.Name, m.Version)
		}
	}
	return nil
}

// checkSettingsChange rejects a change of settings that would not have its effect.
func (b *Broker) checkSettingsChange(before, after *config.Config) error {
	if pattern := after.String(config.ClientIDPattern); pattern != "" && pattern != before.String(config.ClientIDPattern) {
		if err := b.checkMembersMatchIDs(); err != nil {
			return fmt.Errorf("%s was not changed: %w", config.ClientIDPattern, err)
		}
	}
	return b.checkPluginChange(before, after)
}
