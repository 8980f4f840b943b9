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

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/cluster/clusterpb"
	"github.com/mqadmin/mqadmin/internal/cluster/local"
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
