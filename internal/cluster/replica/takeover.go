package replica

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/mqadmin/mqadmin/internal/cluster/clusterpb"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/cluster/peer"
	"github.com/mqadmin/mqadmin/internal/cluster/replica/protocol"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/storage/atomicfile"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// Takeover is the record that precedes each use of a replica.
type Takeover = protocol.Takeover

// Errors of a takeover.
var (
	// ErrNoReplica means that this node has no usable replica of a store.
	ErrNoReplica = errors.New("this node has no current copy of the message store")
	// ErrTakeoverEnded means that the replica has changed since Holder.TakeOver, usually because its node has returned.
	ErrTakeoverEnded = errors.New("the takeover of the second copy has ended")
)

// TakeoverRequest names the replica of a node that is down or was removed.
type TakeoverRequest struct {
	Node message.NodeID
	// AcceptsStale permits the use of a replica that is not known to be recent. Nothing is lost if the node has gone on alone
	// and returns, but messages may then be delivered twice.
	AcceptsStale bool
}

// TakeOver returns the takeover that is in force for a replica, or begins one. The replica then accepts no further entry of its
// log, and stays usable until its node returns, even if this node stalls or restarts. The error is ErrNoReplica if the metadata
// names another holder, or the state of the replica does not permit a takeover.
func (h *Holder) TakeOver(req TakeoverRequest) (Takeover, error) {
	purpose := protocol.ServeIfCurrent
	if req.AcceptsStale {
		purpose = protocol.ServeEvenIfStale
	}
	replica := h.find(req.Node)
	defer lock(replica.control)()
	if f := replica.follower.Load(); f != nil {
		f.storeDeferred() // the connection of a node that has lost its power is still open
	}
	answer, err := replica.handle(protocol.TakeoverRequested{Purpose: purpose})
	return answer.Takeover, err
}

// Status describes a replica on its holder.
type Status struct {
	State protocol.State
	// Takeover is set in protocol.StateTakenOver.
	Takeover Takeover
	// IsSealed: the node has stopped in order, and has not been heard of since. It stays set during a takeover.
	IsSealed bool
}

// Describe returns the status of a node's replica. It changes nothing, and waits for one write to the replica at most.
func (h *Holder) Describe(node message.NodeID) Status {
	replica := h.find(node)
	defer lock(replica.disk)()
	view, _ := replica.readView() // an unreadable replica is in StateNone
	status := Status{State: replica.state.State(view), IsSealed: replica.state.IsSealed(view)}
	if status.State == protocol.StateTakenOver {
		status.Takeover = replica.state.InForce(view)
	}
	return status
}

// HasTakeover reports whether a takeover may be in force for a node's replica, even if that is behind now.
func (h *Holder) HasTakeover(node message.NodeID) bool {
	replica := h.find(node)
	defer lock(replica.disk)()
	view, _ := replica.readView() // the condition shows an error
	return view.Replica.Condition == protocol.Unreadable || replica.state.InForce(view).Log != 0
}

// Frozen is a checkpoint of a replica that was taken over.
type Frozen struct {
	Takeover
	// Dir can be opened as a message store. The caller deletes it.
	Dir string
	// Ended is closed when the node has returned and begins another log, or the replica is deleted.
	Ended <-chan struct{}
	// IsIncomplete: the replica was damaged, and has lost records.
	IsIncomplete bool
}

// Freeze returns a checkpoint of a replica, or the readable records of a damaged one. t must be a result of TakeOver.
func (h *Holder) Freeze(node message.NodeID, t Takeover) (Frozen, error) {
	return h.find(node).freeze(protocol.CheckpointRequested{Takeover: t})
}

// freeze handles a request that is answered with a takeover, and takes a checkpoint before another log can begin.
func (r *storedReplica) freeze(request protocol.HolderEvent) (Frozen, error) {
	defer lock(r.control)()
	answer, err := r.handle(request)
	if err != nil {
		return Frozen{}, err
	}
	defer lock(r.disk)()
	frozen := Frozen{Takeover: answer.Takeover, Ended: r.thawed.Next()}
	if frozen.Basis == protocol.BasisDamaged {
		frozen.Dir, frozen.IsIncomplete, err = r.salvage()
	} else if err = r.open(); err == nil {
		frozen.Dir, err = r.checkpoint("standin")
	}
	return frozen, err
}

// mirrorTakeover writes a takeover to the metadata, however slow the majority is.
func (r *storedReplica) mirrorTakeover(t Takeover) error {
	hasMajority := func() bool { return r.cfg.Metadata.Status().Quorum }
	err := runWhile(context.Background(), callTimeout, hasMajority, func(ctx context.Context) error {
		return r.cfg.Metadata.FenceReplica(ctx, state.Replica{Node: r.node, Log: t.Log, Fenced: uint64(t.Position)})
	})
	if errors.Is(err, state.ErrSuperseded) {
		return ErrNoReplica
	}
	return err
}

// Two files beside a replica record its last takeover. Neither has the position, which is that of the replica.
const (
	// takeoverSuffix is for the file with the number, the log and the basis.
	takeoverSuffix = ".takeover"
	takeoverBytes  = 17
	// fencedSuffix is for the file that names the log of a takeover that permits a stand-in. The data of release 0.5 has
	// only this file.
	fencedSuffix = ".fenced"
)

func (r *storedReplica) storeTakeover(t Takeover) error {
	path := replicaPath(r.cfg, r.node)
	content := binary.BigEndian.AppendUint64(nil, t.Number)
	content = binary.BigEndian.AppendUint64(content, t.Log)
	err := atomicfile.Replace(r.cfg.FS, path+takeoverSuffix, append(content, byte(t.Basis)))
	if err == nil && t.PermitsStandIn() {
		err = writeLogID(r.cfg.FS, path+fencedSuffix, t.Log)
	}
	if err != nil {
		return fmt.Errorf("could not record the takeover of the second copy of node %s: %w", r.cfg.Metadata.NameOf(r.node), err)
	}
	return nil
}

// loadTakeover reads the last takeover of a replica that has followed a log.
func (r *storedReplica) loadTakeover(log uint64) (protocol.TakeoverLoaded, error) {
	path := replicaPath(r.cfg, r.node)
	content, err := atomicfile.Read(r.cfg.FS, path+takeoverSuffix)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return protocol.TakeoverLoaded{}, err
	}
	var t Takeover
	if len(content) == takeoverBytes {
		t = Takeover{Number: binary.BigEndian.Uint64(content), Log: binary.BigEndian.Uint64(content[8:]), Basis: protocol.Basis(content[16])}
	}
	if protocol.Continues(t.Log, log) {
		log = t.Log
	}
	isFenced := log != 0 && readLogID(r.cfg.FS, path+fencedSuffix) == log
	if isFenced && (t.Log != log || !t.PermitsStandIn()) { // release 0.5 has written it
		t = Takeover{Number: t.Number + 1, Log: log, Basis: protocol.BasisCurrent}
	}
	return protocol.TakeoverLoaded{Takeover: t, IsComplete: isFenced || !t.PermitsStandIn()}, nil
}

// deleteTakeover ignores errors, because a file that stays names a log that has ended.
func (r *storedReplica) deleteTakeover() {
	path := replicaPath(r.cfg, r.node)
	_ = r.cfg.FS.Remove(path + takeoverSuffix)
	_ = r.cfg.FS.Remove(path + fencedSuffix)
}

// takeoverToPB returns nil for the zero value.
func takeoverToPB(t Takeover) *clusterpb.Fence {
	if t.Log == 0 {
		return nil
	}
	return &clusterpb.Fence{Number: t.Number, Log: t.Log, Position: uint64(t.Position)}
}

func takeoverFromPB(f *clusterpb.Fence) Takeover {
	return Takeover{Number: f.GetNumber(), Log: f.GetLog(), Position: msgstore.Position(f.GetPosition())}
}

// A node that was removed while it was down may start and join again. The cluster has continued from its replica, so it has to match
// its store with that replica like any other node that returns. The holder therefore still reports the takeover to it, and keeps the
// takeover and the tail in a file when it deletes the replica.

const (
	// lastSuffix is for that file, which has a clusterpb.LastWrites.
	lastSuffix = ".last"
	// lastRetention is how long the file is kept for a node that does not return.
	lastRetention = 30 * 24 * time.Hour
)

func (r *storedReplica) lastPath() string { return replicaPath(r.cfg, r.node) + lastSuffix }

// findRemovedCaller returns the replica of a former member that has made a call, and nil for any other caller.
func (s service) findRemovedCaller(ctx context.Context) *storedReplica {
	remote, _ := peer.CallerFrom(ctx)
	if m := s.h.cfg.Metadata; m.IsMember(remote.Node) || !m.WasMember(remote.Node) {
		return nil
	}
	return s.h.find(remote.Node)
}

// findReadableReplica is findCallersReplica for the calls that a former member may make too, also under a new id.
func (s service) findReadableReplica(ctx context.Context, formerNode uint64) (*storedReplica, error) {
	if formerNode != 0 {
		return s.h.find(message.NodeID(formerNode)), nil
	}
	if replica := s.findRemovedCaller(ctx); replica != nil {
		return replica, nil
	}
	return s.findCallersReplica(ctx)
}

// takeOverRemoved takes over the replica of a removed node, unless that has happened already. It returns the takeover, or nil if
// the replica was not usable.
func (h *Holder) takeOverRemoved(replica *storedReplica) (*clusterpb.Fence, error) {
	// The replica is about to be used in any case. The call fails if that is over, and ends the log even if the disk is full.
	_, _ = h.TakeOver(TakeoverRequest{Node: replica.node})
	return replica.findLastTakeover()
}

// takeOverFormer is takeOverRemoved for a caller that has lost its metadata. Its former id may still be a member, whose replica is
// used only later, so even a stale replica has to keep its present state.
func (h *Holder) takeOverFormer(node message.NodeID) (*clusterpb.Fence, error) {
	if h.cfg.Port.IsUp(node) { // the caller has a copy of that node's directory
		return nil, nil
	}
	replica := h.find(node)
	unlock := lock(replica.control)
	_, _ = replica.handle(protocol.TakeoverRequested{Purpose: protocol.RestorePrimary}) // fails if there is no replica
	unlock()
	return replica.findLastTakeover()
}

// findLastTakeover returns the takeover that is in force, or that of the deleted replica, or nil.
func (r *storedReplica) findLastTakeover() (*clusterpb.Fence, error) {
	defer lock(r.disk)()
	switch view, err := r.readView(); view.Replica.Condition {
	case protocol.Unreadable:
		return nil, err
	case protocol.Intact:
		return takeoverToPB(r.state.InForce(view)), nil
	default:
		last, err := r.loadLastWrites()
		return last.GetFence(), err
	}
}

// keepLastWrites precedes the deletion of a replica. The caller has locked disk.
func (r *storedReplica) keepLastWrites() error {
	if r.cfg.Metadata.IsMember(r.node) {
		return nil
	}
	view, _ := r.readView() // the condition shows an error
	fence := takeoverToPB(r.state.InForce(view))
	if view.Replica.Condition != protocol.Intact || fence == nil {
		return nil
	}
	tail, err := r.replica.ReadTail()
	if err != nil {
		return err
	}
	content, err := proto.Marshal(&clusterpb.LastWrites{Fence: fence, Tail: tail})
	if err != nil {
		return err
	}
	r.hasLastWrites.Store(true)
	return atomicfile.Replace(r.cfg.FS, r.lastPath(), content)
}

// loadLastWrites returns an empty message if there is no file.
func (r *storedReplica) loadLastWrites() (*clusterpb.LastWrites, error) {
	last := &clusterpb.LastWrites{}
	content, err := atomicfile.Read(r.cfg.FS, r.lastPath())
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	return last, proto.Unmarshal(content, last)
}

// expireLastWrites deletes the file when its node is a member again, or after lastRetention.
func (r *storedReplica) expireLastWrites() {
	if !r.hasLastWrites.Load() || !r.cfg.hasCurrentMetadata() {
		return
	}
	info, err := r.cfg.FS.Stat(r.lastPath())
	if errors.Is(err, fs.ErrNotExist) {
		r.hasLastWrites.Store(false)
	}
	if err != nil {
		return
	}
	if r.cfg.Metadata.IsMember(r.node) || time.Since(info.ModTime()) > lastRetention {
		_ = r.cfg.FS.Remove(r.lastPath()) // the next call tries again
	}
}
