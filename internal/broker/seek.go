package broker

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/mqadmin/mqadmin/internal/config"
	"github.com/mqadmin/mqadmin/internal/engine/listener"
)

// seekPatience is the time that a start waits silently for the node to find its cluster. It is
// below the timeouts of service managers.
const seekPatience = 15 * time.Second

// seeds are the nodes of cluster.seeds.
func seeds(cfg *config.Config) []string {
	return strings.FieldsFunc(cfg.String("cluster.seeds"), func(r rune) bool { return r == ',' || r == ' ' })
}

// seek opens the node to clients when it has found its cluster. Otherwise their messages and
// subscriptions would be unknown to the other nodes.
func (b *Broker) seek(ctx context.Context, serving func(string)) error {
	list := seeds(b.cfg)
	found := make(chan error, 1)
	waiting := func(reason string) { b.waiting("waiting for the nodes of cluster.seeds: " + reason) }
	go func() { found <- b.cluster.Seek(ctx, b.id.markClusterFound, waiting) }()
	var err error
	select {
	case err = <-found:
	case <-time.After(seekPatience):
		serving(fmt.Sprintf("broker waits: node %s accepts no clients until it has found its cluster at %s; see the log for details", b.name,
			strings.Join(list, ", ")))
		err = <-found
	}
	if ctx.Err() != nil {
		return nil //nolint:nilerr // it is being stopped
	}
	if err != nil {
		return err
	}
	b.awaitBridges(ctx)
	switch err := b.startListeners(true); {
	case errors.Is(err, listener.ErrClosed): // stopped at this very moment
		return nil
	case err != nil:
		return err
	}
	b.isOpen.Store(true)
	serving(b.servingText())
	return nil
}
