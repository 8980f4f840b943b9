package broker

import (
	"context"
	"fmt"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin"
	"github.com/mqadmin/mqadmin/internal/admin/readiness"
	"github.com/mqadmin/mqadmin/internal/base/human"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
	"github.com/mqadmin/mqadmin/internal/cluster/meta"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/cluster/peer"
	"github.com/mqadmin/mqadmin/internal/config"
	"github.com/mqadmin/mqadmin/internal/engine/group"
	"github.com/mqadmin/mqadmin/internal/engine/outbox"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/engine/session"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/observe/metrics"
	"github.com/mqadmin/mqadmin/internal/plugin/users"
)

// A witness has the same parts as a data node, so that it answers every call. Its queues and groups stay empty.

// newWitnessError refuses a command that needs clients or messages on this node.
func newWitnessError(node string) error {
	return apierror.New(pb.ErrorReason_ERROR_REASON_INVALID_ARGUMENT, node+" is a witness, which has no clients and no messages; run the command on a data node")
}

// canRunPlugin reports whether the role of a node permits a plugin. The commands for users need theirs on every node.
func canRunPlugin(cfg *config.Config, name string) bool {
	return !cfg.IsWitness() || name == users.Name
}

// witnessCheck has the parts in which a former data node may have left data.
type witnessCheck struct {
	cfg      *config.Config
	id       *identity
	name     string
	outboxes *outbox.Manager
	groups   *group.Manager
	meta     *meta.Store
	queues   *queue.Manager
}

// checkEmpty refuses to start a witness with sessions or messages, which it would never deliver.
func (c witnessCheck) checkEmpty() error {
	if !c.cfg.IsWitness() {
		return nil
	}
	registered := 0
	for s := range c.meta.Sessions {
		if s.Durable && s.Owner == c.id.node {
			registered++
		}
	}
	sessions, jobs := max(registered, c.queues.Len()), c.groups.CountDelayed()
	for _, r := range c.groups.Reports() {
		jobs += r.Waiting + r.Retrying + r.InFlight + r.DeadLetters
	}
	var contents string
	switch {
	case sessions > 0:
		contents = human.Count(sessions, "durable session")
	case jobs > 0:
		contents = "jobs, dead letters or delayed messages"
	case c.outboxes.FindWaiting() != 0 || c.outboxes.Size(0) > 0:
		contents = "messages for other nodes"
	default:
		return nil
	}
	return fmt.Errorf("this node cannot become a witness, because it has %s. To keep that data, start the node with cluster.role = data, join it to "+
		"the cluster, and move the data to the other nodes with \"mqadmin cluster remove node=%s\". Otherwise give the witness an empty data_dir", contents, c.name)
}

func measureWitnesses(r *metrics.Registry, cfg *config.Config, metadata *meta.Store, port *peer.Port, self message.NodeID) {
	r.Gauge("node_witness", "The value is 1 if this node is a witness, which votes but accepts no clients.", func() int64 {
		if cfg.IsWitness() {
			return 1
		}
		return 0
	})
	r.Gauge("cluster_witnesses_unreachable", "Number of witnesses to which this node has no link.", func() (n int64) {
		for _, m := range metadata.Members() {
			if m.Witness && m.ID != self && !port.IsUp(m.ID) {
				n++
			}
		}
		return n
	})
}

// newWeaknessMonitor lets the leader judge the cluster, unless that is a single node or a plain pair.
func (b *Broker) newWeaknessMonitor() *readiness.Monitor {
	fetch := func(ctx context.Context) (*pb.ShowClusterResponse, error) {
		conn := b.ConnectAdmin(admin.Identity{Name: admin.Doctor, Role: pb.Role_ROLE_VIEWER}) // the audit log omits its calls
		return pb.NewClusterServiceClient(conn).ShowCluster(ctx, &pb.ShowClusterRequest{})
	}
	return readiness.NewMonitor(b.metrics, fetch, func() bool {
		st := b.meta.Status()
		needsMajority := len(st.Voters) > 2 || b.meta.HasWitness()
		return needsMajority && st.Leads && st.Quorum
	})
}

// witnessObserver overrides the netsplit settings while a witness is a member.
type witnessObserver struct {
	meta     *meta.Store
	settings *liveSettings
}

// Apply implements meta.Observer.
func (o witnessObserver) Apply(_ uint64, events []state.Event) {
	for _, e := range events {
		if _, ok := e.(state.MemberChanged); ok {
			o.settings.setWitness(o.meta.HasWitness())
		}
	}
}

// Reset implements meta.Observer.
func (o witnessObserver) Reset(_ uint64, v *state.View) { o.settings.setWitness(v.HasWitness()) }

// Quorum implements meta.Observer.
func (witnessObserver) Quorum(bool) {}

// dataLinks hides the witnesses from the router, so that no subscriber waits for one.
type dataLinks struct {
	*peer.Port
	meta *meta.Store
}

// Linked implements router.Links.
func (l dataLinks) Linked() []message.NodeID { return l.meta.OmitWitnesses(l.Port.Linked()) }

func chooseSessionRouter(cfg *config.Config, node string, r session.Router) session.Router {
	if cfg.IsWitness() {
		return refusingRouter{r, newWitnessError(node)}
	}
	return r
}

// refusingRouter accepts no message from any source, because a witness would keep it without a second copy.
type refusingRouter struct {
	session.Router
	refusal error
}

// Publish implements session.Router.
func (r refusingRouter) Publish(_ *message.Message, _ session.PublishOptions, done func(session.PublishResult)) {
	done(session.PublishResult{Err: r.refusal})
}
