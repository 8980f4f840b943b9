package clustercmd

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cli/command"
	"github.com/mqadmin/mqadmin/internal/cli/kv"
)

// catchUpTime is how long safe-to-stop gives the other nodes to apply the changes that exist when it starts.
const catchUpTime = time.Second

// NewSafeToStop returns the command "node safe-to-stop".
func NewSafeToStop(f *command.Factory) *cobra.Command {
	var isWaiting bool
	cmd := &cobra.Command{
		Use:   "safe-to-stop",
		Short: "Check whether it is safe to stop a node",
		Long: "Checks whether it is safe to stop the connected node, or the node given with --node. The command\n" +
			"exits with code 0 if the node can be stopped safely. If stopping is not safe, the command prints the\n" +
			"reason and exits with code 8. The command changes nothing.\n\n" +
			"A node is safe to stop if a majority of the voting nodes would still be running, and no other\n" +
			"running node is catching up. A node counts as catching up until it is ready for clients, can vote,\n" +
			"and has applied the latest metadata changes. The node must also have received all messages that\n" +
			"other nodes stored on disk for it. In a cluster of one or two nodes, it is never safe to stop a\n" +
			"node.\n\n" +
			"The command does not prevent others from stopping another node at the same moment, so check and stop\n" +
			"only one node at a time.",
		Example: "  mqadmin node safe-to-stop\n  mqadmin node safe-to-stop --wait --timeout 5m",
		Args:    kv.NoWords,
		RunE:    func(cmd *cobra.Command, _ []string) error { return checkSafeToStop(cmd.Context(), f, isWaiting) },
	}
	cmd.Flags().BoolVar(&isWaiting, "wait", false, "wait until stopping is safe; the limit is --timeout, or one minute by default")
	command.MarkOneNode(cmd)
	return cmd
}

func checkSafeToStop(ctx context.Context, f *command.Factory, isWaiting bool) error {
	judge := judgeBriefly
	if isWaiting {
		var cancel context.CancelFunc
		ctx, cancel = withWaitTimeout(ctx, f)
		defer cancel()
		judge = poll
	}
	resp, problem, err := judge(ctx, f, new(stopCheck).findProblems)
	if err != nil {
		return err
	}
	f.SetField("safe_to_stop", problem == "")
	if problem != "" {
		return command.CheckFailed(fmt.Sprintf("it is not safe to stop %s: %s", resp.GetNode(), problem))
	}
	return f.Done("It is safe to stop " + resp.GetNode())
}

// judgeBriefly repeats a failing check for catchUpTime. Unlike poll, it stops at the first error.
func judgeBriefly(ctx context.Context, f *command.Factory, check func(*pb.ShowClusterResponse) string) (*pb.ShowClusterResponse, string, error) {
	for start := time.Now(); ; time.Sleep(pollInterval) {
		resp, err := command.Ask(ctx, f, pb.NewClusterServiceClient, pb.ClusterServiceClient.ShowCluster, &pb.ShowClusterRequest{})
		if err != nil {
			return nil, "", err
		}
		if problem := check(resp); problem == "" || time.Since(start) >= catchUpTime {
			return resp, problem, nil
		}
	}
}

// stopCheck judges successive states of the cluster. On a busy cluster some node is always a few changes behind,
// so a node has caught up when it has applied the changes that the previous state had.
type stopCheck struct {
	previous uint64 // highest index in the previous state; 0 before the first one
}

// findProblems returns why the node that sent resp must not stop, or "".
func (c *stopCheck) findProblems(resp *pb.ShowClusterResponse) string {
	var highest uint64
	voters, remaining := 0, 0
	for _, m := range resp.GetMembers() {
		highest = max(highest, m.GetApplied())
		if m.GetRole() != pb.MemberRole_MEMBER_ROLE_NON_VOTER {
			voters++
		}
	}
	required := highest
	if c.previous > 0 {
		required = c.previous
	}
	c.previous = highest

	var down, behind []string
	for _, m := range resp.GetMembers() {
		switch {
		case m.GetNode() == resp.GetNode():
		case !m.GetRunning() || m.GetDiverged():
			down = append(down, m.GetNode())
		default:
			if m.GetRole() == pb.MemberRole_MEMBER_ROLE_LEADER || m.GetRole() == pb.MemberRole_MEMBER_ROLE_VOTER {
				remaining++
			}
			if why := describeCatchUp(m, required, voters); why != "" {
				behind = append(behind, m.GetNode()+" "+why)
			}
		}
	}
	switch {
	case !resp.GetHasQuorum():
		return "the node cannot reach a majority of the cluster"
	case remaining <= voters/2:
		problem := fmt.Sprintf("only %d of %d voters would be running, which is not a majority", remaining, voters)
		if down != nil {
			problem += " (unavailable: " + strings.Join(down, ", ") + ")"
		}
		return problem
	}
	return strings.Join(behind, ", ")
}

// describeCatchUp returns the reason why a running node has not caught up with the cluster, or "" if it has.
func describeCatchUp(m *pb.Member, required uint64, voters int) string {
	switch {
	case m.Ready != nil && !m.GetReady() && !m.GetCordoned():
		return "is not ready for clients"
	case m.GetRole() == pb.MemberRole_MEMBER_ROLE_NON_VOTER && voters < maxVoters:
		return "is not a voter yet"
	case m.Applied == nil:
		return "has not reported its state"
	case m.GetApplied() < required:
		return "is behind by " + command.Count(required-m.GetApplied(), "metadata change", "metadata changes")
	case m.GetSpooledBytes() > 0:
		return fmt.Sprintf("has not received %d bytes of spooled messages yet", m.GetSpooledBytes())
	}
	return ""
}
