package simulation_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/mqadmin/mqadmin/internal/broker"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/test/simulation"
	"github.com/mqadmin/mqadmin/internal/test/simulation/record"
)

// runAction follows a procedure of docs/guides/troubleshooting.md. The operator repeats commands that fail, and keeps
// clients away from a node that is not a member. Each action ends with all nodes in one cluster.
func (w *workload) runAction(s step, rng *rand.Rand) {
	nodes := w.chooseNodes(&s, rng)
	if s.kind == actionWipeAll && slices.ContainsFunc(w.timeline.listSince(0), func(f record.Fault) bool { return f.Has(record.DiskLost) }) {
		w.repeat("finishing the last removal", w.checkSessionsStored)
	}
	reserved := nodes
	if s.kind == actionRecover || s.kind == actionRecoverEmpty {
		reserved = w.nodes() // the operator must not give up a node that is only restarting
	}
	if s.kind != actionJoin { // a spare node is reserved from the start
		w.reserve(reserved...)
	}
	defer w.release(reserved...)
	defer w.timeline.begin(s.kind, "", nodes...)()
	w.stir()
	switch s.kind {
	case actionJoin:
		w.rejoin(nodes[0], w.nodes())
		w.size.Add(1)
	case actionLeave:
		began, err := w.c.History.Now(), w.c.CheckSettled()
		w.remove(nodes[0], w.nodes(), rng)
		if err != nil || w.hasOverlap(began) { // a node that cannot be reached is removed without its queues
			w.timeline.amend(s.kind, nodes[0], func(f *record.Fault) { f.Effects, f.Detail = effects[actionRemoveDead], "(not safe)" })
		}
		time.Sleep(2*time.Second + s.lasts/2)
		w.rejoin(nodes[0], w.others(nodes...))
	case actionRemoveDead, actionReplaceDead, actionRecover, actionRecoverEmpty:
		w.replaceDead(s, nodes, rng)
	case actionWipeOne:
		w.wipeMetadata(nodes[0], s.lasts/2)
		w.remove(nodes[0], w.others(nodes...), rng)
		w.rejoin(nodes[0], w.others(nodes...))
	case actionWipeAll:
		w.wipeAll(nodes, rng)
	case actionNewAddress, actionNewAddresses:
		w.renumber(nodes, s.lasts/2)
	default:
		panic("unknown action " + s.kind)
	}
}

// chooseNodes returns the nodes of an action. In a cluster of two it replaces an action that needs a
// majority without one node by the nearest one that is possible.
func (w *workload) chooseNodes(s *step, rng *rand.Rand) []*simulation.Node {
	all := slices.Clone(w.nodes())
	rng.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	ofTwo := map[stepKind]stepKind{actionRemoveDead: actionRecover, actionReplaceDead: actionRecoverEmpty, actionWipeOne: actionWipeAll}
	if kind, ok := ofTwo[s.kind]; ok && len(all) == 2 {
		s.kind = kind
	}
	switch s.kind {
	case actionJoin:
		return []*simulation.Node{w.c.Nodes[len(all)]}
	case actionRecover, actionRecoverEmpty:
		if last := len(all) - 1; len(all)/2 == 1 && all[0].IsWitness { // a witness refuses to recover the cluster alone
			all[0], all[last] = all[last], all[0]
		}
		return all[len(all)/2:]
	case actionWipeAll, actionNewAddresses:
		return all
	default:
		return []*simulation.Node{w.target(*s, rng)}
	}
}

// listedAs returns the members that have the name of n, in the metadata of another node.
func listedAs(n, on *simulation.Node) []*state.Member {
	p, ok := on.Inspect()
	if !ok {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(p.Meta.Members()), func(m *state.Member) bool { return m.Name != n.FullName() })
}

func hasQuorum(n *simulation.Node) bool {
	p, ok := n.Inspect()
	if !ok {
		return false
	}
	st := p.Meta.Status()
	return st.Quorum && !st.Provisional && !st.Merging && !p.Meta.Stage().IsGivenUp()
}

// remove runs `cluster leave -k` for n on one of the given nodes, until a member confirms the removal.
func (w *workload) remove(n *simulation.Node, via []*simulation.Node, rng *rand.Rand) {
	w.repeat("removing "+n.Name, func() error {
		for _, o := range via {
			if o != n && hasQuorum(o) && len(listedAs(n, o)) == 0 {
				return nil
			}
		}
		if _, err := n.Ended(); errors.Is(err, broker.ErrCopyUsed) && slices.Contains(via, n) { // the program would restart by itself
			w.restart(n)
			return simulation.ErrDown
		}
		return pick(rng, via...).Remove(n.FullName())
	})
	n.ShutOutClients(true)
}

// replaceDead crashes nodes, removes them from the cluster, and lets them join again later.
func (w *workload) replaceDead(s step, dead []*simulation.Node, rng *rand.Rand) {
	for _, n := range dead {
		if w.plan.isStrict {
			w.dropClients(n, clientPatience, rng)
		}
		pick(rng, n.Kill, n.PowerOff)()
		n.ShutOutClients(true)
	}
	time.Sleep(time.Second + s.lasts)
	w.stir()
	alive := w.others(dead...)
	if s.kind == actionRecover || s.kind == actionRecoverEmpty {
		w.isRecovering.Store(true)
		defer w.isRecovering.Store(false)
		alive = []*simulation.Node{w.giveUp(dead, pick(rng, alive...))}
	} else {
		w.remove(dead[0], alive, rng)
	}
	time.Sleep(between(rng, 0, 4*time.Second))
	for _, n := range dead {
		if s.kind == actionReplaceDead || s.kind == actionRecoverEmpty {
			n.Wipe()
		}
	}
	if len(alive) == 1 { // a forced recovery also gives up survivors that could not be reached
		for _, n := range w.others(append(dead, alive[0])...) {
			w.rejoin(n, alive)
		}
	}
	for _, n := range dead {
		w.rejoin(n, alive)
	}
}

// findCurrentHolder returns the node that has everything that n has acknowledged, or 0.
func findCurrentHolder(n *simulation.Node) message.NodeID {
	p, ok := n.Inspect()
	if !ok || !p.Replica.IsCurrent() {
		return 0
	}
	r, _ := p.Meta.Replica(p.Node)
	return r.Holder
}

// giveUp lets a survivor continue without the dead nodes. A majority of the voters may have survived.
// It returns a member of the recovered cluster.
func (w *workload) giveUp(dead []*simulation.Node, survivor *simulation.Node) *simulation.Node {
	var mayBeRunning bool // a recovery has got no answer
	for _, n := range dead {
		w.repeat("giving up "+n.Name, func() error {
			for _, other := range w.others(dead...) { // a recovery gives up every node that is down
				if !other.Running() && (other == survivor || !hasQuorum(survivor)) {
					return errors.Join(simulation.ErrDown, w.startOnce(other))
				}
				if readGeneration(other) > readGeneration(survivor) && survivor.Running() {
					survivor = other
				}
			}
			switch {
			case len(listedAs(n, survivor)) == 0:
				return nil
			case hasQuorum(survivor):
				return survivor.Remove(n.FullName())
			case mayBeRunning && countLinks(survivor) < len(w.others(dead...))-1:
				return errors.New("another node may be recovering the cluster, and a second recovery would split it")
			}
			err := survivor.GiveUp(n.FullName())
			mayBeRunning = err != nil && strings.Contains(err.Error(), "does not answer")
			return err
		})
	}
	return survivor
}

func countLinks(n *simulation.Node) int {
	if p, ok := n.Inspect(); ok {
		return len(p.Port.Linked())
	}
	return 0
}

// readGeneration returns the number of forced recoveries that a running node knows of.
func readGeneration(n *simulation.Node) uint64 {
	if p, ok := n.Inspect(); ok {
		return uint64(p.Port.Identity().Generation.Number)
	}
	return 0
}

// checkSessionsStored returns an error while the sessions of a removed node are not on the disks of their new owners. Only the
// metadata leads to them until then, so the operator must not wipe it.
func (w *workload) checkSessionsStored() error {
	for _, n := range w.nodes() {
		p, ok := n.Inspect()
		if !ok {
			continue
		}
		for _, r := range p.Meta.Replicas() {
			if _, isMember := p.Meta.Member(r.Node); !isMember {
				return fmt.Errorf("%s still needs the copy of a removed node", n.Name)
			}
		}
		for s := range p.Meta.Sessions {
			if s.Durable && s.Owner == p.Node && !p.Queues.HasQueue(s.ID) {
				return fmt.Errorf("%s has not stored %s", n.Name, s.ID)
			}
		}
	}
	return nil
}

// rejoin starts a node and joins it to the cluster of the given members. A node that was removed while it
// was down stops when it notices that, and is started again.
func (w *workload) rejoin(n *simulation.Node, members []*simulation.Node) {
	w.repeat("joining "+n.Name, func() error {
		if !n.Running() {
			n.ShutOutClients(true)
			if err := w.startOnce(n); err != nil {
				return err
			}
		}
		for _, other := range w.others(n) {
			if _, err := other.Ended(); errors.Is(err, broker.ErrCopyUsed) && w.isRecovering.Load() { // the program would restart by itself
				return errors.Join(simulation.ErrDown, w.startOnce(other))
			}
		}
		via := members[w.c.Number(len(members))]
		p, ok := n.Inspect()
		if !ok || !hasQuorum(via) {
			return fmt.Errorf("%s has no quorum, or %s has ended", via.Name, n.Name)
		}
		listed := listedAs(n, via)
		switch {
		case len(listed) > 0 && listed[0].ID != p.Node:
			return errors.Join(errors.New("a former member has its name"), via.Remove(n.FullName()))
		case len(listed) > 0 && hasQuorum(n) && len(listedAs(via, n)) > 0:
			if p.Members.Status.IsCordoned() { // it had cluster.seeds when it learned of its removal
				return p.Members.Status.Uncordon()
			}
			return nil
		default:
			return n.Join(via)
		}
	})
	n.ShutOutClients(false)
}

// wipeMetadata stops a node, and removes its meta/ after a while.
func (w *workload) wipeMetadata(n *simulation.Node, after time.Duration) {
	n.Stop()
	n.ShutOutClients(true)
	time.Sleep(after)
	if err := n.WipeMetadata(); err != nil {
		w.fail(record.KindOperator, "removing meta/ of %s: %v", n.Name, err)
	}
}

// wipeAll creates the cluster again. Clients continue on the nodes that have not been stopped yet.
func (w *workload) wipeAll(nodes []*simulation.Node, rng *rand.Rand) {
	for _, n := range nodes {
		w.wipeMetadata(n, between(rng, 0, 3*time.Second))
	}
	for _, n := range nodes {
		w.restart(n)
	}
	for _, n := range nodes {
		w.repeat("comparing the store of "+n.Name, func() error {
			if _, err := n.Ended(); errors.Is(err, broker.ErrCopyUsed) { // the program would restart by itself
				w.restart(n)
			}
			if p, ok := n.Inspect(); !ok || !p.Replica.AcceptsMessages() {
				return simulation.ErrDown
			}
			return nil
		})
	}
	for _, n := range nodes[1:] {
		w.rejoin(n, nodes[:1])
		n.ShutOutClients(true) // until every node has brought its sessions
	}
	for _, n := range nodes {
		n.ShutOutClients(false)
	}
}

// renumber restarts nodes on new addresses. If all have new ones, they find each other through cluster.seeds.
func (w *workload) renumber(nodes []*simulation.Node, downtime time.Duration) {
	for _, n := range nodes {
		w.stopAtOnce(actionNewAddress, n)
		n.Renumber()
	}
	time.Sleep(downtime)
	var starts sync.WaitGroup // a node may wait for the holder of its second copy
	for _, n := range nodes {
		starts.Go(func() {
			n.HasSeeds = len(nodes) > 1
			w.restart(n)
			n.HasSeeds = false
		})
		time.Sleep(3 * time.Second)
	}
	starts.Wait()
	w.repeat("finding the new addresses", w.c.CheckSettled)
}
