package membership

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/base/backoff"
	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
	"github.com/mqadmin/mqadmin/internal/cluster/clusterpb"
	"github.com/mqadmin/mqadmin/internal/cluster/local"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/cluster/peer"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// Seeker finds the cluster of a new node, and members with new addresses, through cluster.seeds.
type Seeker struct {
	cfg    *Config
	node   *local.Node
	status *Status
	joiner *Joiner
}

const (
	// seekPause is the time between two rounds of questions to all seeds.
	seekPause = 250 * time.Millisecond
	// describeTimeout limits the question to a seed, which takes two round trips. The handshake before it has the timeout of the
	// cluster port, which an operator raises for a distant node.
	describeTimeout = 5 * time.Second
)

// seedAnswer is the answer from one address of cluster.seeds.
type seedAnswer struct {
	address string
	node    message.NodeID
	name    string
	seeking bool // the seed has no cluster either
	err     error
}

// Seek finds the cluster of a node with Config.IsSeeking and joins it. If no seed has a cluster, the
// seed with the lowest name begins it, once all seeds have answered. So nodes that start together
// cannot begin two clusters, nor can a node that has lost its disk while the other seeds are
// unreachable. found makes the end of the search durable; it is called before other nodes may join
// this one. waiting is called with each new reason for which the search continues.
func (s *Seeker) Seek(ctx context.Context, found func() error, waiting func(reason string)) error {
	lastReason := ""
	for {
		err := s.seekOnce(ctx, found)
		if !s.status.IsSeeking() || ctx.Err() != nil {
			return err
		}
		if text := err.Error(); text != lastReason {
			s.node.Log.Warn("this node is waiting for its cluster and does not accept clients yet", "seeds", strings.Join(s.cfg.Seeds, ", "), "reason", text)
			waiting(text)
			lastReason = text
		}
		if !cadence.Sleep(ctx, seekPause) {
			return ctx.Err()
		}
	}
}

// seekOnce asks all seeds once. Its error is the reason for another round.
func (s *Seeker) seekOnce(ctx context.Context, found func() error) error {
	if len(s.node.Meta.Members()) > 1 { // joined by an operator, or before the process ended
		return s.status.endSearch(found)
	}
	answers := s.askSeeds(ctx, s.cfg.Seeds)
	for _, seed := range answers {
		if seed.err == nil && !seed.seeking {
			name, _, _ := strings.Cut(seed.name, "@")
			report := func(_ pb.JoinPhase, text string) { s.node.Log.Info("joining the cluster", "step", text) }
			if _, err := s.joiner.Join(ctx, name+"@"+seed.address, report); err != nil {
				return err
			}
			return s.status.endSearch(found)
		}
	}
	for _, seed := range answers {
		if seed.err != nil {
			return fmt.Errorf("none of the reachable nodes in cluster.seeds belongs to a cluster, and %s does not answer: %w", seed.address, seed.err)
		}
	}
	if len(answers) == 0 {
		return errors.New("none of the names in cluster.seeds resolves in DNS")
	}
	first := slices.MinFunc(answers, func(a, b seedAnswer) int {
		return cmp.Or(strings.Compare(a.name, b.name), cmp.Compare(a.node, b.node))
	})
	if first.node != s.node.Self {
		return fmt.Errorf("waiting for %s to create the cluster", first.name)
	}
	s.node.Log.Info("none of the nodes in cluster.seeds belongs to a cluster yet, so this node creates the cluster")
	return s.status.endSearch(found)
}

// askSeeds returns the answers of the seeds, in their order. It leaves out an optional seed, which
// ends in "?", if DNS says that there is no such host. Any other failure may hide a running cluster.
func (s *Seeker) askSeeds(ctx context.Context, seeds []string) []seedAnswer {
	answers := make([]seedAnswer, len(seeds))
	var wg sync.WaitGroup
	for i, seed := range seeds {
		wg.Go(func() { answers[i] = s.askSeed(ctx, seedAddress(seed)) })
	}
	wg.Wait()
	var present []seedAnswer
	for i, a := range answers {
		dns, isDNS := errors.AsType[*net.DNSError](a.err)
		isAbsent := isDNS && dns.IsNotFound && strings.HasSuffix(seeds[i], "?")
		if !isAbsent {
			present = append(present, a)
		}
	}
	return present
}

// seedAddress returns host:port for a seed written as host, host:port or name@host:port.
func seedAddress(s string) string {
	_, address, _ := ParseNode("seed@" + strings.TrimSuffix(s[strings.LastIndexByte(s, '@')+1:], "?"))
	return address
}

func (s *Seeker) askSeed(ctx context.Context, address string) seedAnswer {
	own := seedAnswer{address: address, node: s.node.Self, name: s.node.Name, seeking: true}
	if address == s.node.Address {
		return own
	}
	conn, remote, err := s.node.Port.DialAddress(ctx, address)
	if errors.Is(err, peer.ErrSelf) {
		return own
	}
	if err != nil {
		return seedAnswer{address: address, err: dialCause(err)}
	}
	defer conn.Close()
	ctx, cancel := context.WithTimeout(ctx, s.node.Port.StretchLimit(describeTimeout))
	defer cancel()
	is, err := clusterpb.NewClusterServiceClient(conn).Describe(ctx, &clusterpb.DescribeRequest{})
	if err != nil {
		return seedAnswer{address: address, err: local.FromStatus(remote.Name, err)}
	}
	return seedAnswer{address: address, node: remote.Node, name: remote.Name, seeking: is.GetSeeking()}
}

// A member with a new address connects to the others, which learn the address from its handshake. If all members
// have new addresses, none reaches another one, and only cluster.seeds can say where they are.

// The pause between two searches doubles from firstLocatePause to maxLocatePause while a member is unreachable.
const (
	firstLocatePause = 500 * time.Millisecond
	maxLocatePause   = 10 * time.Second
)

// locateMembers connects to the seeds while a member cannot be reached. The handshake gives both sides the
// address of the other one.
func (s *Seeker) locateMembers() {
	var addresses []string
	for _, seed := range s.cfg.Seeds {
		if a := seedAddress(seed); a != s.node.Address {
			addresses = append(addresses, a)
		}
	}
	for pause := firstLocatePause; len(addresses) > 0 && cadence.Sleep(s.node.Context(), pause); {
		if s.reachesAllMembers() {
			pause = firstLocatePause
			continue
		}
		addresses = s.greetSeeds(addresses)
		pause = backoff.Next(pause, firstLocatePause, maxLocatePause)
	}
}

// greetSeeds makes a handshake with each address, and returns those that do not lead to this node itself.
func (s *Seeker) greetSeeds(addresses []string) (others []string) {
	errs := make([]error, len(addresses))
	var wg sync.WaitGroup
	for i, address := range addresses {
		wg.Go(func() { _, errs[i] = s.node.Port.Greet(s.node.Context(), address) })
	}
	wg.Wait()
	for i, address := range addresses {
		if !errors.Is(errs[i], peer.ErrSelf) {
			others = append(others, address)
		}
	}
	return others
}

// reachesAllMembers reports whether the links to all other members are up.
func (s *Seeker) reachesAllMembers() bool {
	return !slices.ContainsFunc(s.node.Meta.Members(), func(m *state.Member) bool { return !s.node.IsRunning(m.ID) })
}

// dialBackTimeout limits a connection that checks whether a node can be reached.
const dialBackTimeout = 5 * time.Second

// dialMember connects to a node at the address that it announces.
func dialMember(ctx context.Context, n *local.Node, m *clusterpb.Member) (*grpc.ClientConn, error) {
	ctx, cancel := context.WithTimeout(ctx, n.Port.StretchLimit(dialBackTimeout))
	defer cancel()
	conn, remote, err := n.Port.DialAddress(ctx, m.GetAddress())
	switch {
	case err == nil && remote.Node == message.NodeID(m.GetId()):
		return conn, nil
	case err == nil:
		conn.Close()
		err = fmt.Errorf("a different node, %s, answers at that address", remote.Name)
	case errors.Is(err, peer.ErrSelf):
		err = errors.New("the announced address points to this node itself instead of the other node")
	}
	return nil, apierror.New(pb.ErrorReason_ERROR_REASON_NODE_UNREACHABLE, fmt.Sprintf("node %s announces the address %s, but node %s "+
		"cannot reach it there (%s); on node %s, set listener.vmq.clustering to an address that all nodes can reach (behind NAT or in "+
		"a container, set cluster.announced_address instead), then restart that node and join again",
		m.GetName(), m.GetAddress(), n.Name, dialCause(err), m.GetName()))
}

// dialCause returns the error of the operating system from a failed connection, without the
// address, which the sentence already has.
func dialCause(err error) error {
	if op, ok := errors.AsType[*net.OpError](err); ok {
		return op.Err
	}
	return err
}

// describeSelf describes this node to others.
func describeSelf(n *local.Node) *clusterpb.Member {
	return &clusterpb.Member{Id: uint64(n.Self), Name: n.Name, Address: n.Address, Version: n.Version, Level: state.Level, Witness: n.IsWitness()}
}

// describeMembers describes all members to another node.
func describeMembers(n *local.Node) (list []*clusterpb.Member) {
	for _, m := range n.Meta.Members() {
		list = append(list, &clusterpb.Member{
			Id: uint64(m.ID), Name: m.Name, Address: m.Address, Version: m.Version, Running: n.IsRunning(m.ID), Newcomer: m.Joining,
			Witness: m.Witness,
		})
	}
	return list
}

func peerMembers(list []*clusterpb.Member) []peer.Member {
	out := make([]peer.Member, len(list))
	for i, m := range list {
		out[i] = peer.Member{ID: message.NodeID(m.GetId()), Name: m.GetName(), Address: m.GetAddress()}
	}
	return out
}

// describeOwnCluster describes this node and its cluster.
func describeOwnCluster(n *local.Node, own *Status) *clusterpb.DescribeResponse {
	before := n.Meta.Stage() // a join may begin or end while the other fields are read
	id, gen := n.Meta.View().Cluster()
	resp := &clusterpb.DescribeResponse{
		Cluster: uint64(id), Generation: gen.Number, GenerationId: gen.Random, Members: describeMembers(n),
		Self: describeSelf(n), Quorum: n.Meta.Status().Quorum, Seeking: own.IsSeeking(), GivenUp: before.IsGivenUp(),
		Level: n.Meta.View().Level(), Removing: own.isRemoving.Load(),
	}
	resp.Joining = before.IsJoining() || n.Meta.Stage().IsJoining()
	return resp
}
