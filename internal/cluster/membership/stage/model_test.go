package stage_test

import (
	"math/bits"

	"github.com/mqadmin/mqadmin/internal/cluster/membership/stage"
	"github.com/mqadmin/mqadmin/internal/test/search"
)

// In the model, each node repeats one `cluster join` for ever. The real Stage and ChooseMove take the decisions. The steps between
// them follow membership.Joiner, and each call to another node is a step of its own. The metadata of a cluster is one value that
// all its members see at once, and a node that crashes restarts in the same step.

const (
	maxNodes  = 4
	maxFaults = 3
)

// progress is the last step of a node's attempt, up to its commit.
type progress uint8

const (
	idle progress = iota
	checked
	begun
	confirmed
	setAside
	calling
	admitted
	imported
)

type attempt struct {
	progress progress
	// discovery was in the cluster target at the time of the checks.
	discovery, target uint8
}

type node struct {
	attempt
	stage   stage.Stage
	cluster uint8
	// guest is the node that this one is admitting, if any.
	guest nodeSet
}

type nodeSet uint8

func only(n uint8) nodeSet         { return 1 << n }
func (s nodeSet) has(n uint8) bool { return s&only(n) != 0 }
func (s nodeSet) count() int       { return bits.OnesCount8(uint8(s)) }

type cluster struct {
	members, newcomers nodeSet
	hasObjects         bool
}

type world struct {
	nodes [maxNodes]node
	// clusters has the first cluster of each node, and one for each node that leaves.
	clusters [maxNodes + maxFaults]cluster
	faults   uint8 // that may still happen
	fault    string
}

// The faults of the model.
const (
	leftBehind   = "a node gives up a cluster that has other members"
	wrongCluster = "a node is admitted to a cluster that it has not checked"
	lostObjects  = "a node reads metadata without its objects"
	earlyService = "a newcomer counts as settled"
)

// protection is a rule that a search can do without.
type protection string

const (
	admittingStage protection = "an admission excludes a join"
	secondCount    protection = "the members are counted again in Preparing"
	clusterCheck   protection = "Admit names the cluster"
	earlyImport    protection = "the import precedes the commit"
	invitation     protection = "a member invites a node that is alone"
	newcomerExpiry protection = "the leader removes a silent newcomer"
	mergeRecord    protection = "a pending merge is on disk"
)

type model struct {
	// goals has the discovery node of each node. A node that names itself runs no command.
	goals   []uint8
	removed protection
}

// begin returns standalone nodes, of which the first has objects.
func (m *model) begin(faults uint8) world {
	w := world{faults: faults}
	for n := range uint8(len(m.goals)) {
		w.nodes[n].cluster, w.clusters[n] = n, cluster{members: only(n), hasObjects: n == 0}
	}
	return w
}

func (w *world) clusterOf(n uint8) *cluster { return &w.clusters[w.nodes[n].cluster] }
func (w *world) isMember(n uint8) bool      { return w.clusterOf(n).members.has(n) }

func (w *world) sideOf(n uint8) stage.Side {
	if w.nodes[n].stage.IsGivenUp() {
		return stage.Side{}
	}
	c := w.clusterOf(n)
	return stage.Side{Partners: (c.members &^ c.newcomers &^ only(n)).count(), Newcomers: (c.newcomers &^ only(n)).count()}
}

func (w *world) advance(n uint8, e stage.Event) bool {
	before := w.nodes[n].stage
	w.nodes[n].stage = before.Next(e)
	return w.nodes[n].stage != before
}

func (w *world) endAttempt(n uint8) {
	w.advance(n, stage.Abort)
	w.advance(n, stage.EndJoin)
	w.nodes[n].attempt = attempt{}
}

func (c *cluster) remove(n uint8) { c.members, c.newcomers = c.members&^only(n), c.newcomers&^only(n) }

// check begins an attempt of n, or of the node that it invites.
func (w *world) check(n, other uint8, mayInvite bool) {
	self, theirs := &w.nodes[n], w.nodes[other]
	isTogether := self.cluster == theirs.cluster && !self.stage.IsGivenUp()
	if self.progress != idle || self.stage.IsJoining() || theirs.stage.IsJoining() || isTogether {
		return
	}
	switch move := stage.ChooseMove(w.sideOf(n), w.sideOf(other)); {
	case move == stage.Join && w.isMember(other):
		self.attempt = attempt{checked, other, theirs.cluster}
	case move == stage.Invite && mayInvite:
		w.check(other, n, false)
	}
}

// proceed takes the next step of an attempt.
func (m *model) proceed(w *world, n uint8) {
	self := &w.nodes[n]
	other, target, ok := &w.nodes[self.discovery], &w.clusters[self.target], true
	switch self.progress {
	case idle:
		return
	case checked:
		ok = w.advance(n, stage.BeginJoin) && (w.sideOf(n) == stage.Side{} || m.removed == secondCount)
	case begun:
		ok = !other.stage.IsJoining()
	case confirmed:
		ok = w.advance(n, stage.SetAside)
	case setAside:
		ok = other.guest == 0 && w.isMember(self.discovery) && (other.cluster == self.target || m.removed == clusterCheck)
		ok = ok && (m.removed == admittingStage || w.advance(self.discovery, stage.BeginAdmission))
		if ok {
			other.guest = only(n)
		}
		if ok && other.cluster != self.target {
			w.fault = wrongCluster
		}
	case calling:
		if other.guest.has(n) {
			return
		}
		ok = target.members.has(n)
	case admitted:
		target.hasObjects = target.hasObjects || w.clusterOf(n).hasObjects && m.removed != earlyImport
	case imported: // the node may not know yet that it was removed again
		if w.isMember(n) && w.clusterOf(n).hasObjects && !target.hasObjects {
			w.fault = lostObjects
		}
		w.advance(n, stage.Commit)
		self.cluster, self.attempt = self.target, attempt{}
		return
	}
	self.progress++
	if !ok {
		w.endAttempt(n)
	}
}

// offer is a step of one node. It counts only if it changes the world.
type offer func(name string, isPossible bool, change func(*world))

// Next implements search.Model.
func (m *model) Next(from world, visit func(search.Step, world)) {
	w := new(world)
	for n := range uint8(len(m.goals)) {
		offerAt := func(faults uint8) offer {
			return func(name string, isPossible bool, change func(*world)) {
				if !isPossible || faults > from.faults {
					return
				}
				*w = from
				change(w)
				if *w != from {
					w.faults -= faults
					visit(search.Step{Name: name, Of: int(n), IsChance: faults > 0}, *w)
				}
			}
		}
		m.offerWork(&from, n, offerAt(0))
		m.offerFaults(&from, n, offerAt(1))
	}
}

func (m *model) offerWork(from *world, n uint8, do offer) {
	self, own := from.nodes[n], from.clusterOf(n)
	do("check", m.goals[n] != n, func(w *world) { w.check(n, m.goals[n], m.removed != invitation) })
	do("proceed", true, func(w *world) { m.proceed(w, n) })
	do("add the guest", self.guest != 0, func(w *world) {
		if c := w.clusterOf(n); w.isMember(n) {
			c.newcomers |= self.guest &^ c.members
			c.members |= self.guest
		}
		w.nodes[n].guest = 0
		w.advance(n, stage.EndAdmission)
	})
	do("replace the view", from.isMember(n), func(w *world) { w.advance(n, stage.ReplaceView) })
	do("announce", self.stage.IsMerging(), func(w *world) { w.clusterOf(n).newcomers &^= only(n) })
	do("merge", from.isMember(n) && !own.newcomers.has(n), func(w *world) { w.advance(n, stage.FinishMerge) })
	do("end the join", self.progress == idle, func(w *world) { w.advance(n, stage.EndJoin) })
	do("learn of the recovery", !from.isMember(n), func(w *world) { w.advance(n, stage.GiveUp) })
	for other := range uint8(len(m.goals)) {
		do("return", self.stage == stage.GivenUp && other != n, func(w *world) { w.check(n, other, false) })
	}
	for id := range uint8(len(from.clusters)) {
		isHeard := self.stage.IsCopying() && self.target == id || self.cluster == id && !self.stage.IsGivenUp()
		do("expire", from.clusters[id].newcomers.has(n) && !isHeard && m.removed != newcomerExpiry, func(w *world) { w.clusters[id].remove(n) })
	}
}

func (m *model) offerFaults(from *world, n uint8, fail offer) {
	self := from.nodes[n]
	fail("interrupt", self.progress != idle, func(w *world) { w.endAttempt(n) })
	fail("crash", true, func(w *world) {
		w.nodes[n] = node{cluster: self.cluster, stage: stage.AtStart(self.stage.IsMerging() && m.removed != mergeRecord, self.stage.IsGivenUp())}
	})
	hasPartner := from.isMember(n) && from.sideOf(n).Partners > 0
	fail("recover without", hasPartner, func(w *world) {
		w.clusterOf(n).remove(n)
		for member := range uint8(len(m.goals)) { // the cluster had no majority, so its admissions have failed
			if w.nodes[member].cluster == self.cluster {
				w.nodes[member].guest = 0
				w.advance(member, stage.EndAdmission)
			}
		}
	})
	fail("remove", hasPartner, func(w *world) {
		w.clusterOf(n).remove(n)
		w.nodes[n] = node{cluster: maxNodes + w.faults - 1}
		w.clusterOf(n).members = only(n)
	})
}

// FindFault implements search.Model.
func (m *model) FindFault(w world) string {
	for n := range uint8(len(m.goals)) {
		switch s := w.nodes[n].stage; {
		case s.IsCopying() && w.sideOf(n) != stage.Side{}:
			return leftBehind
		case s.IsSettled() && w.clusterOf(n).newcomers.has(n):
			return earlyService
		}
	}
	return w.fault
}

// IsSettled implements search.Model: each command has reached its goal, or is between two established clusters.
func (m *model) IsSettled(w world) bool {
	for i, goal := range m.goals {
		n := uint8(i)
		if w.nodes[n].stage != stage.Settled || !w.isMember(n) || w.clusterOf(n).newcomers != 0 {
			return false
		}
		areEstablished := w.clusterOf(n).members.count() > 1 && w.clusterOf(goal).members.count() > 1
		if w.nodes[n].cluster != w.nodes[goal].cluster && !areEstablished {
			return false
		}
	}
	return true
}
