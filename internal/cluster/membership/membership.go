// Package membership adds members to a cluster and removes them. It also recovers a cluster that has lost its majority, and
// describes the members to operators. Each of these jobs has its own type, and Membership lists them. DESIGN.md explains the
// states of a node and the steps of each change.
package membership

import (
	"golang.org/x/sync/semaphore"
	"google.golang.org/grpc"

	"github.com/mqadmin/mqadmin/internal/cluster/clusterpb"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

// useAnotherServer is the reason code for the clients of a node that goes out of service (MQTT 5.0 §2.4).
const useAnotherServer packet.Reason = 0x9C

// Membership has the parts of this package for one node. Their methods may be called from any goroutine.
type Membership struct {
	Status    *Status
	Links     *Links
	Directory *Directory
	Seeker    *Seeker
	Joiner    *Joiner
	Leaver    *Leaver
	Remover   *Remover
	Recovery  *Recovery
	NewDisk   *NewDisk
	Replacer  *Replacer
	Finalizer *Finalizer

	cfg        *Config
	admission  *admission
	departure  *departure
	separation *separation
}

// New connects the parts. Each one uses only those that are created before it.
func New(config Config) *Membership {
	cfg, node := &config, config.Node
	m := &Membership{cfg: cfg}
	m.Status = &Status{cfg: cfg, node: node}
	m.Status.isSeeking.Store(cfg.IsSeeking)
	m.NewDisk = &NewDisk{cfg: cfg, node: node}
	m.Links = &Links{
		cfg: cfg, node: node, newDisk: m.NewDisk,
		states: map[message.NodeID]LinkState{}, reconnecting: map[message.NodeID]bool{},
	}
	m.separation = &separation{cfg: cfg, node: node, status: m.Status, nodes: newSeparatedNodes()}
	m.Directory = &Directory{cfg: cfg, node: node, links: m.Links, separation: m.separation}

	m.admission = &admission{cfg: cfg, node: node, status: m.Status, turn: semaphore.NewWeighted(1)}
	m.Joiner = &Joiner{
		cfg: cfg, node: node, status: m.Status, links: m.Links, newDisk: m.NewDisk, separation: m.separation,
		stageAtStart: node.Meta.Stage(),
	}
	m.Seeker = &Seeker{cfg: cfg, node: node, status: m.Status, joiner: m.Joiner}

	m.departure = &departure{cfg: cfg, node: node, status: m.Status}
	m.Remover = &Remover{cfg: cfg, node: node, status: m.Status}
	m.Recovery = &Recovery{cfg: cfg, node: node, status: m.Status, links: m.Links, remover: m.Remover, separation: m.separation}
	m.Leaver = &Leaver{node: node, status: m.Status, departure: m.departure, remover: m.Remover, recovery: m.Recovery}
	m.Replacer = &Replacer{
		cfg: cfg, node: node, status: m.Status, newDisk: m.NewDisk, joiner: m.Joiner, remover: m.Remover, recovery: m.Recovery,
	}
	m.Finalizer = &Finalizer{node: node}
	return m
}

// Start starts the goroutines of this package. They end when the node is closed.
func (m *Membership) Start() {
	m.cfg.Node.Go(m.Links.watchFailures)
	m.cfg.Node.Go(m.separation.watchNodes)
	m.cfg.Node.Go(m.admission.watchNewcomers)
	m.cfg.Node.Go(m.Seeker.locateMembers)
}

// RegisterGRPC adds the calls of this package to the server of the cluster port.
func (m *Membership) RegisterGRPC(r grpc.ServiceRegistrar) {
	clusterpb.RegisterClusterServiceServer(r, clusterService{m: m, node: m.cfg.Node})
	clusterpb.RegisterReplacementServiceServer(r, replacementService{replacer: m.Replacer, copies: m.cfg.Copies, node: m.cfg.Node})
}
