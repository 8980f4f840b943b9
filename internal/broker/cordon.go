package broker

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strings"
	"sync"

	"github.com/cockroachdb/pebble/v2/vfs"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
	"github.com/mqadmin/mqadmin/internal/cluster/membership"
	"github.com/mqadmin/mqadmin/internal/cluster/meta"
	"github.com/mqadmin/mqadmin/internal/config"
	"github.com/mqadmin/mqadmin/internal/engine/listener"
	"github.com/mqadmin/mqadmin/internal/observe/logging"
	"github.com/mqadmin/mqadmin/internal/storage/atomicfile"
)

// cordonFile exists in the data directory while the node is cordoned, and contains the cause. It is not in the
// metadata directory, because a node that leaves its cluster sets that aside.
const cordonFile = "cordon"

// The causes of a cordon.
const (
	causeMaintenance = "maintenance"
	causeRemoval     = "removal"
)

// cordon implements admin.Cordon, and membership.Listeners so that whatever resumes the listeners also deletes the file.
type cordon struct {
	cfg       *config.Config
	log       *logging.Logger
	sys       *System
	name      string
	meta      *meta.Store
	listeners *listener.Manager
	status    *membership.Status // set when the cluster exists, which needs the cordon first

	mu          sync.Mutex // orders a cordon and the start of the MQTT listeners
	isSuspended bool       // guarded by mu
}

func (c *cordon) path() string { return filepath.Join(c.cfg.String("data_dir"), cordonFile) }

// readCause returns the cause of the stored cordon, or "" if there is none.
func (c *cordon) readCause() (string, error) {
	text, err := atomicfile.Read(c.sys.Disk.FS(), c.path())
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return "", nil
	case err != nil:
		return "", fmt.Errorf("could not check whether this node is cordoned: %w", err)
	case strings.TrimSpace(string(text)) == causeRemoval:
		return causeRemoval, nil
	}
	return causeMaintenance, nil
}

// wasRemoved reports whether a removal has cordoned the node of a data directory. If the file is unreadable, restore ends the start.
func wasRemoved(disk vfs.FS, data string) bool {
	cause, _ := atomicfile.Read(disk, filepath.Join(data, cordonFile))
	return strings.TrimSpace(string(cause)) == causeRemoval
}

// recordRemoval keeps cluster.seeds from undoing a removal that took place while this node was down or unreachable. It does not
// apply to a node that has left by itself, or whose first join has failed.
func (c *cordon) recordRemoval() error {
	if len(seeds(c.cfg)) == 0 || c.status.HasAskedToLeave() || c.status.IsSeeking() {
		return nil
	}
	if err := atomicfile.Replace(c.sys.Disk.FS(), c.path(), []byte(causeRemoval+"\n")); err != nil {
		return fmt.Errorf("could not record that this node was removed from its cluster: %w", err)
	}
	c.log.Warn("this node was removed while it was unreachable, so it ignores cluster.seeds; to bring it back, start it and run mqadmin cluster join")
	return nil
}

// restore applies a stored cordon at the start, before any listener is opened.
func (c *cordon) restore() error {
	cause, err := c.readCause()
	if cause == "" || cause == causeRemoval && c.cfg.IsWitness() { // a witness has no clients that it could serve on its own
		return err
	}
	return c.status.Cordon(func() error { return nil })
}

// explain returns why the node refuses clients, for the line that it prints at the start.
func (c *cordon) explain() string {
	if cause, _ := c.readCause(); cause == causeRemoval && len(c.meta.Members()) == 1 {
		return "this node was removed from its cluster and refuses clients; run mqadmin cluster join and then mqadmin node uncordon"
	}
	return "this node is cordoned and refuses clients until you run mqadmin node uncordon"
}

// IsCordoned implements admin.Cordon.
func (c *cordon) IsCordoned() bool { return c.status.IsCordoned() }

// Set implements admin.Cordon.
func (c *cordon) Set(forRemoval, dryRun bool) (changed bool, err error) {
	if dryRun {
		stored, err := c.readCause()
		return stored == "", err
	}
	err = c.status.Cordon(func() error {
		stored, err := c.readCause()
		if changed = stored == ""; err != nil || !changed && !forRemoval {
			return err
		}
		cause := causeMaintenance
		if forRemoval {
			cause = causeRemoval
		}
		if err := atomicfile.Replace(c.sys.Disk.FS(), c.path(), []byte(cause+"\n")); err != nil {
			return fmt.Errorf("could not record that this node is cordoned: %w", err)
		}
		c.log.Info("this node is cordoned and accepts no new clients", "cause", cause)
		return nil
	})
	return changed, err
}

// Clear implements admin.Cordon.
func (c *cordon) Clear(standalone, dryRun bool) (changed bool, err error) {
	if !c.IsCordoned() {
		return false, nil
	}
	if !standalone {
		err = c.checkNotRemoved()
	}
	if err != nil || dryRun {
		return true, err
	}
	if standalone { // from now on it is an ordinary cordon, which Resume ends
		err = c.status.Cordon(func() error { return atomicfile.Replace(c.sys.Disk.FS(), c.path(), []byte(causeMaintenance+"\n")) })
	}
	if err != nil {
		return false, err
	}
	return true, c.status.Uncordon()
}

// checkNotRemoved fails if the node was removed from its cluster and has not joined one since.
func (c *cordon) checkNotRemoved() error {
	cause, err := c.readCause()
	if cause != causeRemoval || len(c.meta.Members()) > 1 {
		return err
	}
	return apierror.New(pb.ErrorReason_ERROR_REASON_RISK_NOT_ACCEPTED, c.name+" was removed from its cluster and would serve "+
		"clients on its own if it were uncordoned; join a cluster first",
		"command", "mqadmin node uncordon --standalone")
}

// Suspend implements membership.Listeners.
func (c *cordon) Suspend() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.isSuspended = true
	c.listeners.SuspendAll()
}

// Resume implements membership.Listeners. The file is deleted first, so that a failure never leaves the node open but marked as cordoned.
func (c *cordon) Resume() error {
	if err := c.checkNotRemoved(); err != nil {
		return err
	}
	disk := c.sys.Disk.FS()
	err := disk.Remove(c.path())
	if err == nil {
		err = atomicfile.SyncDir(disk, filepath.Dir(c.path()))
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("could not record that this node is no longer cordoned: %w", err)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.isSuspended = false
	return c.listeners.ResumeAll()
}

// startListener opens a listener of the settings. On a cordoned node an MQTT listener never opens, not even briefly.
func (c *cordon) startListener(l listener.Config) error {
	if !l.Type.MQTT() {
		return c.listeners.Start(l)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.isSuspended {
		return c.listeners.AddSuspended(l)
	}
	return c.listeners.Start(l)
}

// checkNotSuspended returns ErrSuspended while the node accepts no new clients.
func (c *cordon) checkNotSuspended() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.isSuspended {
		return ErrSuspended
	}
	return nil
}
