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

// With both at once, the third node would be left without a majority.
func TestLeaveAndPlannedStopTakeTurns(t *testing.T) {
	t.Parallel()
	bubble(t, simulation.Options{Seed: 1, Nodes: 3, LeaveTimeout: time.Minute}, func(c *simulation.Cluster) {
		ctx, stopping, leaving := c.T.Context(), c.Nodes[0], c.Nodes[2]
		leaveQueues(c, leaving)
		c.Await("the reservation", func() error { return reserveStop(ctx, stopping) })
		c.Net.SetDelay(50 * time.Millisecond) // so that the leave takes a while
		began, left := time.Now(), make(chan error, 1)
		go func() { left <- leaving.Leave(leaving.FullName()) }()
		c.Await("the leave to refuse clients", func() error {
			if _, err := c.Client("probe", 5, false).Connect(leaving); err == nil {
				return errors.New("it accepts them")
			}
			return nil
		})
		if waited := time.Since(began); waited < 19*time.Second {
			c.T.Errorf("the leave began %v into a reservation of 20 s", waited)
		}
		if err := reserveStop(ctx, stopping); err == nil && len(left) == 0 {
			c.T.Error("a stop was reserved during a leave")
		}
		if err := <-left; err != nil {
			c.T.Error(err)
		}
	})
}
