package broker

import (
	"context"
	"fmt"

	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/config"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// checkReservation is for the session manager, which is created before the cluster.
func (b *Broker) checkReservation(ctx context.Context, id message.SessionID, u message.User) error {
	return b.cluster.CheckReservation(ctx, id, u)
}

// checkSettingsChange rejects a change of settings that would not have its effect.
func (b *Broker) checkSettingsChange(before, after *config.Config) error {
	if after.Flag(config.ReserveSessions) && !before.Flag(config.ReserveSessions) {
		for _, m := range b.meta.Members() {
			if m.Level < state.LevelSeals {
				return fmt.Errorf("%s was not changed: %s runs version %s, which lets any user take a session; upgrade all nodes first",
					config.ReserveSessions, m.Name, m.Version)
			}
		}
	}
	return b.checkPluginChange(before, after)
}
