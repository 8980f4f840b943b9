package replica

import (
	"cmp"
	"errors"
	"io/fs"
	"slices"

	"github.com/mqadmin/mqadmin/internal/cluster/replica/protocol"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
	"github.com/mqadmin/mqadmin/internal/storage/pebbledb"
	"github.com/mqadmin/mqadmin/internal/storage/quarantine"
)

// A damaged replica counts as missing, so its primary sends a snapshot. Its files stay until then. Their readable records are
// used only if the primary's store is lost too: a primary that returns deletes the messages that the replica should have had.

// Copy is a replica that this node stores for another.
type Copy struct {
	Node message.NodeID
	Name string
	// TableBytes is the sum of the sizes that Verify would pass to its Pace.
	TableBytes int64
}

// ListCopies returns the replicas on this node's disk, ordered by name.
func (h *Holder) ListCopies() (copies []Copy) {
	for _, replica := range h.list() {
		c := Copy{Node: replica.node, Name: h.cfg.Metadata.NameOf(replica.node)}
		db, err := replica.openDatabase()
		if err == nil {
			c.TableBytes = db.TableBytes()
		}
		if !errors.Is(err, fs.ErrNotExist) {
			copies = append(copies, c)
		}
	}
	slices.SortFunc(copies, func(a, b Copy) int { return cmp.Compare(a.Name, b.Name) })
	return copies
}

func (r *storedReplica) openDatabase() (*pebbledb.DB, error) {
	defer lock(r.disk)()
	if err := r.open(); err != nil {
		return nil, err
	}
	return r.replica.Database(), nil
}

// Verify reads the replica of a node. It does not begin a repair; see ReportFailure.
func (h *Holder) Verify(node message.NodeID, pace pebbledb.Pace) error {
	replica := h.find(node)
	db, err := replica.openDatabase()
	for err == nil {
		failure, verified := db.Verify(pace), db
		db, err = replica.openDatabase()
		if db == verified { // otherwise a snapshot has replaced it meanwhile
			err = failure
			break
		}
	}
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// ReportFailure has the replica of a node verified and replaced if err says that it, or a checkpoint of it, is damaged.
func (h *Holder) ReportFailure(node message.NodeID, err error) {
	if !msgstore.IsDamaged(err) {
		return
	}
	replica := h.find(node)
	defer lock(replica.control)()
	if f := replica.follower.Load(); f != nil && f.last.Load() > 0 { // otherwise it may be receiving the snapshot
		replica.notify(protocol.FollowerFailed{})
	}
	defer lock(replica.disk)()
	if replica.replica != nil {
		replica.replica.Database().ReportDamage(err)
	}
}

// recordDamage keeps a damaged replica from being opened again. The caller has locked disk.
func (r *storedReplica) recordDamage(err error) {
	if msgstore.IsDamaged(err) {
		r.damage = err
		r.cfg.Logger.Error("the second copy of another node's message store is damaged, and will be made again; check this node's disk",
			"node", r.cfg.Metadata.NameOf(r.node), "error", err)
	}
}

// setDamagedAside moves a damaged replica away, now that its successor is complete. The caller has locked disk.
func (r *storedReplica) setDamagedAside() {
	if r.damage == nil {
		return
	}
	r.damage = nil
	err := quarantine.Keep(r.cfg.FS, r.cfg.FS.PathDir(r.cfg.Dir), replicaPath(r.cfg, r.node), "copy-"+r.node.String(), r.cfg.KeepDamagedBytes)
	if err != nil {
		r.cfg.Logger.Warn("could not keep the files of a damaged second copy", "node", r.cfg.Metadata.NameOf(r.node), "error", err)
	}
}

// salvage copies the readable records of a damaged replica to a new directory. The caller has locked disk.
func (r *storedReplica) salvage() (dir string, isIncomplete bool, err error) {
	dir = temporaryPath(r.cfg, "standin")
	isComplete, err := msgstore.Rebuild(r.cfg.FS, replicaPath(r.cfg, r.node), dir, r.cfg.Logger)
	if err != nil {
		return "", false, errors.Join(err, r.cfg.FS.RemoveAll(dir))
	}
	return dir, !isComplete, nil
}
