package broker

import (
	"context"
	"slices"
	"time"

	"github.com/mqadmin/mqadmin/internal/admin/sinkspec"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/plugin/sink"
	"github.com/mqadmin/mqadmin/internal/plugin/sink/webhook"
	"github.com/mqadmin/mqadmin/internal/plugin/worker"
)

func (b *Broker) newSinks() *sink.Set {
	return sink.NewSet(sink.Config{
		Declarations: b.meta.Declarations, Log: b.log.With("part", "sink"), Metrics: b.metrics,
		AreAllNodesUp: func() bool {
			return !slices.ContainsFunc(b.meta.DataNodes(), func(m *state.Member) bool { return m.ID != b.id.node && !b.port.IsUp(m.ID) })
		},
		Openers: map[string]sink.Opener{sinkspec.Postgres: openPostgres, sinkspec.HTTP: webhook.New, sinkspec.Kafka: openKafka},
		Join: func(ctx context.Context, o worker.Options) (sink.Member, error) {
			return b.workers.Join(ctx, o)
		},
	})
}

// stopSinks gives the writes of the sinks some time to finish, so that a planned stop repeats no job.
func (b *Broker) stopSinks(ctx context.Context, limit time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	b.sinks.Stop(ctx)
}

// sinkObserver tells the sinks about changes of the declarations.
type sinkObserver struct{ sinks *sink.Set }

// Apply implements meta.Observer.
func (o sinkObserver) Apply(_ uint64, events []state.Event) {
	for _, e := range events {
		if _, ok := e.(state.DeclarationChanged); ok {
			o.sinks.Wake()
		}
	}
}

// Reset implements meta.Observer.
func (o sinkObserver) Reset(uint64, *state.View) { o.sinks.Wake() }

// Quorum implements meta.Observer.
func (sinkObserver) Quorum(bool) {}
