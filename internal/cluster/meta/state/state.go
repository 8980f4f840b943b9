// Package state is the state machine of the replicated metadata: members, registrations of sessions,
// subscriptions, routes, shared groups, retained messages, users, ACL rules, bans, API keys and settings. State is a
// pure function of the commands applied to it, so every member that applies the same log has the same
// state. View is the part that other packages read.
//
// Apply executes one command: admit detects duplicate commands, and applyOp calls the method of the
// command, which is in the file of its subject (session.go, subs.go, member.go, …). That method replaces
// values in the trees of the View and emits events for the observers.
//
// For the state to be a pure function, the package reads no clock, random number, file or configuration, starts no
// goroutine, and does not import Raft; golangci-lint checks its imports. Everything that differs
// between members is in the commands. Package meta replicates them.
package state

import (
	"errors"
	"fmt"
	"math"

	"github.com/mqadmin/mqadmin/internal/base/sorted"
	"github.com/mqadmin/mqadmin/internal/cluster/account"
	"github.com/mqadmin/mqadmin/internal/cluster/ban"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/metapb"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// State is the state machine: a View, and the methods that apply commands to it. Values in its trees are replaced and never changed, so Copy
// takes the same short time for any size. It is not safe for concurrent use.
type State struct {
	View
	// local is true for a provisional view, which applies commands that no quorum has committed. It checks no sequences, does not advance
	// its index, and gives out epochs with an OverlayIndex.
	local bool
	// events are those of the commands applied since TakeEvents.
	events []Event
	// payloads gets the large retained payloads; nil keeps them in memory. It changes the result of no command.
	payloads message.PayloadStore
	// sibling is set by ShareWith, and may be nil. It changes the result of no command either.
	sibling *View
}

// Origin is what the state machine remembers about the commands of one node, in order to apply each of them exactly once. It outlasts
// the membership of the node.
//
// For example, with Incarnation 3, Sequence 10 and Fenced 2, admit accepts only sequence 11 of incarnation 3, or sequence 1 of a later
// incarnation.
type Origin struct {
	// Incarnation is the latest one of the node that the state knows. Commands of earlier ones are refused.
	Incarnation uint32
	// Sequence is that of the last command that was applied for Incarnation, or 0.
	Sequence uint64
	// Fenced is the highest incarnation that was declared down or removed. Its commands are refused too.
	Fenced uint32
	// RemovedName is the name that the node had when it was last removed from the cluster, or empty.
	RemovedName string
}

// Result is the answer to the proposer of a command.
type Result struct {
	// Index is that of the log entry.
	Index uint64
	// Refused says that admit has rejected the command, so it has not used up its sequence. Any other command has, even if Err is set.
	Refused bool
	// Err is the reason why the command had no effect, or not the whole effect. It is the same on every member.
	Err error
	// Registration is the answer to a registration or an import. It is nil after most errors.
	Registration *Registration
	// Existed reports for each item of the command, such as a filter, whether it existed before. It is empty in a result of
	// ResultInSnapshot.
	Existed []bool
}

// New returns the state before the first command. payloads may be nil.
func New(payloads message.PayloadStore) *State {
	return &State{payloads: payloads, View: View{
		members:       sorted.NewMap[message.NodeID, *Member](),
		sessions:      sorted.NewMap[string, *Session](),
		subs:          newSubTable(),
		usage:         sorted.NewMap[string, Usage](),
		connections:   sorted.NewMap[string, int32](),
		routes:        sorted.NewMap[string, route](),
		memberships:   sorted.NewMapOfMutables[string](memberships.Copy),
		retained:      newRetainedTree(),
		tombstones:    sorted.NewMap[string, tombstone](),
		origins:       sorted.NewMap[message.NodeID, Origin](),
		keys:          sorted.NewMap[string, *Key](),
		settings:      sorted.NewMap[string, string](),
		wills:         sorted.NewMap[string, *Will](),
		orphanedWills: sorted.NewMap[string, *Will](),
		bans:          sorted.NewMap[string, *ban.Ban](),
		replicas:      sorted.NewMap[message.NodeID, Replica](),
		declared:      sorted.NewMap[string, declared](),
		owners:        sorted.NewMap[Entry, string](),
		accounts:      account.NewTable(),
	}}
}

// Copy returns a second state. Both share all data until one of them changes.
func (s *State) Copy() *State {
	c := *s
	c.members = s.members.Copy()
	c.sessions = s.sessions.Copy()
	c.subs = s.subs.copy()
	c.usage = s.usage.Copy()
	c.connections = s.connections.Copy()
	c.routes = s.routes.Copy()
	c.memberships = s.memberships.Copy()
	c.retained = s.retained.Copy()
	c.tombstones = s.tombstones.Copy()
	c.origins = s.origins.Copy()
	c.keys = s.keys.Copy()
	c.settings = s.settings.Copy()
	c.bans = s.bans.Copy()
	c.events = nil
	c.wills = s.wills.Copy()
	c.orphanedWills = s.orphanedWills.Copy()
	c.replicas = s.replicas.Copy()
	c.declared = s.declared.Copy()
	c.owners = s.owners.Copy()
	return &c
}

// SetLocal makes the state apply commands without a quorum from now on.
func (s *State) SetLocal() { s.local = true }

// TakeEvents returns the events since the last call.
func (s *State) TakeEvents() []Event {
	e := s.events
	s.events = nil
	return e
}

// emit adds an event for TakeEvents.
func (s *State) emit(e Event) { s.events = append(s.events, e) }

// Apply applies one command. An error means that the node must stop. A refused command returns the
// reason in its result, which is the same on every node.
func (s *State) Apply(index uint64, c *metapb.Command) (Result, error) {
	if c.GetOp() == nil {
		return Result{}, fmt.Errorf("applying index %d: %w", index, ErrUnknownCommand)
	}
	if !s.local {
		s.index = index
		if err := s.admit(c); err != nil {
			return Result{Index: index, Refused: true, Err: err}, nil //nolint:nilerr // a refusal is a result, not a failure of the node
		}
	}
	s.stamp = max(s.stamp, c.GetStamp())
	r, err := s.applyOp(c)
	r.Index = s.index
	return r, err
}

// admit checks the origin, incarnation and sequence of a command. The first command of a new
// incarnation deletes what depended on earlier ones.
func (s *State) admit(c *metapb.Command) error {
	if c.GetBeginGeneration() != nil { // written by Recover, without a sequence
		return nil
	}
	node := message.NodeID(c.GetOrigin())
	if _, ok := s.members.Get(node); !ok && c.GetBootstrap() == nil {
		return ErrNoMember
	}
	o, _ := s.origins.Get(node)
	inc := c.GetIncarnation()
	switch {
	case inc <= o.Fenced || inc < o.Incarnation:
		return ErrFenced
	case inc > o.Incarnation:
		if c.GetSequence() != 1 {
			return ErrGap
		}
		o.Incarnation, o.Sequence = inc, 0
		s.endIncarnations(node, inc, c.GetWall(), false)
		s.endJoining(node)
	}
	switch seq := c.GetSequence(); {
	case seq <= o.Sequence:
		return errOldDuplicate
	case seq > o.Sequence+1:
		return ErrGap
	}
	o.Sequence++
	s.origins.Set(node, o)
	return nil
}

// applyOp applies the operation of an admitted command.
func (s *State) applyOp(c *metapb.Command) (Result, error) {
	switch op := c.GetOp().(type) {
	case *metapb.Command_Bootstrap:
		return s.bootstrap(c, op.Bootstrap), nil
	case *metapb.Command_PutMember:
		return s.putMember(c, op.PutMember.GetMember()), nil
	case *metapb.Command_DropMember:
		return s.dropMember(c, message.NodeID(op.DropMember.GetId())), nil
	case *metapb.Command_Retire:
		return Result{Err: s.checkEmpty(message.NodeID(c.GetOrigin()), op.Retire)}, nil
	case *metapb.Command_NodeUp:
		return s.nodeUp(c, op.NodeUp), nil
	case *metapb.Command_NodeDown:
		return s.nodeDown(c, op.NodeDown), nil
	case *metapb.Command_Register:
		return s.register(c, op.Register), nil
	case *metapb.Command_Release:
		return s.endRegistration(c, op.Release), nil
	case *metapb.Command_DeleteSession:
		return s.deleteSession(c, op.DeleteSession), nil
	case *metapb.Command_Subscribe:
		return s.subscribe(c, op.Subscribe), nil
	case *metapb.Command_Unsubscribe:
		return s.unsubscribe(c, op.Unsubscribe), nil
	case *metapb.Command_SetRoute:
		s.setCleanRoutes(c, op.SetRoute.GetMountpoint(), true, op.SetRoute.GetFilter(), op.SetRoute.GetMore())
	case *metapb.Command_ClearRoute:
		s.setCleanRoutes(c, op.ClearRoute.GetMountpoint(), false, op.ClearRoute.GetFilter(), op.ClearRoute.GetMore())
	case *metapb.Command_JoinShared:
		return s.joinShared(c, op.JoinShared), nil
	case *metapb.Command_LeaveShared:
		return s.leaveShared(c, op.LeaveShared), nil
	case *metapb.Command_SetRetained:
		return s.setRetained(c, op.SetRetained.GetMessage(), false), nil
	case *metapb.Command_DeleteRetained:
		return s.deleteRetained(c, op.DeleteRetained), nil
	case *metapb.Command_StrikeSource:
		return s.removeSource(op.StrikeSource), nil
	case *metapb.Command_AddSource:
		s.addSource(op.AddSource)
	case *metapb.Command_NoteUser:
		return s.recordUser(op.NoteUser), nil
	case *metapb.Command_SetHalf:
		return s.setHalf(op.SetHalf), nil
	case *metapb.Command_ImportSession:
		return s.importSession(c, op.ImportSession), nil
	case *metapb.Command_ImportRetained:
		return s.setRetained(c, op.ImportRetained.GetMessage(), true), nil
	case *metapb.Command_TrimTombstones:
		s.trimTombstones(op.TrimTombstones.GetIndex())
	case *metapb.Command_PutKey:
		return s.putKey(op.PutKey.GetKey()), nil
	case *metapb.Command_DropKey:
		return s.dropKey(op.DropKey), nil
	case *metapb.Command_RaiseLevel:
		return s.raiseLevel(op.RaiseLevel.GetLevel()), nil
	case *metapb.Command_BeginGeneration:
		s.beginGeneration(c, op.BeginGeneration)
	case *metapb.Command_ChangeSettings:
		s.changeSettings(op.ChangeSettings)
	case *metapb.Command_DropWill:
		s.dropWill(op.DropWill)
	case *metapb.Command_PutBan:
		return s.putCurrentBan(c, op.PutBan.GetBan()), nil
	case *metapb.Command_DropBan:
		return s.dropBan(op.DropBan), nil
	case *metapb.Command_Provision:
		return s.provision(c), nil
	case *metapb.Command_PutGroup:
		return s.putGroup(c, op.PutGroup), nil
	case *metapb.Command_ReserveStop:
		s.reserveStop(c)
	case *metapb.Command_SetRestore:
		return s.setRestore(op.SetRestore), nil
	default:
		return s.applyReplicaOp(c)
	}
	return Result{}, nil
}

// applyReplicaOp is applyOp for the records of second copies.
func (s *State) applyReplicaOp(c *metapb.Command) (Result, error) {
	switch op := c.GetOp().(type) {
	case *metapb.Command_PutReplica:
		return s.putReplica(c, op.PutReplica.GetReplica()), nil
	case *metapb.Command_FenceReplica:
		return s.fenceReplica(op.FenceReplica), nil
	case *metapb.Command_DropReplica:
		s.dropReplica(op.DropReplica)
	case *metapb.Command_CopySource:
		return s.copySource(c, op.CopySource), nil
	default:
		return Result{}, fmt.Errorf("applying index %d: %T: %w", s.index, c.GetOp(), ErrUnknownCommand)
	}
	return Result{}, nil
}

// ResultInSnapshot returns the result of a command that this node has not applied itself, because it received a snapshot that already
// contains the command. The real result is unknown. Only that of a registration can be reconstructed from the session.
func (s *State) ResultInSnapshot(c *metapb.Command) Result {
	r := c.GetRegister()
	if r == nil {
		return Result{Index: s.index}
	}
	cur, err := s.findSession(r.GetMountpoint(), r.GetClient(), nil)
	if cur == nil {
		return Result{Index: s.index, Err: err}
	}
	if cur.OverlayIndex != OverlayIndex(c.GetStamp()) || cur.Owner != stampOf(c).Node {
		return Result{Index: s.index, Err: ErrSuperseded}
	}
	res := s.registrationResult(cur, false)
	res.Index = s.index
	return res
}

// stampOf returns the command's stamp.
func stampOf(c *metapb.Command) Stamp {
	return Stamp{Time: c.GetStamp(), Node: message.NodeID(c.GetOrigin())}
}

// isOverlayMerge reports whether a command from a netsplit is now being applied to the committed state.
//
// Such a command is applied twice: to the provisional view of its node when the client makes it, and to the committed state after the
// netsplit. By then, other nodes may have changed the same value. The command must not simply overwrite that, so the later stamp wins.
func (s *State) isOverlayMerge(c *metapb.Command) bool { return c.GetOverlay() && !s.local }

// changeStamp returns the stamp to store with a change. With a quorum, the order of the log decides, so the result is later than the
// stamp that it replaces even if the clock of the proposer is behind. A command from a netsplit keeps its own stamp.
func (s *State) changeStamp(c *metapb.Command, replaced Stamp) Stamp {
	st := stampOf(c)
	if !s.isOverlayMerge(c) && replaced.After(st) {
		st.Time = replaced.Time + 1
	}
	return st
}

// OverlayIndex returns the Index of an epoch given out without a quorum. It is higher than all Raft
// indexes, and ordered by stamp.
func OverlayIndex(stamp uint64) uint64 { return 1<<63 | stamp&math.MaxInt64 }

// newEpoch returns the epoch of the registration in a command.
func (s *State) newEpoch(c *metapb.Command) message.Epoch {
	e := message.Epoch{Cluster: s.cluster, Generation: s.generation.Number, Index: s.index}
	if s.local {
		e.Index = OverlayIndex(c.GetStamp())
	}
	return e
}

// Errors of commands that the state machine refuses.
var (
	// ErrNoSession: the session is not registered.
	ErrNoSession = errors.New("no such session")
	// ErrStaleEpoch: the session has a later registration than that epoch.
	ErrStaleEpoch = errors.New("session was taken over")
	// ErrSuperseded: a session registered without a quorum had a later registration in the cluster.
	ErrSuperseded = errors.New("a newer connection of the client has taken over the session")
	// ErrFenced: the incarnation was declared down; its commands are refused.
	ErrFenced = errors.New("incarnation is fenced")
	// ErrUnknownCommand: the log has a command of a newer version. The node must stop, because
	// members that skip a command would diverge.
	ErrUnknownCommand = errors.New("the cluster's metadata log contains an unknown command, because this node runs an older version " +
		"than the node that wrote it")
	// ErrOldMember: the version of a node is too old for the level of the cluster, or for the level to which that should rise.
	ErrOldMember = errors.New("a node runs a version that is too old for this; upgrade it first")
	// ErrNoMember: no such node in the cluster.
	ErrNoMember = errors.New("no such member")
	// ErrNotEmpty: the planned removal of a node would delete messages.
	ErrNotEmpty = errors.New("its removal could delete messages")
	// ErrSameEntry: an earlier command of the same log entry has registered the session. The caller
	// proposes the registration again, because the index of the entry is the epoch.
	ErrSameEntry = errors.New("the same metadata log entry registers the session twice")
	// ErrGap: an earlier command of the proposer is missing.
	ErrGap = errors.New("command skips a sequence")

	errBootstrapped = errors.New("the cluster already has an id")
	errNotShared    = errors.New("not a shared subscription filter")
	errOldDuplicate = errors.New("the metadata change was already applied")
)
