package broker

import (
	"context"
	"errors"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/mqadmin/mqadmin/internal/cluster"
	"github.com/mqadmin/mqadmin/internal/cluster/membership"
	"github.com/mqadmin/mqadmin/internal/cluster/meta"
	"github.com/mqadmin/mqadmin/internal/cluster/replica"
	"github.com/mqadmin/mqadmin/internal/cluster/router"
	"github.com/mqadmin/mqadmin/internal/config"
	"github.com/mqadmin/mqadmin/internal/engine/listener"
	"github.com/mqadmin/mqadmin/internal/observe/logging"
)

// maxBridgeWait limits how long a starting broker waits for its bridges to subscribe.
const maxBridgeWait = 3 * time.Second

// startup decides when a starting node opens its listeners, and opens them.
type startup struct {
	cfg            *config.Config
	log            *logging.Logger
	waiting        func(text string)
	id             *identity
	name           string
	meta           *meta.Store
	router         *router.Router
	cluster        *cluster.Cluster
	members        *membership.Membership
	replica        *replica.Primary
	listeners      *listener.Manager
	started        time.Time
	runState       *runState
	plugins        *pluginHost
	listenerSet    *ListenerSet
	health         *nodeHealth
	hasClusterPort bool
	// onServing is called when the listeners are open. An error ends Run.
	onServing func() error
}

// awaitQuorum waits for the election of a leader on a new node, or one whose cluster is up, so that
// its first clients are served at once. The time limit only opens the listeners: each CONNECT still waits until the
// node has caught up.
func (s *startup) awaitQuorum(ctx context.Context, waited time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, s.cfg.Duration("cluster.startup_wait")-waited)
	defer cancel()
	tick := time.NewTicker(5 * time.Millisecond)
	defer tick.Stop()
	for ctx.Err() == nil {
		if s.runState.hasFailed() || s.replica.IsRecovering() {
			return
		}
		if s.meta.Status().IsConfirmed() && s.router.IsReady() && s.cluster.Failover.Phase().ServesClients() && !s.meta.AwaitsLevel() {
			break
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
	}
	select {
	case <-s.cluster.Reconciled():
	case <-ctx.Done():
	}
}

// openListeners opens the listeners that the node may have now. If it has to wait before it serves clients, the wait lasts as long as serve.
func (s *startup) openListeners(ctx, serve context.Context, group *errgroup.Group, serving func(string)) error {
	switch {
	case s.runState.hasFailed(): // Run ends without having served a client
		return nil
	case s.replica.IsRecovering(): // it ends too, when the transfer is complete
		s.waiting("fetching the message store from its second copy")
		return s.listenerSet.start(false) // liveness probes must pass during a long transfer
	case s.members.Status.IsSeeking():
		return s.waitThenServe(group, func() error { return s.seek(serve, serving) })
	case s.meta.AwaitsLevel():
		return s.waitThenServe(group, func() error { return s.awaitLevel(serve, serving) })
	case s.mayHaveLostDisk():
		return s.waitThenServe(group, func() error { return s.awaitFormerCluster(serve, serving) })
	}
	if err := s.openToClients(ctx, serving); err != nil {
		s.runState.fail(err) // the other parts are running, and have to end before the stores are closed
	}
	return nil
}

// waitThenServe opens the HTTP listeners, and runs wait, which opens the others.
func (s *startup) waitThenServe(group *errgroup.Group, wait func() error) error {
	err := s.listenerSet.start(false)
	if err == nil {
		group.Go(wait)
	}
	return err
}

// openToClients opens all listeners.
func (s *startup) openToClients(ctx context.Context, serving func(string)) error {
	s.awaitBridges(ctx)
	for _, mqtt := range []bool{true, false} {
		if err := s.listenerSet.start(mqtt); err != nil {
			return err
		}
	}
	if s.meta.Stage().IsGivenUp() {
		s.listeners.SuspendAll()
	}
	s.replica.ExpectClients()
	return s.announceServing(serving)
}

// openAfterWait opens the MQTT listeners of a node whose other listeners are already open.
func (s *startup) openAfterWait(ctx context.Context, serving func(string)) error {
	s.awaitBridges(ctx)
	switch err := s.listenerSet.start(true); {
	case errors.Is(err, listener.ErrClosed): // stopped at this very moment
		return nil
	case err != nil:
		return err
	}
	return s.announceServing(serving)
}

// awaitBridges lets the bridges subscribe before the first client publishes. It does not wait without a quorum,
// because new subscriptions cannot be stored then.
func (s *startup) awaitBridges(ctx context.Context) {
	if !s.meta.Status().Quorum {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, maxBridgeWait)
	defer cancel()
	s.plugins.bridgeSet().AwaitSubscribed(ctx)
}

// announceServing is the last step of opening the node to clients.
func (s *startup) announceServing(serving func(string)) error {
	if err := s.onServing(); err != nil {
		return err
	}
	s.runState.isOpen.Store(true)
	serving(s.health.servingText())
	return nil
}
