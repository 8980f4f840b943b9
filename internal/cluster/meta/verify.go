package meta

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"path/filepath"
	"slices"
	"syscall"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"

	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/storage/atomicfile"
	"github.com/mqadmin/mqadmin/internal/storage/pebbledb"
)

// inventoryFile is in the directory of a Raft instance. It has a CRC-32 and an inventory as JSON.
const inventoryFile = "inventory"

// inventory repeats the facts that have no checksum elsewhere, or that a repair needs. It may be a second out of date.
type inventory struct {
	Node    raft.ServerID
	Servers []raft.Server
	// Snapshot describes the newest snapshot. It is nil if there is none.
	Snapshot *raft.SnapshotMeta
}

// readInventory returns an empty inventory if the file is missing or damaged.
func readInventory(disk vfs.FS, dir string) (inv inventory) {
	b, err := atomicfile.Read(disk, filepath.Join(dir, inventoryFile))
	if err != nil || len(b) < crc32.Size || binary.BigEndian.Uint32(b) != crc32.ChecksumIEEE(b[crc32.Size:]) ||
		json.Unmarshal(b[crc32.Size:], &inv) != nil {
		return inventory{}
	}
	return inv
}

// replacesSnapshot reports whether the inventory has to list latest instead of listed, which may be nil.
func replacesSnapshot(latest, listed *raft.SnapshotMeta) bool {
	return listed == nil || latest.ID != listed.ID && latest.Index >= listed.Index
}

// updateInventory writes the inventory if it has changed. After an error the next call tries again. It belongs to the run loop.
func (n *raftNode) updateInventory() {
	inv := n.inventory
	inv.Node, inv.Servers = n.id, n.raft.GetConfiguration().Configuration().Servers
	hasNewSnapshot := n.hasNewSnapshot.Swap(false)
	if !hasNewSnapshot && n.inventory.Node == n.id && slices.Equal(inv.Servers, n.inventory.Servers) {
		return
	}
	if list, _ := n.snaps.List(); len(list) > 0 && replacesSnapshot(list[0], inv.Snapshot) {
		inv.Snapshot = list[0]
	}
	b, err := json.Marshal(inv)
	if err == nil {
		b = append(binary.BigEndian.AppendUint32(nil, crc32.ChecksumIEEE(b)), b...)
		err = atomicfile.Replace(n.store.cfg.Disk.FS(), filepath.Join(n.store.path(raftDir), inventoryFile), b)
	}
	n.inventory = inv
	if err != nil {
		n.hasNewSnapshot.Store(true)
	}
}

// checkIdentity refuses metadata that belongs to a node with another id.
func (s *Store) checkIdentity() error {
	if id := readInventory(s.cfg.Disk.FS(), s.path(raftDir)).Node; id != "" && string(id) != s.self().String() {
		return fmt.Errorf("the file node.id is damaged or was lost: the metadata belongs to the node %s; write this id into %s", id, s.path("node.id"))
	}
	return nil
}

// RecordedID returns the node id that the metadata in dir belongs to, or "" if that is unknown.
func RecordedID(disk vfs.FS, dir string) string {
	return string(readInventory(disk, filepath.Join(dir, raftDir)).Node)
}

// Verify reads the log and the newest snapshot. After pebbledb.ErrDamaged, the Store has to be closed and repaired.
func (s *Store) Verify(pace pebbledb.Pace) error {
	n := s.currentRaftNode()
	if n == nil {
		return ErrJoining
	}
	err := n.verify(pace)
	if errors.Is(err, pebbledb.ErrDamaged) {
		// The state in memory is intact. A snapshot of it replaces a damaged one, and makes the loss of log entries harmless.
		_ = n.awaitFuture(n.raft.Snapshot())
		damage := err
		if err = n.verify(pebbledb.Unpaced); err == nil {
			s.log.Warn("a damaged metadata snapshot was replaced from memory; check the disk", "error", damage)
		}
	}
	if s.currentRaftNode() != n {
		return ErrJoining
	}
	return err
}

// TableBytes returns the sum of the sizes that Verify would pass to its Pace.
func (s *Store) TableBytes() int64 {
	if n := s.currentRaftNode(); n != nil {
		if db := n.log.Database(); db != nil {
			return db.TableBytes()
		}
	}
	return 0
}

// verify also runs at each start, because Raft panics when it cannot read an entry.
func (n *raftNode) verify(pace pebbledb.Pace) error {
	db := n.log.Database()
	if db == nil {
		return ErrClosed
	}
	if err := db.Verify(pace); err != nil {
		return err
	}
	inv := readInventory(n.store.cfg.Disk.FS(), n.store.path(raftDir))
	first, _ := n.log.FirstIndex() // both before the list, because a new snapshot changes them
	list, err := n.snaps.List()
	var covered uint64
	if err == nil && len(list) > 0 {
		covered, err = list[0].Index, verifySnapshot(n.snaps, list[0], inv)
	}
	switch {
	case err != nil:
		return classifySnapshotError(err)
	case first > covered+1 || inv.Snapshot != nil && inv.Snapshot.Index > covered:
		return fmt.Errorf("%w: the newest metadata snapshot is missing", pebbledb.ErrDamaged)
	case first == 0 && covered == 0 && len(inv.Servers) > 0:
		return fmt.Errorf("%w: the metadata log is missing", pebbledb.ErrDamaged)
	}
	return nil
}

// verifySnapshot checks the description of a snapshot. Opening it verifies the checksum of its content.
func verifySnapshot(snaps raft.SnapshotStore, m *raft.SnapshotMeta, inv inventory) error {
	var named Position
	_, err := fmt.Sscanf(m.ID, "%d-%d", &named.Term, &named.Index)
	isWrong := err != nil || named != Position{m.Term, m.Index}
	if known := inv.Snapshot; known != nil && known.ID == m.ID {
		isWrong = isWrong || known.Version != m.Version || known.Size != m.Size || known.ConfigurationIndex != m.ConfigurationIndex ||
			!slices.Equal(known.Configuration.Servers, m.Configuration.Servers)
	}
	if isWrong {
		return fmt.Errorf("the description of %s has changed", m.ID)
	}
	_, r, err := snaps.Open(m.ID)
	if err != nil {
		return fmt.Errorf("%s: %w", m.ID, err)
	}
	return r.Close()
}

// classifySnapshotError takes all errors for damage, except those of the disk.
func classifySnapshotError(err error) error {
	if _, isSystem := errors.AsType[syscall.Errno](err); isSystem && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("reading metadata snapshot: %w", err)
	}
	return fmt.Errorf("%w: metadata snapshot: %s", pebbledb.ErrDamaged, err.Error())
}

// A node that starts from an old copy of its data directory has forgotten two things.
//
// It has forgotten starts, so it uses an incarnation for the second time. The cluster would take its commands,
// messages and frames for duplicates, and drop them. So a process proposes nothing until it has caught up, and then
// compares its incarnation with the one in the committed state.
//
// It has also forgotten log entries. The leader sends them again. But if a majority has forgotten them, their
// leader writes another history than the one that the other members have. Raft assumes that this cannot happen, and
// would leave such a member with a different state.

// incarnationGap is added to the last incarnation that the cluster knows of a restored node. The node may have had
// further starts without a quorum, which left no trace in the metadata.
const incarnationGap = 64

// OldCopyError reports that this process has started from an old copy of its data directory. The node can
// continue if it is opened again, with an incarnation above Incarnation.
type OldCopyError struct{ Incarnation uint32 }

func (e *OldCopyError) Error() string {
	return "this node was started from an old copy of its data directory; the node will catch up with the cluster the next time it starts"
}

// verifyIncarnation lets this node propose, once it has caught up for the first time and the committed state does not
// have its incarnation. The caller holds applyMu.
func (s *Store) verifyIncarnation() {
	st := s.proposer.status()
	if st.verified {
		return
	}
	s.mu.RLock()
	var o state.Origin
	caughtUp := s.mode == following && s.raftNode != nil && s.raftNode.state.Index() >= s.currentFrom
	if caughtUp {
		o, _ = s.raftNode.state.Origin(s.self())
	}
	s.mu.RUnlock()
	switch used := max(o.Incarnation, o.Fenced); {
	case !caughtUp:
	case used >= st.incarnation:
		s.fatal(&OldCopyError{Incarnation: used + incarnationGap})
	default:
		s.proposer.setVerified()
	}
}

// setVerified begins the batches of this process.
func (p *proposer) setVerified() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.verified = true
	p.resend()
}

// checkHistory returns ErrOtherHistory if a request of a leader would replace an entry that this node has
// applied, or has another entry with the same index and term.
func (n *raftNode) checkHistory(req *raft.AppendEntriesRequest) error {
	if len(req.Entries) == 0 || req.Term < n.raft.CurrentTerm() {
		return nil
	}
	last := n.raft.LastIndex()
	for _, theirs := range req.Entries {
		var own raft.Log
		if theirs.Index > last || n.log.GetLog(theirs.Index, &own) != nil {
			continue
		}
		isApplied := theirs.Index <= n.store.indexes.raftApplied.load()
		isSameTerm := own.Term == theirs.Term
		hasOtherData := isSameTerm && !bytes.Equal(own.Data, theirs.Data)
		replacesApplied := !isSameTerm && isApplied
		if hasOtherData || replacesApplied {
			return fmt.Errorf("%w at index %d, because the members were restored from backups of different ages. "+
				"Start this node again. "+
				"If the error repeats, remove the node from the cluster and delete the subdirectory \"meta\" of its data_dir. "+
				"Then start the node and join it to the cluster again. The node keeps its queued messages",
				ErrOtherHistory, theirs.Index)
		}
	}
	return nil
}

// CheckUniqueName returns an error if another member already has the new name or address of this node. A
// copied configuration file causes that, and a command for one of the two nodes could reach the other.
func (s *Store) CheckUniqueName() error { return s.checkUniqueName(s.View()) }

// checkUniqueName is CheckUniqueName for one view.
func (s *Store) checkUniqueName(st *state.View) error {
	own, ok := st.Member(s.self())
	if !ok {
		return nil
	}
	for _, m := range st.Members() {
		switch {
		case m.ID == s.self():
		case m.Name == s.cfg.Name && own.Name != s.cfg.Name:
			return fmt.Errorf("nodename = %s is the name of another member of this node's cluster (id %s at %s): set nodename to "+
				"a unique name, or restore this node's previous name to keep its identity in the cluster (%w)", m.Name, m.ID, m.Address, ErrNameTaken)
		case m.Address == s.cfg.Address && own.Address != s.cfg.Address && !s.cfg.MaySwapAddresses:
			return fmt.Errorf("this node's cluster address %s is already used by the member %s: set listener.vmq.clustering or "+
				"cluster.announced_address to a unique address. If the two nodes have swapped addresses, set cluster.seeds. "+
				"If this node replaces the other node, remove the other node first: mqadmin cluster leave node=%s (%w)",
				m.Address, m.Name, m.Name, ErrAddressTaken)
		}
	}
	return nil
}
