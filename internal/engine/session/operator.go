package session

import (
	"context"
	"fmt"
	"strings"

	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/mqtt/topic"
)

// PublishAs publishes a message for an administrator, without a login and without authorization. It returns
// when every destination has the message. With dryRun it only checks the limits of the message.
func (m *Manager) PublishAs(ctx context.Context, id message.SessionID, p *packet.Publish, dryRun bool) (Receipt, error) {
	settings := m.cfg.Settings()
	name, due, err := m.readDelay(p.Topic)
	switch {
	case err != nil:
		return Receipt{}, err
	case strings.HasPrefix(name, DelayPrefix):
		return Receipt{}, ErrDelayOff
	case due != 0 && topic.IsReserved(name):
		return Receipt{}, fmt.Errorf("%w: %s", ErrDelayInvalid, topic.ReservedText)
	}
	if err := checkRequestMessage(p, settings); err != nil || dryRun {
		return Receipt{}, err
	}
	if err := m.requireAvailable(); err != nil {
		return Receipt{}, err
	}
	m.awaitPublishPause(ctx, settings)
	if ctx.Err() != nil {
		return Receipt{}, ctx.Err()
	}
	return m.routeRequest(ctx, &hook.Publish{
		Client:     hook.Client{ID: id, Version: packet.V311, Connection: &hook.Connection{}},
		Mountpoint: id.Mountpoint, Topic: name, Payload: p.Payload, QoS: p.QoS, Retain: p.Retain,
		Properties: p.Properties, Expiry: p.Expiry, HasExpiry: p.HasExpiry,
	}, due, settings)
}
