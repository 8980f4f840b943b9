package clustercmd

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cli/command"
	"github.com/mqadmin/mqadmin/internal/cli/kv"
	"github.com/mqadmin/mqadmin/internal/cli/output"
)

type showOptions struct{ check, wait bool }

func newShow(f *command.Factory, runF func(context.Context, showOptions) error) *cobra.Command {
	var o showOptions
	cmd := &cobra.Command{
		Use:     "show",
		Aliases: []string{"status"},
		Short:   "List the members and what they are",
		Long: "One row per member, ordered by name. Running means that it answers; State says if it takes no clients (not ready,\n" +
			"cordoned) or has diverged. Sessions counts those that it owns; Since is when it started, or when it went away.\n" +
			"With --wide: Applied is the last change of the shared metadata that the member has made its own, Lag how many it\n" +
			"misses; Queued counts waiting messages, Spooled the bytes that wait for it on the disks of the others.\n\n" +
			"For scripts, all is well when there is a majority, every member runs, takes clients and has not diverged, and all\n" +
			"members vote (five of them in a larger cluster).\n" +
			"--check exits with 8 when it is not, --wait-ready waits for it as long as --timeout, and then exits with 8.",
		Example: "  mqadmin cluster show\n  mqadmin cluster show --check --format json\n  mqadmin cluster show --wait-ready --timeout 60s",
		Args:    kv.NoWords,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if runF != nil {
				return runF(cmd.Context(), o)
			}
			return show(cmd.Context(), f, o)
		},
	}
	cmd.Flags().BoolVar(&o.check, "check", false, "exit with 8 unless all is well, see above")
	cmd.Flags().BoolVar(&o.wait, "wait-ready", false, "wait until all is well, as long as --timeout")
	command.MarkReading(cmd)
	command.MarkWide(cmd, "Applied", "Lag", "Version", "Address", "Queued", "Spooled")
	return cmd
}

// waitInterval is how often --wait-ready asks.
const waitInterval = 200 * time.Millisecond

func show(ctx context.Context, f *command.Factory, o showOptions) error {
	ctx, cancel := f.Context(ctx)
	defer cancel()
	resp, err := members(ctx, f, o)
	if err != nil {
		return err
	}
	t := f.Table("Node", "Running", "Role", "Applied", "Lag", "Version", "Address", "State", "Sessions", "Queued", "Since", "Spooled")
	for _, m := range resp.GetMembers() {
		err := t.Row(m.GetNode(), m.GetRunning(), roleName(m.GetRole()), output.Value(m.Applied), output.Value(m.Lag),
			m.GetVersion(), m.GetAddress(), state(m), output.Value(m.Sessions), output.Value(m.Queued), output.Time(m.GetSince()), m.GetSpooledBytes())
		if err != nil {
			return err
		}
	}
	if err := t.Close(); err != nil {
		return err
	}
	for _, m := range resp.GetMembers() {
		if !m.GetRunning() && m.GetSpooledBytes() > 0 {
			f.Note("%d bytes of messages wait for %s on the other members, until it is back or removed", m.GetSpooledBytes(), m.GetNode())
		}
	}
	givenUp := false
	for _, p := range resp.GetParted() {
		f.Note("%s", partedLine(p))
		givenUp = givenUp || p.GetNode() == resp.GetNode()
	}
	if !resp.GetHasQuorum() && !givenUp {
		f.Note("warning: %s sees no majority of the members; it serves alone as the allow_*_during_netsplit settings permit", resp.GetNode())
	}
	if why := trouble(resp); why != "" && (o.check || o.wait) {
		return &command.Failure{Code: command.ExitCheck, Reason: "CHECK_FAILED", Message: why}
	}
	return nil
}

// partedLine says why a node is not part of the cluster, and how that ends.
func partedLine(p *pb.PartedNode) string {
	join := "mqadmin cluster join discovery-node=" + p.GetDiscoveryNode()
	if p.GetDiscoveryNode() == "" {
		join = "mqadmin cluster join discovery-node=<a member>"
	}
	if p.GetKind() == pb.PartingKind_PARTING_KIND_DIVERGED {
		return fmt.Sprintf("warning: %s went on without this cluster, and this cluster without it; to make them one again, run on that node: %s", p.GetNode(), join)
	}
	return fmt.Sprintf("warning: the cluster went on without %s, which serves nobody until it joins again; run on that node: %s", p.GetNode(), join)
}

// members lists the members, with --wait until all are well. Members without an answer are queried
// again; at the end of the time the last result is returned.
func members(ctx context.Context, f *command.Factory, o showOptions) (*pb.ShowClusterResponse, error) {
	ask := func() (*pb.ShowClusterResponse, error) {
		conn, err := f.Conn(ctx)
		if err != nil {
			return nil, err
		}
		return pb.NewClusterServiceClient(conn).ShowCluster(ctx, &pb.ShowClusterRequest{})
	}
	resp, err := ask()
	tick := time.NewTicker(waitInterval)
	defer tick.Stop()
	for o.wait && (err != nil || trouble(resp) != "") {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return resp, err
		}
		if next, e := ask(); !over(ctx) {
			resp, err = next, e
		}
	}
	return resp, err
}

// over reports that the time of ctx is up. A dial that ends then may see it a
// moment before ctx does.
func over(ctx context.Context) bool {
	end, ok := ctx.Deadline()
	return ctx.Err() != nil || ok && !time.Now().Before(end)
}

// maxVoters is the number of members that vote in a large cluster. Further members are non-voters by design.
const maxVoters = 5

// trouble returns the problem for the exit code, "" without one.
func trouble(resp *pb.ShowClusterResponse) string {
	if slices.ContainsFunc(resp.GetParted(), func(p *pb.PartedNode) bool { return p.GetNode() == resp.GetNode() }) {
		return "the cluster went on without " + resp.GetNode()
	}
	if !resp.GetHasQuorum() {
		return resp.GetNode() + " sees no majority of the members"
	}
	voters := 0
	for _, m := range resp.GetMembers() {
		if m.GetRole() != pb.MemberRole_MEMBER_ROLE_NON_VOTER {
			voters++
		}
	}
	var away []string
	for _, m := range resp.GetMembers() {
		switch {
		case !m.GetRunning():
			away = append(away, m.GetNode()+" does not run")
		case m.Ready != nil && !m.GetReady():
			away = append(away, m.GetNode()+" is not ready for clients")
		case m.GetCordoned():
			away = append(away, m.GetNode()+" is cordoned: it takes no new clients")
		case m.GetDiverged():
			away = append(away, m.GetNode()+" has diverged")
		case m.GetRole() == pb.MemberRole_MEMBER_ROLE_NON_VOTER && voters < maxVoters:
			away = append(away, m.GetNode()+" does not vote yet")
		}
	}
	return strings.Join(away, ", ")
}

func roleName(r pb.MemberRole) any {
	switch r {
	case pb.MemberRole_MEMBER_ROLE_LEADER:
		return "leader"
	case pb.MemberRole_MEMBER_ROLE_VOTER:
		return "voter"
	case pb.MemberRole_MEMBER_ROLE_NON_VOTER:
		return "non-voter"
	default:
		return nil
	}
}

func state(m *pb.Member) any {
	var s []string
	if m.Ready != nil && !m.GetReady() {
		s = append(s, "not ready")
	}
	if m.GetCordoned() {
		s = append(s, "cordoned")
	}
	if m.GetDiverged() {
		s = append(s, "diverged")
	}
	if s == nil {
		return nil
	}
	return strings.Join(s, " ")
}
