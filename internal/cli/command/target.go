package command

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/mqadmin/mqadmin/api/client"
	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/effect"
	"github.com/mqadmin/mqadmin/internal/cli/kv"
	"github.com/mqadmin/mqadmin/internal/cli/output"
)

// Conn returns the connection to the broker. With --node, the broker forwards each call to that node.
func (f *Factory) Conn(ctx context.Context) (grpc.ClientConnInterface, error) {
	conn, err := f.Dial(ctx)
	if err != nil {
		return nil, err
	}
	if f.Node != "" {
		conn = target{conn, f.Node}
	}
	if f.DryRun {
		conn = effect.WithDryRun(conn)
	}
	if f.result != nil {
		conn = recordingConn{conn, f.result}
	}
	return conn, nil
}

// target is a connection that addresses every call to one node.
type target struct {
	grpc.ClientConnInterface
	node string
}

func (t target) Invoke(ctx context.Context, method string, args, reply any, opts ...grpc.CallOption) error {
	return t.ClientConnInterface.Invoke(client.OnNode(ctx, t.node), method, args, reply, opts...)
}

func (t target) NewStream(ctx context.Context, desc *grpc.StreamDesc, method string, opts ...grpc.CallOption) (grpc.ClientStream, error) {
	return t.ClientConnInterface.NewStream(client.OnNode(ctx, t.node), desc, method, opts...)
}

// Members returns the names of all nodes, according to the connected broker.
func (f *Factory) Members(ctx context.Context) ([]string, error) { return f.listMembers(ctx, false) }

// DataNodes is Members without the witnesses.
func (f *Factory) DataNodes(ctx context.Context) ([]string, error) { return f.listMembers(ctx, true) }

func (f *Factory) listMembers(ctx context.Context, skipsWitnesses bool) ([]string, error) {
	ctx, cancel := f.Context(ctx)
	defer cancel()
	conn, err := f.Dial(ctx)
	if err != nil {
		return nil, err
	}
	resp, err := pb.NewClusterServiceClient(conn).ShowCluster(ctx, &pb.ShowClusterRequest{})
	if err != nil {
		return nil, err
	}
	var names []string
	for _, m := range resp.GetMembers() {
		if !skipsWitnesses || !m.GetWitness() {
			names = append(names, m.GetNode())
		}
	}
	return names, nil
}

// NodeNames completes the names of members.
func (f *Factory) NodeNames() func(context.Context) []string {
	return func(ctx context.Context) []string {
		ctx, cancel := f.CompletionContext(ctx)
		defer cancel()
		names, _ := f.Members(ctx) // without a broker there are no candidates
		return names
	}
}

// Complete is the completion of a flag with candidates from the broker.
func Complete(candidates func(context.Context) []string) cobra.CompletionFunc {
	return func(cmd *cobra.Command, _ []string, _ string) ([]string, cobra.ShellCompDirective) {
		return kv.Candidates(candidates(cmd.Context())), cobra.ShellCompDirectiveNoFileComp
	}
}

// Equip adds --node, --all-nodes, --dry-run, --must-change, --watch and --wide to the commands below root, according to their marks, and wraps their
// run functions to implement these flags. Call it once, on the complete tree. It never replaces a flag or shorthand
// that a command defines itself.
func (f *Factory) Equip(root *cobra.Command) {
	for _, cmd := range root.Commands() {
		f.Equip(cmd)
		if cmd.RunE == nil || cmd.Annotations[group] != "" {
			continue
		}
		if cmd.Annotations[offline] == "" {
			f.addFlags(cmd)
		}
		if cmd.Annotations[changing] != "" {
			cmd.Flags().BoolVar(&f.DryRun, "dry-run", false, "report what would change, without changing it")
			cmd.Flags().BoolVar(&f.MustChange, "must-change", false, "fail if there is nothing to change")
		}
		f.addWideFlag(cmd)
		kv.ExtendFlags(cmd.Flags())
		f.wrapRun(cmd)
	}
}

func (f *Factory) addFlags(cmd *cobra.Command) {
	fs := cmd.Flags()
	if fs.Lookup("node") == nil {
		fs.StringVarP(&f.Node, "node", freeLetter(cmd, "n"), "", "run the command on this node instead of the connected one")
	}
	kv.CompleteFlag(cmd, "node", Complete(f.NodeNames()))
	if cmd.Annotations[perNode] != "" && fs.Lookup("all") == nil {
		fs.BoolVarP(&f.All, "all", freeLetter(cmd, "a"), false, "the same as --all-nodes")
	}
	fs.BoolVar(&f.AllNodes, "all-nodes", false, "run the command on every node")
	fs.Lookup("all-nodes").Hidden = cmd.Annotations[perNode] == "" // elsewhere it is the default, or refused
	if cmd.Annotations[reading] != "" && fs.Lookup("watch") == nil {
		fs.DurationVar(&f.Watch, "watch", 0, "repeat the command at this interval until you press Ctrl-C")
		kv.Optional(fs.Lookup("watch"), DefaultWatch.String())
	}
	if cmd.Annotations[reading] != "" && fs.Lookup("limit") == nil { // it always prints all rows
		for _, name := range []string{"all", "no-limit"} {
			if fs.Lookup(name) == nil {
				fs.Bool(name, false, "has no effect")
				fs.Lookup(name).Hidden = true
			}
		}
	}
	if all := fs.Lookup("all"); all != nil { // its meaning depends on the command, so help marks it
		all.Usage = "older spelling: " + all.Usage
	}
}

// addWideFlag gives every command --wide, because a narrow terminal can omit columns of any table.
func (f *Factory) addWideFlag(cmd *cobra.Command) {
	columns := cmd.Annotations[wide]
	cmd.Flags().BoolVar(&f.Wide, "wide", false, "also show the columns "+strings.ReplaceAll(columns, ",", ", "))
	cmd.Flags().Lookup("wide").Hidden = columns == ""
}

func (f *Factory) wrapRun(cmd *cobra.Command) {
	run := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, words []string) error {
		if err := f.applyAllNodes(cmd); err != nil {
			return err
		}
		if cmd.Annotations[changing] != "" && cmd.Annotations[perNode]+cmd.Annotations[nodeFilter] == "" && !IsForOneNode(cmd) {
			f.WarnIfNodeIsNoLimit()
		}
		f.hidden, f.minor = strings.Split(cmd.Annotations[wide], ","), strings.Split(cmd.Annotations[minor], ",")
		f.isNodeImplied = isNodeImplied(cmd)
		once := func() error { return run(cmd, words) }
		switch {
		case f.All && f.Node != "":
			return Usage("--all-nodes and --node cannot be used together")
		case f.Watch < 0:
			return Usage("--watch must be a positive duration, such as 2s")
		case f.All:
			once = func() error { return f.runOnAllNodes(cmd, func() error { return run(cmd, words) }) }
		}
		if plain := once; f.IsAPIFormat() {
			once = func() error { return f.runWithAPIFormat(cmd.Context(), plain) }
		}
		if f.Watch > 0 {
			ctx, cancel := f.UntilOutputCloses(cmd.Context())
			defer cancel()
			return f.watch(ctx, once)
		}
		if err := once(); err != nil || f.hasChanged {
			return err
		}
		f.explainEmptySelection(cmd, words)
		if f.MustChange {
			return newUnchangedError("")
		}
		return nil
	}
}

// WarnIfNodeIsNoLimit is for a change that applies to the whole cluster, whichever node --node sends it to.
func (f *Factory) WarnIfNodeIsNoLimit() {
	if f.Node != "" && (f.IO.ErrTTY || f.DryRun) { // scripts rely on a silent success
		f.Note("warning: this change is not limited to %s; --node only selects the node that carries it out", f.Node)
	}
}

// applyAllNodes makes a command cover every node if --all-nodes is set. Commands without a mark always do.
func (f *Factory) applyAllNodes(cmd *cobra.Command) error {
	switch node := cmd.Flag("node"); {
	case !f.AllNodes:
		return nil
	case IsForOneNode(cmd):
		return Usage("this command works on one node at a time, so it cannot be used with --all-nodes")
	case node.Changed && node.NoOptDefVal != kv.Column:
		return Usage("--all-nodes and --node cannot be used together")
	case cmd.Annotations[perNode] != "":
		return cmd.Flags().Set("all", "true")
	}
	return nil
}

// isNodeImplied reports whether cmd would change or judge whichever node it is connected to.
func isNodeImplied(cmd *cobra.Command) bool {
	isForOneNode := cmd.Annotations[oneNode] != "" || cmd.Annotations[perNode] != "" && cmd.Annotations[reading] == ""
	return isForOneNode && !slices.ContainsFunc([]string{"node", "all", "global"}, func(name string) bool {
		flag := cmd.Flags().Lookup(name)
		return flag != nil && flag.Value.String() != flag.DefValue
	})
}

// freeLetter returns letter unless cmd uses it. cmd.InheritedFlags would copy the flags of the root into every command,
// which takes a third of the start-up time.
func freeLetter(cmd *cobra.Command, letter string) string {
	isUsed := cmd.Flags().ShorthandLookup(letter) != nil
	for c := cmd; c != nil && !isUsed; c = c.Parent() {
		isUsed = c.PersistentFlags().ShorthandLookup(letter) != nil
	}
	if isUsed {
		return ""
	}
	return letter
}

// DefaultWatch is the interval of --watch without a value.
const DefaultWatch = 2 * time.Second

// merged is one result made of those of several members.
type merged struct {
	f     *Factory
	node  string
	whole *output.Table
	parts int
	// reportsChanges is set if the command has called SetChanged, and changed if it has changed any node.
	reportsChanges, changed bool
}

// table returns the present member's part of the whole table. Columns are those
// of the first member: all are asked for the same.
func (m *merged) table(columns []string) *output.Table {
	own := len(columns) > 0 && strings.EqualFold(columns[0], "node")
	if m.whole == nil {
		all := columns
		if !own {
			all = append([]string{"Node"}, columns...)
		}
		m.whole = m.f.newTable(all...)
	}
	if own {
		return m.whole.Part()
	}
	return m.whole.Part(m.node)
}

// heading writes the name of the member of the following lines.
func (m *merged) heading(w io.Writer) {
	if m.parts++; m.parts > 1 {
		fmt.Fprintln(w)
	}
	fmt.Fprintf(w, "Node: %s\n", output.Escape(m.node))
}

// runOnAllNodes runs a command on each node in turn and merges the output. Its error names the nodes that failed. If
// all of them failed, it returns the error of the first node that could be reached.
func (f *Factory) runOnAllNodes(cmd *cobra.Command, run func() error) error {
	ctx := cmd.Context()
	names, err := f.listMembers(ctx, cmd.Annotations[perNode] == dataNodesOnly)
	if err != nil {
		return err
	}
	slices.Sort(names)
	m := &merged{f: f}
	f.merged = m
	defer func() { f.merged, f.Node = nil, "" }()
	var failed []*pb.NodeFailure
	var first error
	var results []object
	unknown := 0 // the nodes that do not know a name in the arguments
	for _, name := range names {
		f.Node, m.node = name, name
		err := run()
		result, encodeErr := f.takeNodeResult(name, err)
		results = append(results, result)
		switch {
		case encodeErr != nil:
			return encodeErr
		case err == nil:
			continue
		case ctx.Err() != nil || errors.Is(err, ErrRefused):
			return err
		}
		failed = append(failed, &pb.NodeFailure{Node: name, Message: explain(err, f.Name).Message})
		if status.Code(err) == codes.NotFound && Reason(err) != "NODE_UNKNOWN" {
			unknown++
		}
		if first == nil || ExitCode(first) == ExitUnreachable && ExitCode(err) != ExitUnreachable {
			first = err
		}
	}
	f.SetField("nodes", results)
	if m.reportsChanges {
		f.SetChanged(m.changed)
	}
	if f.AllNodes && unknown == len(names) && first != nil { // --all keeps its released exit code
		failure := explain(first, f.Name)
		failure.Code = ExitUsage
		return failure
	}
	if len(failed) == len(names) {
		return first
	}
	if m.whole != nil {
		if err := m.whole.Close(); err != nil {
			return err
		}
	}
	return f.ReportFailures(failed)
}
