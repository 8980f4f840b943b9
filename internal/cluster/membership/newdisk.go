package membership

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/base/human"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
	"github.com/mqadmin/mqadmin/internal/cluster/clusterpb"
	"github.com/mqadmin/mqadmin/internal/cluster/local"
	"github.com/mqadmin/mqadmin/internal/cluster/peer"
)

// NewDisk finds out whether this node has lost the data with which it was a member. Such a node knows nothing of its cluster.
// It learns of it because the members keep dialling its address for its previous id, or when it tries to join.
type NewDisk struct {
	cfg  *Config
	node *local.Node

	conflict   atomic.Pointer[conflict]
	isChecking atomic.Bool // askForConflict is running
}

// earlyConflictTime is how long after its start a node stops serving its clients when it learns that it has a new disk. Later, they
// may depend on it more than on the cluster that has appeared.
const earlyConflictTime = time.Minute

// conflict is the knowledge that a cluster has a member with this node's name and another disk. It lasts while this node is
// alone, and ends with the process.
type conflict struct {
	// address is that of a running member.
	address        string
	refusesClients bool
}

// ReplaceCommand returns the command that brings back a node with a new disk.
func ReplaceCommand(node string) string {
	return "mqadmin cluster replace node=" + human.ShellQuote(node)
}

func newDiskError(node string) error {
	return apierror.New(pb.ErrorReason_ERROR_REASON_NAME_TAKEN, fmt.Sprintf("the cluster already has a member named %s that is not running, "+
		"and whose data the joining node does not have. If that member has lost its disk, run: %s", node, ReplaceCommand(node)))
}

// RefusesClients reports whether this node refuses clients, because it has lost the data with which it was a member of a cluster.
func (d *NewDisk) RefusesClients() bool {
	known := d.conflict.Load()
	return known != nil && known.refusesClients
}

func (d *NewDisk) isAlone() bool {
	return len(d.node.Meta.Members()) == 1 && !d.node.Meta.Stage().IsJoining()
}

// OnMistaken is called when another node has dialled this one for a member with another id.
func (d *NewDisk) OnMistaken(dialer peer.Identity) {
	isKnown := d.conflict.Load() != nil
	if isKnown || !d.isAlone() {
		return
	}
	if wasChecking := d.isChecking.Swap(true); wasChecking {
		return
	}
	d.node.Go(func() {
		defer d.isChecking.Store(false)
		d.askForConflict(dialer.Address)
		cadence.Sleep(d.node.Context(), time.Second) // the dialer may expect a node with another name, and never stop
	})
}

// askForConflict asks a node for its members. After an error, that node's next attempt to connect repeats the question.
func (d *NewDisk) askForConflict(address string) {
	ctx, cancel := context.WithTimeout(d.node.Context(), d.node.Port.StretchLimit(dialBackTimeout))
	defer cancel()
	conn, _, err := d.node.Port.DialAddress(ctx, address)
	if err != nil {
		return
	}
	defer conn.Close()
	other, err := clusterpb.NewClusterServiceClient(conn).Describe(ctx, &clusterpb.DescribeRequest{})
	if err == nil {
		d.noteConflict(other)
	}
}

// noteConflict records whether another cluster has this node's name for a member that is down.
func (d *NewDisk) noteConflict(other *clusterpb.DescribeResponse) {
	isFormerSelf := func(m *clusterpb.Member) bool {
		return m.GetName() == d.node.Name && m.GetId() != uint64(d.node.Self) && !m.GetRunning()
	}
	if d.RefusesClients() || !d.isAlone() || !slices.ContainsFunc(other.GetMembers(), isFormerSelf) {
		return
	}
	found := &conflict{address: other.GetSelf().GetAddress()}
	found.refusesClients = time.Since(d.node.Started) < earlyConflictTime || d.node.Meta.View().SessionCount() == 0
	d.conflict.Store(found)
	d.node.Log.Warn("this node is a member of a cluster, but has started without its data; if its disk is lost, run: "+ReplaceCommand(d.node.Name),
		"member", other.GetSelf().GetName(), "refuses_clients", found.refusesClients)
	if found.refusesClients {
		d.node.Go(func() { _ = d.cfg.Sessions.CloseAll(d.node.Context(), useAnotherServer, "") }) // fails only when this node stops
	}
}

// endConflict is called when this node is no longer alone.
func (d *NewDisk) endConflict() { d.conflict.Store(nil) }
