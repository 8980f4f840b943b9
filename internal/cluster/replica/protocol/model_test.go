package protocol_test

import (
	"fmt"
	"slices"

	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/cluster/replica/protocol"
	"github.com/mqadmin/mqadmin/internal/test/search"
)

// The model has one store, its primary and its holder. The real state machines take all decisions, and the real rules of
// state.Replica apply to the metadata. With three nodes, the third one only completes the majority, and never fails.
//
// An action on a node's own disk happens in the same step as its decision, and does not fail. Each call to the other node or to
// the metadata is a step of its own, so any other step can come between the decision and the call.

const (
	primaryNode = 1
	holderNode  = 2
)

// bounds limits a search.
type bounds struct {
	nodes int // at first
	// writes is the number of messages, at most maxWrites.
	writes, takeovers, faults uint8
	kinds                     faultKind
}

const maxWrites = 3

// faultKind is a set of the faults that may happen.
type faultKind uint16

const (
	primaryCrashes faultKind = 1 << iota
	primaryStalls
	holderCrashes
	holderStalls
	cuts
	timeouts
	plannedStops
	lostDisks
	oldImages

	crashes   = primaryCrashes | holderCrashes
	stalls    = primaryStalls | holderStalls
	allFaults = oldImages<<1 - 1
)

// content is the state of a store or of its replica after a commit.
type content struct {
	store, position, copied uint8
	// These were position and copied before the last commit, which tells the holder both.
	formerPosition, formerCopied uint8
	messages                     messageSet
	isSeal                       bool
}

type messageSet uint8

func (s messageSet) has(other messageSet) bool { return other&^s == 0 }

// record is a state.Replica in a few bytes.
type record struct {
	store, log, copied, fenced uint8
	isBehind, mayGoAlone       bool
}

// takeover is a protocol.Takeover in a few bytes.
type takeover struct {
	number, log, position uint8
	basis                 protocol.Basis
}

type runState uint8

const (
	down runState = iota
	running
	stalled
	// refused is for a primary that has ended with instructions for the operator.
	refused
)

type cutState uint8

const (
	notCut cutState = iota
	// linkCut separates the primary from the holder. Of three nodes, both still have a majority.
	linkCut
	// primaryCut separates the primary from both other nodes.
	primaryCut
)

// world is one state of the model. It has small numbers only, so that the search can compare it quickly.
type world struct {
	primary primaryProcess
	holder  holderProcess
	primaryDisk
	holderDisk

	record record
	// late is a proposal that has timed out, and may still be applied.
	late record
	cut  cutState
	// isPair: the cluster has two members, so the primary may go alone. The record follows later.
	isPair bool
	// clock is the last position, and lastLog and lastStore are the last ids.
	clock, lastLog, lastStore uint8

	writes, takeovers, faults uint8 // so far
	evidence
}

// evidence is what the invariants need to know about the past. The state machines never see it.
type evidence struct {
	fault fault
	// positions has the position of each message.
	positions [maxWrites]uint8
	// answered has the messages that the primary has acknowledged. promised also has those that a stand-in may have acknowledged.
	answered, promised messageSet
	// used is the last takeover that was granted, and repeated has the messages that its replica lacked. Their publishers have
	// sent them again, to the stand-in.
	used     takeover
	repeated messageSet
	// isUnannounced: the primary has not learned of that takeover.
	isUnannounced bool
	// mayDiverge: the two sides could not know of each other, or a disk has lost what they knew. Messages may arrive twice then.
	mayDiverge bool
	// hasLeft: the primary has stopped waiting for a holder that could know it, and the replica has not caught up since.
	hasLeft bool
	// isReplicaReset: the holder's disk was lost or put back, and has received nothing since.
	isReplicaReset bool
}

type fault uint8

const (
	noFault fault = iota
	lostMessage
	inexactReplica
	answeredAfterTakeover
	usedOutdatedReplica
	servedEmptyStore
	ignoredTail
	sealedBehind
	unusableReplica
	unreportedRescue
	trustedSilence
	noProgress
)

func (f fault) String() string {
	return [...]string{
		"",
		"an acknowledged message that had a copy is lost",
		"a replica that counts as exact lacks an acknowledged message",
		"the primary has continued from another state than the stand-in",
		"a replica counts as recent although the holder could know better",
		"an empty store has gone alone while its replica had messages",
		"a store that was never alone has not taken the tail of its replica",
		"a sealed replica is recorded as behind",
		"a start that has answered nothing alone has made the replica unusable",
		"the holder has taken a job that the store has, after its last report",
		"the holder hands out all jobs of a primary that may be serving",
		search.NoProgress,
	}[f]
}

// table numbers large values, so that a world needs only their numbers. The zero value has the number 0.
type table[T comparable] struct {
	values  []T
	numbers map[T]uint32
}

func newTable[T comparable]() *table[T] {
	var zero T
	return &table[T]{[]T{zero}, map[T]uint32{zero: 0}}
}

func (t *table[T]) add(v T) uint32 {
	n, ok := t.numbers[v]
	if !ok {
		n = uint32(len(t.values))
		t.values, t.numbers[v] = append(t.values, v), n
	}
	return n
}

// model implements search.Model. Its methods change the world w.
type model struct {
	bounds
	// mayGrow lets a third node join a pair.
	mayGrow bool
	// mayShrink lets the third node leave.
	mayShrink bool
	// removed is the protection that the model does without, if any.
	removed protection
	// sought is the only fault that is reported, if it is set.
	sought    fault
	steps     []step
	primaries *table[protocol.Primary]
	holders   *table[protocol.Holder]
	actions   *table[protocol.PrimaryAction]
	// trace has the events and actions, if isTracing is set.
	isTracing bool
	trace     []traceLine

	w world
}

// step is a transition. try reports whether it is possible, and changes the world if so.
type step struct {
	name string
	kind stepKind
	// fault is the kind of a step that counts against bounds.faults.
	fault faultKind
	try   func(*model) bool
}

type stepKind uint8

const (
	work     stepKind = iota // the nodes do it by themselves
	recovery                 // it ends a fault
	chance                   // it need never happen
)

// newModel returns a model whose replica is current, and has followed its log for a long time.
func newModel(b bounds, removed protection) *model {
	m := &model{
		bounds: b, steps: slices.Concat(primarySteps(), streamSteps(), holderSteps(), networkSteps()),
		primaries: newTable[protocol.Primary](), holders: newTable[protocol.Holder](), actions: newTable[protocol.PrimaryAction](),
	}
	first := content{store: 1, position: 5, copied: 4, formerCopied: 3}
	m.w = world{
		primaryDisk: primaryDisk{store: first, inStep: 1}, holderDisk: holderDisk{replica: first, replicaLog: 1, replicaCopied: 3},
		record: record{store: 1, log: 1, mayGoAlone: b.nodes == 2}, isPair: b.nodes == 2, clock: 5, lastLog: 1, lastStore: 1,
	}
	m.startHolder()
	m.startPrimary()
	m.runWork()
	m.w.record.copied = oldImage.copied
	m.removed = removed
	m.steps = slices.DeleteFunc(m.steps, func(s step) bool { return s.fault&^b.kinds != 0 })
	return m
}

// oldImage is an early state of the store and its replica. It has followed the log oldImageLog.
var oldImage = content{store: 1, position: 2, copied: 1}

const oldImageLog = 1<<4 | 1

func networkSteps() []step {
	cutTo := func(c cutState) func(*model) bool {
		return func(m *model) bool {
			if m.w.cut != notCut || c == primaryCut && m.w.isPair {
				return false
			}
			m.w.cut = c
			return true
		}
	}
	return []step{
		{"cut the link", chance, cuts, cutTo(linkCut)},
		{"cut the primary off", chance, cuts, cutTo(primaryCut)},
		{"add the third node", chance, 0, func(m *model) bool {
			if m.mayGrow && m.isLinked() {
				m.w.isPair = false
			}
			return true
		}},
		{"remove the third node", chance, 0, func(m *model) bool {
			if m.mayShrink && m.isLinked() {
				m.w.isPair = true
				m.adaptRecord()
			}
			return true
		}},
		{"heal", recovery, 0, func(m *model) bool {
			m.w.cut = notCut
			return true
		}},
		{"apply the late proposal", chance, 0, func(m *model) bool {
			hasMajority := !m.w.isPair || m.isLinked()
			if m.w.late == (record{}) || !hasMajority {
				return false
			}
			m.commitRecord(m.w.late)
			return true
		}},
	}
}

func (m *model) isLinked() bool {
	return m.w.cut == notCut && m.w.primary.run == running && m.w.holder.run == running
}

// hasMajority is for the primary.
func (m *model) hasMajority() bool {
	if m.w.isPair {
		return m.isLinked()
	}
	return m.w.cut != primaryCut
}

func (m *model) expand(r record) state.Replica {
	return state.Replica{
		Node: primaryNode, Holder: holderNode, Store: uint64(r.store), Log: expandLog(r.log), Copied: uint64(r.copied), Fenced: uint64(r.fenced),
		Behind: r.isBehind, MayGoAlone: r.mayGoAlone,
	}
}

// The id of a log has its series in the low bits, and its number in that series above them.
const seriesMask = 15

func expandLog(log uint8) uint64 {
	return uint64(log&seriesMask) + uint64(log>>4)*protocol.NextLog(0)
}

func compactLog(log uint64) uint8 {
	short := uint8(log) | uint8(log/protocol.NextLog(0))<<4
	if expandLog(short) != log {
		panic("the model has run out of ids for logs")
	}
	return short
}

func isSameSeries(a, b uint8) bool { return a&seriesMask == b&seriesMask }

func compact(r state.Replica) record {
	return record{uint8(r.Store), compactLog(r.Log), uint8(r.Copied), uint8(r.Fenced), r.Behind, r.MayGoAlone}
}

func (m *model) commitRecord(proposed record) bool {
	if m.removed == refusalOfBehind {
		proposed.fenced = m.w.record.fenced
	}
	next, ok := m.expand(m.w.record).Replace(m.expand(proposed))
	m.w.record, m.w.late = compact(next), record{}
	m.adaptRecord()
	return ok
}

func (m *model) adaptRecord() {
	if m.w.isPair && m.removed != inexactInPair {
		m.w.record = compact(m.expand(m.w.record).AdaptToMembers(2))
	}
}

// take applies a step, and reports whether the world has changed.
func (m *model) take(s step) bool {
	if s.fault != 0 && m.w.faults == m.faults {
		return false
	}
	before, lines := m.w, len(m.trace)
	if !s.try(m) || m.w == before {
		m.w, m.trace = before, m.trace[:lines]
		return false
	}
	if s.fault != 0 {
		m.w.faults++
	}
	m.runCommitter()
	return true
}

// runWork lets the nodes work in a fixed order, until they are idle or only repeat themselves.
func (m *model) runWork() {
	seen := map[world]bool{m.w: true}
	for isBusy := true; isBusy; {
		isBusy = false
		for _, s := range m.steps {
			if s.kind == work && m.take(s) && !seen[m.w] {
				seen[m.w], isBusy = true, true
			}
		}
	}
}

func (m *model) Next(w world, visit func(search.Step, world)) {
	for _, s := range m.steps {
		m.w = w
		if m.take(s) {
			visit(search.Step{Name: s.name, IsChance: s.kind == chance}, m.w)
		}
	}
}

func (m *model) FindFault(w world) string {
	m.w = w
	if !w.findCopies().has(w.promised) {
		m.report(lostMessage)
	}
	if m.expand(w.record).IsExact() && !w.isReplicaReset && !w.replica.messages.has(w.answered) {
		m.report(inexactReplica)
	}
	if w.primary.isSealed && w.record.isBehind {
		m.report(sealedBehind)
	}
	if onlyRestarts := m.kinds&^(primaryCrashes|plannedStops) == 0; onlyRestarts && m.holderState() < protocol.StateCurrent {
		m.report(unusableReplica)
	}
	return m.w.fault.String()
}

// findCopies returns the messages that are on some disk.
func (w *world) findCopies() messageSet { return w.store.messages | w.replica.messages | w.rescued }

// forgetDestroyed follows a fault of a disk. Nobody can keep a message whose last copy was there.
func (w *world) forgetDestroyed() {
	w.answered &= w.findCopies()
	w.promised &= w.findCopies()
	w.mayDiverge = true
}

// IsSettled is true when the replica is current and could be taken over, or when the operator has been asked.
func (m *model) IsSettled(w world) bool {
	m.w = w
	p := w.primary
	if p.run == refused {
		return true
	}
	isIdle := m.isLinked() && p.pending == 0 && p.commit.position == 0
	isInStep := !p.isOpen && p.stream == working && w.inStep == p.log && w.replica == w.store
	return isIdle && isInStep && w.record.mayGoAlone == w.isPair && m.holderState() == protocol.StateCurrent
}

func (m *model) report(f fault) {
	isSought := m.sought == noFault || m.sought == f
	if isSought && m.w.fault == noFault {
		m.w.fault = f
	}
}

type traceLine struct {
	node string
	item any
}

func (m *model) log(node string, item any) {
	if m.isTracing {
		m.trace = append(m.trace, traceLine{node, item})
	}
}

func (m *model) logf(node, format string, args ...any) {
	if m.isTracing {
		m.log(node, fmt.Sprintf(format, args...))
	}
}
