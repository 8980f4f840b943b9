package broker

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/mqadmin/mqadmin/internal/cluster/meta"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/config"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/observe/logging"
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
func (s *startup) seek(ctx context.Context, serving func(string)) error {
	list := seeds(s.cfg)
	found := make(chan error, 1)
	waiting := func(reason string) { s.waiting("waiting for the nodes of cluster.seeds: " + reason) }
	go func() { found <- s.members.Seeker.Seek(ctx, s.id.markClusterFound, waiting) }()
	var err error
	select {
	case err = <-found:
	case <-time.After(seekPatience):
		serving(fmt.Sprintf("broker waits: node %s accepts no clients until it has found its cluster at %s; see the log for details", s.name,
			strings.Join(list, ", ")))
		err = <-found
	}
	if ctx.Err() != nil {
		return nil //nolint:nilerr // it is being stopped
	}
	if err != nil {
		return err
	}
	return s.openAfterWait(ctx, serving)
}

// markIfUnused lets a stopping node that has nothing to lose search for a cluster, should its next start have seeds.
func markIfUnused(id *identity, cfg *config.Config, metadata *meta.Store, log *logging.Logger) {
	st := metadata.Status()
	hasCurrentView := st.IsConfirmed()
	if len(seeds(cfg)) > 0 || !hasCurrentView || !isUnused(metadata.View()) {
		return
	}
	if err := id.write(unusedFile, "cluster.seeds applies at the next start"); err != nil {
		log.Warn("could not record that this node is unused; if you give it cluster.seeds, also run mqadmin cluster join", "error", err)
	}
}

// isUnused reports whether a cluster has one member and holds nothing that clients or operators have stored.
func isUnused(v *state.View) bool {
	hasRetained := false
	v.AllRetained(func(*message.Packed) bool { hasRetained = true; return false })
	return len(v.Members()) == 1 && v.SessionCount() == 0 && v.CountObjects() == 0 && !hasRetained
}
