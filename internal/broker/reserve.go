package broker

import (
	"context"
	"fmt"
	"sync"

	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/config"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// newReservationCheck returns session.Config.CheckReservation. It warns once about an older member, because a configuration
// file can turn the setting on regardless.
func (b *Broker) newReservationCheck() func(context.Context, message.SessionID, message.User) error {
	var warned sync.Once
	return func(ctx context.Context, id message.SessionID, u message.User) error {
		if !b.meta.KeepsLogins() {
			if err := b.checkMembersReserve(); err != nil {
				warned.Do(func() { b.log.Warn("reserve_sessions does not apply on all nodes", "error", err) })
			}
		}
		return b.cluster.CheckReservation(ctx, id, u)
	}
}

// checkMembersReserve returns an error if the version of a member lacks reserve_sessions.
func (b *Broker) checkMembersReserve() error {
	return b.checkMemberLevels(state.LevelSeals, "lets any user take a session")
}

// checkMemberLevels returns an error if a member is below a level. flaw says what such a member does.
func (b *Broker) checkMemberLevels(level uint32, flaw string) error {
	for _, m := range b.meta.Members() {
		if m.Level < level {
			return fmt.Errorf("%s runs version %s, which %s; upgrade all nodes first", m.Name, m.Version, flaw)
		}
	}
	return nil
}

// checkSettingsChange rejects a change of settings that would not have its effect.
func (b *Broker) checkSettingsChange(before, after *config.Config) error {
	if after.Flag(config.ReserveSessions) && !before.Flag(config.ReserveSessions) {
		if err := b.checkMembersReserve(); err != nil {
			return fmt.Errorf("%s was not changed: %w", config.ReserveSessions, err)
		}
	}
	if pattern := after.String(config.ClientIDPattern); pattern != "" && pattern != before.String(config.ClientIDPattern) {
		if err := b.checkMembersMatchIDs(); err != nil {
			return fmt.Errorf("%s was not changed: %w", config.ClientIDPattern, err)
		}
	}
	return b.checkPluginChange(before, after)
}
