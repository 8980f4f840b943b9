package clustercmd

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/types/known/durationpb"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cli/command"
	"github.com/mqadmin/mqadmin/internal/cli/kv"
	"github.com/mqadmin/mqadmin/internal/cli/output"
)

type leaveOptions struct {
	node         string
	killSessions bool
	cancel       bool
	interval     int // seconds
	timeout      int // seconds
	acceptRisk   string
}

// riskQuorumLoss is the only value of --accept-risk.
const riskQuorumLoss = "quorum-loss"

func newLeave(f *command.Factory, runF func(context.Context, leaveOptions) error) *cobra.Command {
	var o leaveOptions
	cmd := &cobra.Command{
		Use:   "leave",
		Short: "Take a node out of service, or remove it from the cluster",
		Long: "Takes a node out of service. By default, the command applies to the node that mqadmin is connected\n" +
			"to. To restart a node, use \"broker restart\" instead.\n\n" +
			"Without -k, the node is cordoned, which means that it accepts no new connections but stays in the\n" +
			"cluster. To make the node accept connections again, use --cancel or restart the node.\n\n" +
			"With -k, the node disconnects its clients, moves its queues to the other nodes, leaves the cluster\n" +
			"and stops. Leaves, removals and joins take turns, so it first waits for any other one.\n\n" +
			"If the node is unreachable, it is removed from the cluster permanently, even without -k. The other\n" +
			"nodes take over the durable sessions of the removed node, and recover their messages from the second\n" +
			"copy if there is one.\n\n" +
			"If the cluster has permanently lost its majority, use --accept-risk=quorum-loss. With\n" +
			"--accept-risk=quorum-loss, the command shows which data may be lost, and then removes all\n" +
			"unreachable nodes. If a removed node comes back, it refuses clients until it joins the cluster\n" +
			"again.",
		Example: "  mqadmin cluster leave\n" +
			"  mqadmin cluster leave node=VerneMQ@192.168.100.124\n" +
			"  mqadmin cluster leave node=VerneMQ@192.168.100.124 -k -i 5 -t 60\n" +
			"  mqadmin cluster leave node=VerneMQ@192.168.100.124 --cancel\n" +
			"  mqadmin cluster leave node=VerneMQ@192.168.100.124 --accept-risk=quorum-loss",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := o.validate(); err != nil {
				return err
			}
			if runF != nil {
				return runF(cmd.Context(), o)
			}
			return leave(cmd.Context(), f, o)
		},
	}
	kv.Bind(cmd, kv.Arg{
		Key: "node", Usage: "name of the node that leaves", Value: &o.node, Complete: f.NodeNames(),
	})
	kv.BindName(cmd, "node")
	cmd.Flags().BoolVarP(&o.killSessions, "kill_sessions", "k", false, "disconnect the node's clients, move its queues and remove it from the cluster")
	cmd.Flags().BoolVar(&o.cancel, "cancel", false, "undo an earlier \"cluster leave\" without -k, so that the node accepts connections again")
	o.bind(cmd)
	command.MarkHTTP(cmd, "accept-risk", "cancel", "kill_sessions", "summary-interval")
	return cmd
}

// newForceLeave returns emqttd_ctl's command for removing a node.
func newForceLeave(f *command.Factory) *cobra.Command {
	o := leaveOptions{killSessions: true}
	cmd := &cobra.Command{
		Use:   "force-leave",
		Short: "Remove a node from the cluster",
		Long: "This is the same as \"cluster leave node=<node> -k\". If the node is reachable, it moves its queues to\n" +
			"the other nodes before it is removed.",
		Example: "  mqadmin cluster force-leave VerneMQ@192.168.100.124",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := o.validate(); err != nil {
				return err
			}
			return leave(cmd.Context(), f, o)
		},
	}
	kv.Bind(cmd, kv.Arg{Key: "node", Usage: "name of the node that leaves", Value: &o.node, Required: true, Bare: true, Complete: f.NodeNames()})
	o.bind(cmd)
	command.MarkHTTP(cmd, "accept-risk", "summary-interval")
	return cmd
}

func (o *leaveOptions) bind(cmd *cobra.Command) {
	fs := cmd.Flags()
	o.interval, o.timeout = 5, 60
	fs.VarP(command.InSeconds(&o.interval), "summary-interval", "i", "interval between progress reports")
	fs.VarP(command.InSeconds(&o.timeout), "timeout", "t", "maximum time to wait for another leave, and for the node's clients to disconnect")
	fs.StringVar(&o.acceptRisk, "accept-risk", "", "continue despite this risk: {quorum-loss}")
	kv.CompleteFlag(cmd, "accept-risk", cobra.FixedCompletions([]string{riskQuorumLoss}, cobra.ShellCompDirectiveNoFileComp))
	command.MarkDestructive(cmd)
	command.MarkOneNode(cmd)
}

func (o leaveOptions) validate() error {
	switch {
	case o.cancel && o.killSessions:
		return command.Usage("--cancel and -k cannot be used together: a node that has left with -k cannot be brought back with --cancel")
	case o.interval <= 0:
		return command.Usage("--summary-interval must be a positive number of seconds")
	case o.timeout <= 0:
		return command.Usage("--timeout must be a positive number of seconds")
	case o.acceptRisk != "" && o.acceptRisk != riskQuorumLoss:
		return command.Usage("--accept-risk %q: valid values are {%s}", o.acceptRisk, riskQuorumLoss)
	}
	return nil
}

func (o leaveOptions) request() *pb.LeaveClusterRequest {
	r := &pb.LeaveClusterRequest{
		Node:            o.node,
		KillSessions:    o.killSessions,
		Cancel:          o.cancel,
		SummaryInterval: durationpb.New(time.Duration(o.interval) * time.Second),
		Timeout:         durationpb.New(time.Duration(o.timeout) * time.Second),
	}
	if o.acceptRisk == riskQuorumLoss {
		r.AcceptRisks = []pb.Risk{pb.Risk_RISK_QUORUM_LOSS}
	}
	return r
}

func (o leaveOptions) question() string {
	if o.killSessions {
		return fmt.Sprintf("%s will disconnect its clients, move its queues and leave the cluster. Continue?", o.node)
	}
	return fmt.Sprintf("%s will stop accepting new connections, or be removed if it is unreachable. Continue?", o.node)
}

func leave(ctx context.Context, f *command.Factory, o leaveOptions) error {
	if o.node == "" {
		name, err := readNodeName(ctx, f)
		if err != nil {
			return err
		}
		o.node = name
	}
	question := o.question()
	if o.acceptRisk == riskQuorumLoss && !o.cancel {
		var err error
		// If the node is unknown, LeaveCluster reports whether that is an error.
		if question, err = showRecoveryPlan(ctx, f, o.node); err != nil && command.Reason(err) != "NODE_UNKNOWN" {
			return err
		}
	}
	if !o.cancel {
		if f.AsksFirst() && o.acceptRisk == "" {
			f.NoteWarnings(previewWarnings(ctx, f, o))
		}
		if err := f.Confirm(question); err != nil {
			return err
		}
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	conn, err := f.Conn(ctx)
	if err != nil {
		return err
	}
	stream, err := pb.NewClusterServiceClient(conn).LeaveCluster(ctx, o.request())
	if err != nil {
		return err
	}
	report := f.Progress()
	defer report.Close()
	for {
		resp, err := stream.Recv()
		if err != nil {
			report.Close()
			return f.PrintEffect("Done", nil, explainEOF(err))
		}
		if p := resp.GetProgress(); p != nil {
			report.Report(leaveLine(p), leaveBars(p)...)
		}
		if r := resp.GetResult(); r != nil {
			report.Close()
			if r.GetOutcome() == pb.LeaveOutcome_LEAVE_OUTCOME_CORDONED && f.OutputFormat() == output.Human {
				f.Note("warning: without -k, %s stays in the cluster; to remove it, run: %s cluster remove %[1]s", o.node, f.Name)
			}
			return f.PrintEffect(leaveText(r.GetOutcome()), r.GetEffect(), nil)
		}
	}
}

// previewWarnings returns the warnings of a dry run. It ignores errors, which the leave itself reports.
func previewWarnings(ctx context.Context, f *command.Factory, o leaveOptions) (warnings []string) {
	ctx, cancel := f.Context(command.Unrecorded(ctx))
	defer cancel()
	conn, err := f.Conn(ctx)
	if err != nil {
		return nil
	}
	req := o.request()
	req.DryRun = true
	stream, err := pb.NewClusterServiceClient(conn).LeaveCluster(ctx, req)
	for err == nil {
		var resp *pb.LeaveClusterResponse
		resp, err = stream.Recv()
		warnings = append(warnings, resp.GetResult().GetEffect().GetWarnings()...)
	}
	return warnings
}

// leaveText returns the result message. It matches VerneMQ's, because scripts look for it.
func leaveText(o pb.LeaveOutcome) string {
	if o == pb.LeaveOutcome_LEAVE_OUTCOME_RETURNED {
		return "Done! It takes connections again"
	}
	if o == pb.LeaveOutcome_LEAVE_OUTCOME_CORDONED {
		return "Done! Use -k to teardown and migrate existing sessions!"
	}
	return "Done"
}

// leaveLine is a step of a leave in words; that of a migration is VerneMQ's.
func leaveLine(p *pb.LeaveProgress) string {
	if p.GetText() != "" {
		return p.GetText()
	}
	switch p.GetPhase() {
	case pb.LeavePhase_LEAVE_PHASE_CORDON:
		return "Suspending listeners"
	case pb.LeavePhase_LEAVE_PHASE_DRAIN:
		return fmt.Sprintf("Waiting for %d sessions to go offline", p.GetSessionsOnline())
	case pb.LeavePhase_LEAVE_PHASE_MIGRATE:
		return fmt.Sprintf("Migrated %d/%d queues and %d/%d messages",
			p.GetQueuesDone(), p.GetQueuesTotal(), p.GetMessagesDone(), p.GetMessagesTotal())
	case pb.LeavePhase_LEAVE_PHASE_REMOVE:
		return "Removing the node"
	default:
		return "Leaving"
	}
}

// leaveBars returns the progress of a migration.
func leaveBars(p *pb.LeaveProgress) []command.Bar {
	if p.GetText() != "" || p.GetPhase() != pb.LeavePhase_LEAVE_PHASE_MIGRATE {
		return nil
	}
	return []command.Bar{
		{Name: "queues", Done: p.GetQueuesDone(), Total: p.GetQueuesTotal()},
		{Name: "messages", Done: p.GetMessagesDone(), Total: p.GetMessagesTotal()},
	}
}

// readNodeName returns the name of the node that answers.
func readNodeName(ctx context.Context, f *command.Factory) (string, error) {
	ctx, cancel := f.Context(ctx)
	defer cancel()
	conn, err := f.Conn(ctx)
	if err != nil {
		return "", err
	}
	pong, err := pb.NewNodeServiceClient(conn).PingNode(ctx, &pb.PingNodeRequest{})
	return pong.GetNode(), err
}
