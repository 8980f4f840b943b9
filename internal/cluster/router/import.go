package router

import (
	"bytes"
	"context"
	"reflect"
	"time"

	"github.com/mqadmin/mqadmin/internal/cluster/meta"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// expiryTolerance is the difference up to which two expiry times are equal. Brokers export the
// remaining time in whole seconds.
const expiryTolerance = 5 * time.Second

// ImportRetained stores a retained message of another broker without routing it. It does not
// replace a message that a client of this cluster has retained. With try it only returns the
// outcome. The caller must not use m afterwards.
func (r *Router) ImportRetained(ctx context.Context, m *message.Message, try bool) (message.Import, error) {
	m = r.withDefaultExpiry(m, r.cfg.Settings().RetainedExpiry)
	m.Retain = true
	m.MarkImported()
	outcome := message.ImportCreated
	var retained *message.Packed
	r.Retained(m.Mountpoint, m.Topic, func(p *message.Packed) { retained = p })
	if retained != nil {
		old, err := retained.Unpack()
		if err != nil {
			return 0, err
		}
		outcome = compareImport(old, m)
	}
	if outcome == message.ImportKept || outcome == message.ImportUnchanged {
		return outcome, nil
	}
	reserved, err := r.retain.reserveRoom(m)
	if err != nil {
		r.counters.retainTooLarge.Inc()
		return 0, err
	}
	if try {
		r.retain.releaseRoom(reserved)
		return outcome, nil
	}
	stored := make(chan error, 1)
	r.retain.enqueueValue(m, reserved, meta.Options{}, func(err error) { stored <- err })
	select {
	case err := <-stored:
		return outcome, err
	case <-ctx.Done():
		return 0, ctx.Err()
	}
}

// compareImport returns the outcome of importing m while old is retained.
func compareImport(old, m *message.Message) message.Import {
	apart := time.Duration(old.Expires-m.Expires) * time.Millisecond
	same := bytes.Equal(old.Payload, m.Payload) && (old.Expires == 0) == (m.Expires == 0) && apart.Abs() <= expiryTolerance &&
		reflect.DeepEqual(old.Properties, m.Properties)
	switch {
	case same:
		return message.ImportUnchanged
	case old.IsImported():
		return message.ImportUpdated
	}
	return message.ImportKept
}
