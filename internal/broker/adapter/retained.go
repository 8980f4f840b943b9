package adapter

import (
	"context"
	"time"

	"github.com/mqadmin/mqadmin/internal/cluster/meta"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/cluster/router"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// Retained implements admin.Retained.
type Retained struct {
	Meta   *meta.Store
	Router *router.Router
	// NextID returns the id of a new message.
	NextID func() message.ID
}

// Each implements admin.Retained.
func (r Retained) Each(ctx context.Context, mountpoint, topic string, fn func(m *message.Packed, storedAt int64) bool) error {
	lead := r.Meta.StampLead()
	r.Meta.View().RetainedFrom(mountpoint, topic, func(m *state.Retained) bool {
		return ctx.Err() == nil && fn(&m.Message, state.MillisOf(m.Stamp.Time)-lead)
	})
	return ctx.Err()
}

// Delete implements admin.Retained.
func (r Retained) Delete(ctx context.Context, mountpoint, topic string) error {
	_, err := r.Meta.DeleteRetained(ctx, mountpoint, topic, meta.Options{})
	return err
}

// DeleteExpired implements admin.Retained.
func (r Retained) DeleteExpired(ctx context.Context, mountpoint, topic string, at time.Time) (bool, error) {
	return r.Meta.DeleteExpiredRetained(ctx, mountpoint, topic, at)
}

// Import implements admin.Retained.
func (r Retained) Import(ctx context.Context, m *message.Message, try bool) (message.Import, error) {
	m.ID = r.NextID()
	return r.Router.ImportRetained(ctx, m, try)
}
