package clustercmd

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/readiness"
	"github.com/mqadmin/mqadmin/internal/base/human"
	"github.com/mqadmin/mqadmin/internal/cli/command"
	"github.com/mqadmin/mqadmin/internal/cli/kv"
	"github.com/mqadmin/mqadmin/internal/cli/output"
)

type showOptions struct{ check, wait bool }

func newShow(f *command.Factory) *cobra.Command {
	var o showOptions
	cmd := &cobra.Command{
		Use:     "show",
		Aliases: []string{"status"},
		Short:   "List the nodes and their states",
		Long: "Lists the nodes of the cluster, sorted by name. The main columns are:\n\n" +
			"  Running   whether the node responds\n" +
			"  State     ready, down, not ready, cordoned or diverged; other formats omit ready and down\n" +
			"  Sessions  number of sessions that the node owns\n" +
			"  Since     when the node started, or when it became unreachable\n" +
			"  Applied   index of the last metadata change that the node has applied (--wide)\n" +
			"  Lag       number of metadata changes that the node has not applied yet (--wide)\n" +
			"  Queued    number of messages in the node's queues (--wide)\n" +
			"  Spooled   bytes of messages that other nodes have stored on disk for the node (--wide)\n" +
			"  Holder    node that holds the second copy of the node's queued messages (--wide)\n" +
			"  Copy      state of that copy: current, behind or holder down (--wide)\n" +
			"  Witness   whether the node only votes (--wide, or if the cluster has a witness)\n" +
			"  Zone      the node's cluster.zone (--wide, or if any node has one)\n\n" +
			"The command prints a warning for each second copy that is not current. For a node that is down, it\n" +
			"reports why the link is down, and whether the node's queues are available from the copy. It also\n" +
			"warns of work that waits for such a node, and if the cluster may not survive the next failure. It names\n" +
			"a node that has reserved a stop.\n\n" +
			"The cluster is healthy if all of these conditions are met:\n\n" +
			"  - A majority of the nodes is reachable.\n" +
			"  - Every node is running and accepts clients, and no node is in the state diverged.\n" +
			"    A witness accepts no clients, but every other node must reach it.\n" +
			"  - All nodes can vote. If the cluster has more than five nodes, five voting nodes are enough.\n\n" +
			"With --check, the command exits with code 8 if the cluster is not healthy. With --wait-ready, the\n" +
			"command waits until the cluster is healthy, and exits with code 8 if --timeout expires first. The\n" +
			"values in the Lag and Copy columns do not affect the result, unless a node refuses messages because\n" +
			"its second copy is not current.",
		Example: "  mqadmin cluster show\n  mqadmin cluster show --check --format json\n  mqadmin cluster show --wait-ready --timeout 60s",
		Args:    kv.NoWords,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return show(cmd.Context(), f, o)
		},
	}
	cmd.Flags().BoolVar(&o.check, "check", false, "exit with 8 if the cluster is not healthy")
	cmd.Flags().BoolVar(&o.wait, "wait-ready", false, "wait until the cluster is healthy, at most for --timeout")
	command.MarkReading(cmd)
	command.MarkMinor(cmd, "Since", "Role", "Running")
	command.MarkWide(cmd, "Applied", "Lag", "Version", "Address", "Queued", "Spooled", "Holder", "Copy")
	command.MarkHTTP(cmd, "check", "wait-ready")
	return cmd
}

func show(ctx context.Context, f *command.Factory, o showOptions) error {
	ctx, cancel := f.Context(ctx)
	defer cancel()
	resp, err := fetchMembers(ctx, f, o)
	if err != nil {
		return err
	}
	t := f.Table("Node", "Running", "Role", "Applied", "Lag", "Version", "Address", "State", "Sessions", "Queued", "Since", "Spooled", "Holder", "Copy",
		"Witness", "Zone")
	f.HideColumns(t, listUnusedColumns(resp)...)
	for _, m := range resp.GetMembers() {
		err := t.Row(m.GetNode(), m.GetRunning(), roleName(m.GetRole()), output.Value(m.Applied), output.Value(m.Lag),
			m.GetVersion(), m.GetAddress(), state(m, f.IsForPeople()), output.Value(m.Sessions), output.Value(m.Queued), output.Time(m.GetSince()), m.GetSpooledBytes(),
			holderName(m), copyStateName(m.GetCopyState()), m.GetWitness(), zoneName(m))
		if err != nil {
			return err
		}
	}
	if err := t.Close(); err != nil {
		return err
	}
	for _, m := range resp.GetMembers() {
		if line := linkLine(m); line != "" {
			f.Note("%s", line)
		}
		if !m.GetRunning() && m.GetSpooledBytes() > 0 {
			f.Note("the other nodes are storing %d bytes of messages for node %s until it comes back or is removed", m.GetSpooledBytes(), m.GetNode())
		}
		for _, reason := range m.GetNotReadyReasons() {
			f.Note("warning: %s is not ready: %s", m.GetNode(), reason.GetText())
		}
		if line := copyLine(m); line != "" {
			f.Note("%s", line)
		}
		for _, w := range m.GetWaits() {
			if w.GetIsProblem() {
				f.NoteWait(w.GetText(), w.GetHelp(), w.GetCommand())
			}
		}
	}
	f.NoteWarnings(readiness.ListWarnings(resp))
	if holder := resp.GetStopReservedBy(); holder != "" {
		f.Note("%s has reserved the stop; no other node is safe to stop until it has restarted or the reservation has expired", holder)
	}
	if resp.GetFinalizePending() {
		f.Note("the cluster keeps the formats of the previous release; when all nodes are upgraded and you do not want to go back, " +
			"run: mqadmin cluster finalize")
	}
	givenUp := false
	for _, p := range resp.GetParted() {
		f.Note("%s", partedLine(p))
		givenUp = givenUp || p.GetNode() == resp.GetNode()
	}
	switch {
	case resp.GetHasQuorum() || givenUp:
	case readiness.HasWitness(resp):
		f.Note("warning: %s cannot reach a majority of the nodes; the cluster has a witness, so only a majority serves clients", resp.GetNode())
	default:
		f.Note("warning: %s cannot reach a majority of the nodes; it serves clients only as far as the allow_*_during_netsplit settings permit", resp.GetNode())
	}
	if why := readiness.FindProblems(resp); why != "" && (o.check || o.wait) {
		return command.CheckFailed(why)
	}
	return nil
}

// linkLine says why the link to a member is down, or returns "" if that is not known.
func linkLine(m *pb.Member) string {
	if m.GetLinkProblem() == nil {
		return ""
	}
	line := fmt.Sprintf("warning: the link to %s is down: %s", m.GetNode(), m.GetLinkProblem().GetText())
	switch m.GetLinkProblem().GetKind() {
	case pb.LinkProblemKind_LINK_PROBLEM_KIND_COOKIE:
		return line + "; put the same distributed_cookie into the files of all nodes, then run on a node that you changed: mqadmin cookie rotate"
	case pb.LinkProblemKind_LINK_PROBLEM_KIND_NEW_DISK:
		return line + "; if its disk is lost, run: mqadmin cluster replace node=" + human.ShellQuote(m.GetNode())
	default:
		return line
	}
}

// partedLine explains why a node is no longer in the cluster, and how to rejoin it.
func partedLine(p *pb.PartedNode) string {
	join := "mqadmin cluster join discovery-node=" + p.GetDiscoveryNode()
	if p.GetDiscoveryNode() == "" {
		join = "mqadmin cluster join discovery-node=<node>"
	}
	if p.GetKind() == pb.PartingKind_PARTING_KIND_DIVERGED {
		return fmt.Sprintf("warning: %s and this cluster have diverged: they have been running separately since a forced recovery; "+
			"to merge them, run this on that node: %s", p.GetNode(),
			join)
	}
	return fmt.Sprintf("warning: %s was removed by a forced recovery and refuses clients until it joins again; run this on that node: %s", p.GetNode(), join)
}

// fetchMembers returns the state of the cluster, with --wait-ready once it is healthy or the time is up.
func fetchMembers(ctx context.Context, f *command.Factory, o showOptions) (*pb.ShowClusterResponse, error) {
	fetch := newFetch(f)
	if !o.wait {
		return fetch(ctx)
	}
	return command.Poll(ctx, fetch, func(resp *pb.ShowClusterResponse) bool { return readiness.FindProblems(resp) == "" })
}

func listUnusedColumns(view *pb.ShowClusterResponse) (columns []string) {
	if !readiness.HasWitness(view) {
		columns = append(columns, "Witness")
	}
	if !slices.ContainsFunc(view.GetMembers(), func(m *pb.Member) bool { return m.GetZone() != "" }) {
		columns = append(columns, "Zone")
	}
	return columns
}

func zoneName(m *pb.Member) any {
	if m.GetZone() == "" {
		return nil
	}
	return m.GetZone()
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

// state is empty in the ordinary cases, as the readers of the other formats expect. The table for people names them too.
func state(m *pb.Member, isForPeople bool) any {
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
	switch {
	case s != nil:
		return strings.Join(s, " ")
	case isForPeople && !m.GetRunning():
		return "down"
	case isForPeople && m.GetReady():
		return "ready"
	}
	return nil
}

// The following functions describe the second copy of a node's queued messages.

func holderName(m *pb.Member) any {
	if m.GetCopyHolder() == "" {
		return nil
	}
	return m.GetCopyHolder()
}

// copyStateName says "behind" instead of "catching up", because the copy of a node that is down makes no progress.
func copyStateName(s pb.CopyState) any {
	switch s {
	case pb.CopyState_COPY_STATE_CURRENT:
		return "current"
	case pb.CopyState_COPY_STATE_CATCHING_UP:
		return "behind"
	case pb.CopyState_COPY_STATE_HOLDER_DOWN:
		return "holder down"
	default:
		return nil
	}
}

// copyLine returns the note of "cluster show" about the second copy of a member, or "" if there is nothing to report.
func copyLine(m *pb.Member) string {
	node, holder := m.GetNode(), m.GetCopyHolder()
	switch s, isDown := m.GetCopyState(), !m.GetRunning(); {
	case m.GetDiverged(): // it runs in another cluster
		return ""
	case m.GetCopyStale():
		return fmt.Sprintf("warning: the queues of %s are unavailable. %s", node, readiness.ExplainStaleCopy(m))
	case s == pb.CopyState_COPY_STATE_CURRENT && isDown:
		return fmt.Sprintf("the queues of %s are available from their second copy on %s", node, holder)
	case s == pb.CopyState_COPY_STATE_CATCHING_UP && isDown:
		return fmt.Sprintf("warning: the queues of %s are unavailable until it comes back or is removed, because their second copy on %s is behind", node, holder)
	case s == pb.CopyState_COPY_STATE_HOLDER_DOWN && isDown:
		return fmt.Sprintf("warning: the queues of %s are unavailable, because %s, which holds their second copy, is down too", node, holder)
	case s == pb.CopyState_COPY_STATE_CATCHING_UP:
		return fmt.Sprintf("warning: %s has no current second copy of its messages, because the copy on %s is still catching up", node, holder)
	case s == pb.CopyState_COPY_STATE_HOLDER_DOWN:
		return fmt.Sprintf("warning: %s has no current second copy of its messages, because %s, which holds the copy, is down", node, holder)
	}
	return ""
}

// fetchDownMembers returns the members that are down, by name.
func fetchDownMembers(ctx context.Context, f *command.Factory) (map[string]*pb.Member, error) {
	ctx, cancel := f.Context(ctx)
	defer cancel()
	view, err := newFetch(f)(ctx)
	down := map[string]*pb.Member{}
	for _, m := range view.GetMembers() {
		if !m.GetRunning() {
			down[m.GetNode()] = m
		}
	}
	return down, err
}

// describeRescue says what the removal of a member that is down recovers from its second copy. It returns "" if no running
// node has a copy. m may be nil. Even a current copy can lack messages, because some nodes may continue without their holder.
func describeRescue(m *pb.Member, sessions uint64) string {
	messages := "the messages that it queued for " + human.Count(sessions, "durable session")
	if sessions == 0 {
		messages = "its jobs and messages"
	}
	switch m.GetCopyState() {
	case pb.CopyState_COPY_STATE_CURRENT:
		return fmt.Sprintf("%s are recovered from their second copy on %s, except for any that it accepted while it was cut off", messages, m.GetCopyHolder())
	case pb.CopyState_COPY_STATE_CATCHING_UP:
		return fmt.Sprintf("%s have a second copy on %s, but that copy is behind, so some or all of them may be lost, and others may arrive twice",
			messages, m.GetCopyHolder())
	default:
		return ""
	}
}

// describeStoredCopies returns a further sentence for the removal of a node that holds the copies of nodes that are down, or "".
func describeStoredCopies(node string, down map[string]*pb.Member) string {
	var text strings.Builder
	for _, name := range slices.Sorted(maps.Keys(down)) {
		if down[name].GetCopyHolder() == node {
			fmt.Fprintf(&text, ". The removal also gives up the second copy of the queues of %s, which is down too", name)
		}
	}
	return text.String()
}
