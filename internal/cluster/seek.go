package cluster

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

	"google.golang.org/protobuf/types/known/durationpb"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
	"github.com/mqadmin/mqadmin/internal/cluster/clusterpb"
	"github.com/mqadmin/mqadmin/internal/cluster/local"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/cluster/peer"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

const (
	// seekPause is the time between two rounds of questions to all seeds.
	seekPause = 250 * time.Millisecond
	// seekTimeout bounds one round.
	seekTimeout = 3 * time.Second
)

// seedAnswer is the answer from one address of cluster.seeds.
type seedAnswer struct {
	address string
	node    message.NodeID
	name    string
	seeking bool // the seed has no cluster either
	err     error
}

// Seek finds the cluster of a node with Config.Seeking and joins it. If no seed has a cluster, the
// seed with the lowest name begins it, once all seeds have answered. So nodes that start together
// cannot begin two clusters, nor can a node that has lost its disk while the other seeds are
// unreachable. found makes the end of the search durable; it is called before other nodes may join
// this one. waiting is called with each new reason for which the search continues.
func (c *Cluster) Seek(ctx context.Context, found func() error, waiting func(reason string)) error {
	lastReason := ""
	for {
		err := c.seekOnce(ctx, found)
		if !c.seeking.Load() || ctx.Err() != nil {
			return err
		}
		if text := err.Error(); text != lastReason {
			c.log.Warn("this node is waiting for its cluster and does not accept clients yet", "seeds", strings.Join(c.cfg.Seeds, ", "), "reason", text)
			waiting(text)
			lastReason = text
		}
		if !cadence.Sleep(ctx, seekPause) {
			return ctx.Err()
		}
	}
}

// IsSeeking reports whether this node still searches for its cluster.
func (c *Cluster) IsSeeking() bool { return c.seeking.Load() }

// seekOnce asks all seeds once. Its error is the reason for another round.
func (c *Cluster) seekOnce(ctx context.Context, found func() error) error {
	if len(c.cfg.Meta.Members()) > 1 { // joined by an operator, or before the process ended
		return c.endSearch(found)
	}
	answers := c.askSeeds(ctx, c.cfg.Seeds)
	for _, s := range answers {
		if s.err == nil && !s.seeking {
			name, _, _ := strings.Cut(s.name, "@")
			report := func(_ pb.JoinPhase, text string) { c.log.Info("joining the cluster", "step", text) }
			if _, err := c.Join(ctx, name+"@"+s.address, report); err != nil {
				return err
			}
			return c.endSearch(found)
		}
	}
	for _, s := range answers {
		if s.err != nil {
			return fmt.Errorf("none of the reachable nodes in cluster.seeds belongs to a cluster, and %s does not answer: %w", s.address, s.err)
		}
	}
	if len(answers) == 0 {
		return errors.New("none of the names in cluster.seeds resolves in DNS")
	}
	first := slices.MinFunc(answers, func(a, b seedAnswer) int {
		return cmp.Or(strings.Compare(a.name, b.name), cmp.Compare(a.node, b.node))
	})
	if first.node != c.cfg.Self {
		return fmt.Errorf("waiting for %s to create the cluster", first.name)
	}
	c.log.Info("none of the nodes in cluster.seeds belongs to a cluster yet, so this node creates the cluster")
	return c.endSearch(found)
}

// endSearch ends the search durably.
func (c *Cluster) endSearch(found func() error) error {
	if err := found(); err != nil {
		return err
	}
	c.seeking.Store(false)
	return nil
}

// askSeeds returns the answers of the seeds, in their order. It leaves out an optional seed, which
// ends in "?", if DNS says that there is no such host. Any other failure may hide a running cluster.
func (c *Cluster) askSeeds(ctx context.Context, seeds []string) []seedAnswer {
	ctx, cancel := context.WithTimeout(ctx, seekTimeout)
	defer cancel()
	answers := make([]seedAnswer, len(seeds))
	var wg sync.WaitGroup
	for i, s := range seeds {
		wg.Go(func() { answers[i] = c.askSeed(ctx, seedAddress(s)) })
	}
	wg.Wait()
	var present []seedAnswer
	for i, a := range answers {
		if dns, ok := errors.AsType[*net.DNSError](a.err); !ok || !dns.IsNotFound || !strings.HasSuffix(seeds[i], "?") {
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

func (c *Cluster) askSeed(ctx context.Context, address string) seedAnswer {
	own := seedAnswer{address: address, node: c.cfg.Self, name: c.cfg.Name, seeking: true}
	if address == c.cfg.Address {
		return own
	}
	conn, remote, err := c.cfg.Port.DialAddress(ctx, address)
	if errors.Is(err, peer.ErrSelf) {
		return own
	}
	if err != nil {
		return seedAnswer{address: address, err: dialCause(err)}
	}
	defer conn.Close()
	is, err := clusterpb.NewClusterServiceClient(conn).Describe(ctx, &clusterpb.DescribeRequest{})
	if err != nil {
		return seedAnswer{address: address, err: local.FromStatus(remote.Name, err)}
	}
	return seedAnswer{address: address, node: remote.Node, name: remote.Name, seeking: is.GetSeeking()}
}

// removeFormerSelf removes the unreachable member whose name the calling node has: the caller has
// lost its disk and replaces it.
func (c *Cluster) removeFormerSelf(ctx context.Context, by peer.Identity) error {
	m := c.findSameName(by.Name, by.Node)
	if m == nil {
		return nil
	}
	if !c.node.IsRunning(m.ID) && !c.node.ReachesMajority() { // only an operator may force a recovery
		return newDiskError(m.Name)
	}
	if m.ID == c.cfg.Self || m.Up || c.cfg.Port.IsUp(m.ID) {
		return apierror.New(pb.ErrorReason_ERROR_REASON_NAME_TAKEN, fmt.Sprintf("a member named %s is running, or was running a moment ago; "+
			"if that member runs on another machine, give this node a different nodename", m.Name))
	}
	c.log.Warn("a node has restarted with an empty data directory and replaces the previous member of the same name",
		"node", m.Name, "former", m.ID, "new", by.Node)
	r := &pb.LeaveClusterRequest{SummaryInterval: durationpb.New(time.Second), Timeout: durationpb.New(admitWait)}
	return c.removeUnreachable(ctx, m, r, true, func(*pb.LeaveProgress) {}) // its copies were lost with its disk
}

// findSameName returns another member with the name of a node, nil without one.
func (c *Cluster) findSameName(name string, id message.NodeID) *state.Member {
	for _, m := range c.cfg.Meta.Members() {
		if m.Name == name && m.ID != id {
			return m
		}
	}
	return nil
}
