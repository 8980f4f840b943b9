// Package deliverytest connects a router to real outboxes and shared groups, for tests that run no whole broker.
package deliverytest

import (
	"testing"

	"github.com/mqadmin/mqadmin/internal/engine/group"
	"github.com/mqadmin/mqadmin/internal/engine/outbox"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// Router is implemented by router.Router, whose own tests import this package.
type Router interface {
	outbox.Network
	group.Cluster
	Attach(*outbox.Manager, *group.Manager)
}

// Attach opens the outboxes and groups in a store. It fills in Store, Outboxes and Cluster of cfg.
func Attach(t testing.TB, r Router, store *msgstore.Store, cfg group.Config) (*outbox.Manager, *group.Manager) {
	t.Helper()
	outboxes, err := outbox.New(outbox.Config{Txns: cfg.Txns, Store: store, Network: r, Losses: cfg.Losses, Metrics: cfg.Metrics, Logger: cfg.Logger})
	if err != nil {
		t.Fatal(err)
	}
	cfg.Store, cfg.Outboxes, cfg.Cluster = store, outboxes, r
	groups, err := group.New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	cfg.Queues.SetGroups(groups)
	outboxes.SetGroups(groups)
	r.Attach(outboxes, groups)
	return outboxes, groups
}
