package broker

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/base/human"
	"github.com/mqadmin/mqadmin/internal/broker/setup"
	"github.com/mqadmin/mqadmin/internal/cluster"
	"github.com/mqadmin/mqadmin/internal/cluster/membership"
	"github.com/mqadmin/mqadmin/internal/cluster/meta"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/cluster/peer"
	"github.com/mqadmin/mqadmin/internal/cluster/replica"
	"github.com/mqadmin/mqadmin/internal/cluster/router"
	"github.com/mqadmin/mqadmin/internal/config"
	"github.com/mqadmin/mqadmin/internal/engine/listener"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/observe/logging"
)

// maxBridgeWait limits how long a starting broker waits for its bridges to subscribe.
const maxBridgeWait = 3 * time.Second

// startup decides when a starting node opens its listeners, and opens them.
type startup struct {
	cfg         *config.Config
	log         *logging.Logger
	waiting     func(text string)
	id          *identity
	name        string
	meta        *meta.Store
	router      *router.Router
	cluster     *cluster.Cluster
	members     *membership.Membership
	replica     *replica.Primary
	listeners   *listener.Manager
	started     time.Time
	runState    *runState
	plugins     *pluginHost
	listenerSet *ListenerSet
	health      *nodeHealth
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

const levelPoll = 100 * time.Millisecond

// levelWait is the part of a start during which meta.Store.AwaitsLevel is true.
type levelWait struct {
	id   *identity
	port *peer.Port
	meta *meta.Store
}

// listAwaited returns the names of the members that have not yet run the previous release or a later one. If all have, only a majority is
// missing, and it returns the members that are down.
func (w levelWait) listAwaited() []string {
	var lagging, down []string
	for _, m := range w.meta.Members() {
		switch {
		case m.ID == w.id.node || w.port.IsUp(m.ID): // a member that is too old cannot connect
		case m.Level < state.LevelOfPreviousRelease:
			lagging = append(lagging, m.Name)
		default:
			down = append(down, m.Name)
		}
	}
	if lagging == nil {
		return slices.Sorted(slices.Values(down))
	}
	return slices.Sorted(slices.Values(lagging))
}

// describe returns the text and the help of a readiness.Check.
func (w levelWait) describe() (text, help string) {
	const subject = "The upgrade from a release before " + peer.PreviousRelease
	awaited := w.listAwaited()
	if len(awaited) == 0 {
		return subject + " is being recorded", "Wait until the members have elected a leader."
	}
	names := strings.Join(awaited, " and ")
	return subject + " waits for " + names, "Upgrade and start " + names + ". To remove a member that is lost for good, run: " +
		"mqadmin cluster leave node=" + human.ShellQuote(awaited[0])
}

// awaitLevel reports the wait and each change of the awaited members. Then it opens the node to clients.
func (s *startup) awaitLevel(ctx context.Context, serving func(string)) error {
	for last := ""; s.meta.AwaitsLevel(); {
		if text, help := s.health.level.describe(); text != last {
			s.log.Warn("this node does not accept clients yet", "reason", text, "help", help)
			serving("broker waits: node " + s.name + " accepts no clients. " + text + ". " + help)
			last = text
		}
		if !cadence.Sleep(ctx, levelPoll) {
			return nil
		}
	}
	s.replica.ExpectClients()
	return s.openAfterWait(ctx, serving)
}

const emptyPoll = 20 * time.Millisecond

// mayHaveLostDisk reports whether the node has neither data nor seeds, but is meant for a cluster. It may be a member that has lost its
// disk. As a cluster of one it would know no subscription, and so would acknowledge and discard every message.
func (s *startup) mayHaveLostDisk() bool {
	cfg := s.cfg
	isForCluster := cfg.IsSet(config.CookieKey) && slices.ContainsFunc(cfg.Listeners(), isFixedClusterPort)
	return isForCluster && len(seeds(cfg)) == 0 && !cfg.IsWitness() && s.isUndecided()
}

// isFixedClusterPort is false if the system chooses the port, as for an embedded node on its own. No former member could dial that.
func isFixedClusterPort(l config.Listener) bool {
	return l.Cluster() && !strings.HasSuffix(l.Address, ":0")
}

// isUndecided is false once the node has a cluster or data, or has learned that it was a member.
func (s *startup) isUndecided() bool {
	return isUnused(s.meta.View()) && !s.members.NewDisk.RefusesClients()
}

// awaitFormerCluster gives the members of such a cluster time to dial this node. A certificate of "broker init" shows that the cluster
// exists, so the node then waits until it has joined.
func (s *startup) awaitFormerCluster(ctx context.Context, serving func(string)) error {
	waiting := ctx
	if setup.HasOwnCertificate(s.cfg.String("admin.certfile")) {
		s.log.Warn("this node does not accept clients yet", "reason", emptyReason, "help", emptyHelp)
		serving("broker waits: node " + s.name + " accepts no clients. " + emptyReason + ". " + emptyHelp)
	} else {
		var cancel context.CancelFunc
		waiting, cancel = context.WithDeadline(ctx, s.started.Add(s.cfg.Duration("cluster.startup_wait")))
		defer cancel()
	}
	cadence.Await(waiting, emptyPoll, func() bool { return !s.isUndecided() })
	if ctx.Err() != nil {
		return nil //nolint:nilerr // it is being stopped
	}
	s.replica.ExpectClients()
	return s.openAfterWait(ctx, serving)
}

const (
	emptyReason = "It has a certificate from broker init, but neither data nor cluster.seeds"
	emptyHelp   = "Put all nodes into cluster.seeds and restart it, or run: mqadmin cluster join discovery-node=<node>"
)
