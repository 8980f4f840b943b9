package simulation_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/test/simulation"
)

// reserveStop is `node safe-to-stop --reserve --reserve-for 20s`.
func reserveStop(ctx context.Context, n *simulation.Node) error {
	conn, err := n.DialAdmin(ctx)
	if err != nil {
		return err
	}
	resp, err := pb.NewReadinessServiceClient(conn).ReserveStop(ctx, &pb.ReserveStopRequest{TimeLimit: durationpb.New(20 * time.Second)})
	if err == nil && !resp.GetSafeToStop() {
		return errors.New(resp.GetProblem())
	}
	return err
}

func TestOnlyOneNodeStops(t *testing.T) {
	t.Parallel()
	bubble(t, simulation.Options{Seed: 1, Nodes: 2, Settings: pairSettings}, func(c *simulation.Cluster) {
		ctx, first, second := c.T.Context(), c.Nodes[0], c.Nodes[1]
		time.Sleep(5 * time.Second) // both copies become current
		answer := make(chan error)
		go func() { answer <- reserveStop(ctx, second) }()
		err, otherErr := reserveStop(ctx, first), <-answer
		if (err == nil) == (otherErr == nil) {
			c.T.Fatalf("two reservations at once: %v, and %v", err, otherErr)
		}
		if err != nil {
			first, second = second, first
		}
		expectRefusal := func(when string, n *simulation.Node) {
			if err := reserveStop(ctx, n); err == nil || !strings.Contains(err.Error(), "has reserved the stop") {
				c.T.Fatalf("%s: %v", when, err)
			}
		}
		first.Stop()
		time.Sleep(30 * time.Second)
		expectRefusal("after the time limit, while the holder is down", second)
		mustStart(c, first)
		c.Await("the turn of the second node", func() error { return reserveStop(ctx, second) })

		time.Sleep(15 * time.Second)
		if err := reserveStop(ctx, second); err != nil {
			c.T.Fatalf("renewing: %v", err)
		}
		time.Sleep(15 * time.Second)
		expectRefusal("within the renewed limit", first)
		time.Sleep(10 * time.Second)
		if err := reserveStop(ctx, first); err != nil {
			c.T.Errorf("after the limit of a node that never stopped: %v", err)
		}
	})
}
