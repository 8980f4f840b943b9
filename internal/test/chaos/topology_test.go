package chaos

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/test/clustertest"
)

// topology is the set of nodes in a cluster.
type topology string

const (
	plainPair       topology = "pair"
	pairWithWitness topology = "pair with a witness"
	threeNodes      topology = "three nodes"
)

// spreadsJobs makes a group that is not declared send its jobs across the link. By default, a node prefers its own members.
const spreadsJobs = "shared_subscription_policy = random"

// listSettings returns the settings of each node. A witness comes last.
func (top topology) listSettings() [][]string {
	switch top {
	case plainPair:
		return [][]string{{spreadsJobs}, {spreadsJobs}}
	case pairWithWitness:
		return [][]string{{spreadsJobs}, {spreadsJobs}, {clustertest.WitnessRole}}
	default:
		return slices.Repeat([][]string{{spreadsJobs}}, 3)
	}
}

// form starts a cluster of the programs in a directory. With tuning, the data nodes have those settings instead of spreadsJobs.
func (top topology) form(t *testing.T, seed uint64, programs string, tuning ...string) *ring {
	t.Helper()
	var configs []clustertest.Config
	for i, settings := range top.listSettings() {
		if len(tuning) > 0 && !slices.Contains(settings, clustertest.WitnessRole) {
			settings = tuning
		}
		configs = append(configs, clustertest.Config{Bin: programs, Name: fmt.Sprintf("n%d@127.0.0.1", i+1), Settings: settings})
	}
	r := formRing(t.Context(), t, seed, configs)
	r.awaitCopies(t.Context())
	return r
}

func isWitness(n *clustertest.Node) bool { return n.IsWitness() }

// listDataNodes returns the nodes that serve clients.
func (r *ring) listDataNodes() []*clustertest.Node {
	return slices.DeleteFunc(slices.Clone(r.nodes), isWitness)
}

// awaitEmpty returns the figures of a group when no node has a job of it left. It waits for as long as the backlog shrinks.
func (r *ring) awaitEmpty(ctx context.Context, name string) (last *pb.Group) {
	r.t.Helper()
	for last == nil || last.GetUnfinished() > 0 {
		r.await(ctx, func(context.Context) error {
			g, err := r.nodes[0].ReadGroup(ctx, name)
			if err != nil {
				return err
			}
			if last != nil && g.GetUnfinished() >= last.GetUnfinished() {
				return fmt.Errorf("jobs are stuck: %v", g)
			}
			last = g
			return nil
		})
		if last.GetUnfinished() > 0 {
			time.Sleep(100 * time.Millisecond) // each call asks all nodes
		}
	}
	return last
}
