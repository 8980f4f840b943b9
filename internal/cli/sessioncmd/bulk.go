package sessioncmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/groupstats"
	"github.com/mqadmin/mqadmin/internal/base/human"
	"github.com/mqadmin/mqadmin/internal/base/textfile"
	"github.com/mqadmin/mqadmin/internal/cli/command"
	"github.com/mqadmin/mqadmin/internal/cli/list"
)

const (
	// stdinWord is the argument that reads client ids from standard input.
	stdinWord = "-"
	// maxIDBytes bounds the client ids of one request, which must stay below 1 MiB.
	maxIDBytes = 512 << 10
)

// selectionHelp explains the arguments that select sessions.
const selectionHelp = "You can select sessions with the same filters as in \"session show\", such as user=ann,\n" +
	"peer_host=10.1.0.0/16 or client_id=~^sensor-. If you give a dash (-) as the argument, the command\n" +
	"reads client ids from standard input, one per line. Use -m to select one mountpoint. Without -m, a\n" +
	"condition such as user=ann selects sessions in all mountpoints. If you give a client id without -m,\n" +
	"the command looks for that client in the default mountpoint. The command always skips sessions that\n" +
	"belong to bridges. Only a client id selects those that a sink or an embedding program is using.\n\n" +
	"With --node, filters and standard input select only the sessions of that node. A negated filter never\n" +
	"selects a session that lacks the field, such as the address of an offline session. With 'topic!=a',\n" +
	"a subscriber of a is spared even if it has other subscriptions."

// bulkOptions select the sessions of "session disconnect" and "session delete".
type bulkOptions struct {
	list.Selection
	fromStdin bool
	rate      uint32
}

func (o *bulkOptions) bind(cmd *cobra.Command) {
	cmd.Flags().Uint32Var(&o.rate, "rate", 0, "maximum number of sessions per second on each node (default 2000)")
	o.BindFilters(cmd, list.Columns[*pb.SessionRow]())
	command.MarkNodeFilter(cmd)
	command.MarkDestructive(cmd)
}

func (o *bulkOptions) parse(cmd *cobra.Command, words []string) (err error) {
	o.fromStdin = slices.Contains(words, stdinWord)
	words = slices.DeleteFunc(slices.Clone(words), func(w string) bool { return w == stdinWord })
	if err = o.Parse(cmd, words); o.Name != "" && o.fromStdin {
		return command.Usage("a client id cannot be combined with a dash (-), which reads client ids from standard input")
	}
	return err
}

// run completes the request with the selection, and sends it.
func (o *bulkOptions) run(cmd *cobra.Command, f *command.Factory, req *pb.CloseSessionsRequest, mountpoint string) error {
	req.Filters, req.Rate, req.DryRun = o.Filters, o.rate, f.DryRun
	isOneClient := req.GetClientIds() != nil && o.Filters == nil // vmq-admin's form, which finds the client on any node
	req.LocalOnly = f.Node != "" && !isOneClient
	if o.Name != "" {
		req.ClientIds = []string{o.Name}
	}
	if err := checkConditions(cmd.Context(), f, o.Filters); err != nil {
		return err
	}
	o.PrintWarnings(f)
	if o.IsSweeping() && !o.fromStdin && req.GetClientIds() == nil && req.GetOfflineFor() == nil && req.GetAction() != pb.CloseAction_CLOSE_ACTION_DISCONNECT {
		f.WarnIfUnconfirmed("the pattern matches every session")
	}
	namesMountpoint := slices.ContainsFunc(o.Filters, func(f *pb.Filter) bool { return f.GetField() == "mountpoint" })
	if cmd.Flags().Changed("mountpoint") || (o.fromStdin || req.GetClientIds() != nil) && !namesMountpoint {
		req.Filters = append(req.Filters, &pb.Filter{Field: "mountpoint", Operator: pb.Filter_OPERATOR_EQUAL, Value: mountpoint})
	}
	parts := [][]string{req.GetClientIds()}
	if o.fromStdin {
		var err error
		if parts, err = readClientIDs(f.IO.In); err != nil {
			return err
		}
	}
	if !f.DryRun && !f.Yes && f.IO.InTTY && f.IO.OutTTY {
		trial := proto.CloneOf(req)
		trial.DryRun = true
		plan, err := closeSessions(command.Unrecorded(cmd.Context()), f, trial, parts)
		if err == nil && plan.GetDisconnected()+plan.GetDeleted() > 0 {
			err = f.Confirm(describeClosed(plan) + describeOfflineTime(req, plan) + ". Continue?")
		}
		if err != nil {
			return err
		}
	}
	r, err := closeSessions(cmd.Context(), f, req, parts)
	if err != nil {
		return err
	}
	warnOfDeletedJobs(f, r.GetDeletedJobs())
	f.SetChanged(r.GetDisconnected()+r.GetDeleted() > 0)
	f.SetField("result", command.Message{Message: r}) // the sum of all requests
	if err := f.Summary(describeClosed(r)+describeOfflineTime(req, r),
		command.Figure{Name: "disconnected", Value: r.GetDisconnected()}, command.Figure{Name: "deleted", Value: r.GetDeleted()},
		command.Figure{Name: "deleted_messages", Value: r.GetDeletedMessages()}, command.Figure{Name: "skipped", Value: r.GetSkipped()},
		command.Figure{Name: "deleted_jobs", Value: r.GetDeletedJobs()}, command.Figure{Name: "dry_run", Value: r.GetDryRun()}); err != nil {
		return err
	}
	return command.PartialFailures(r.GetFailures())
}

// readClientIDs returns the distinct lines of the input, in parts that each fit into a request. Empty input has no parts.
func readClientIDs(in io.Reader) (parts [][]string, err error) {
	data, err := io.ReadAll(in)
	if err != nil {
		return nil, fmt.Errorf("could not read client ids from standard input: %w", err)
	}
	data = textfile.Decode(data)
	ids := strings.FieldsFunc(string(data), func(r rune) bool { return r == '\n' || r == '\r' })
	if err := checkPipedIDs(data, ids); err != nil {
		return nil, err
	}
	slices.Sort(ids)
	size := maxIDBytes
	for _, id := range slices.Compact(ids) {
		if size >= maxIDBytes {
			parts, size = append(parts, nil), 0
		}
		parts[len(parts)-1] = append(parts[len(parts)-1], id)
		size += len(id) + 4 // with the field's tag and length
	}
	return parts, nil
}

// closeSessions sends the request once for each part of the client ids, and adds up the results.
func closeSessions(ctx context.Context, f *command.Factory, req *pb.CloseSessionsRequest, parts [][]string) (*pb.CloseSessionsResult, error) {
	sum := &pb.CloseSessionsResult{DryRun: req.GetDryRun()}
	for _, req.ClientIds = range parts {
		resp, err := command.RunJob(ctx, f, pb.NewBulkSessionServiceClient, pb.BulkSessionServiceClient.CloseSessions, req, command.ShowSessions)
		if err != nil {
			return nil, err
		}
		r := resp.GetResult()
		sum.Disconnected += r.GetDisconnected()
		sum.Deleted += r.GetDeleted()
		sum.DeletedMessages += r.GetDeletedMessages()
		sum.DeletedJobs += r.GetDeletedJobs()
		sum.Skipped += r.GetSkipped()
		sum.Failures = append(sum.Failures, r.GetFailures()...)
	}
	return sum, nil
}

func warnOfDeletedJobs(f *command.Factory, n uint64) {
	if n > 0 {
		f.Note("warning: %s", groupstats.DescribeLastMember(n))
	}
}

// describeClosed returns a sentence such as "Disconnected 2 clients; deleted 3 sessions with 7 queued messages".
func describeClosed(r *pb.CloseSessionsResult) string {
	var clauses []string
	if n := r.GetDisconnected(); n > 0 {
		clauses = append(clauses, command.Tense(r.GetDryRun(), "disconnected ", "would disconnect ")+human.Count(n, "client"))
	}
	if n := r.GetDeleted(); n > 0 {
		clauses = append(clauses, command.Tense(r.GetDryRun(), "deleted ", "would delete ")+human.Count(n, "session")+
			" with "+human.Count(r.GetDeletedMessages(), "queued message"))
	}
	if n := r.GetDeletedJobs(); n > 0 {
		clauses = append(clauses, command.Tense(r.GetDryRun(), "turned ", "would turn ")+human.Count(n, "job")+" into dead letters")
	}
	if clauses == nil {
		clauses = append(clauses, command.Tense(r.GetDryRun(), "nothing changed", "nothing would change"))
	}
	if n := r.GetSkipped(); n > 0 {
		clauses = append(clauses, "skipped "+human.Count(n, "session")+" whose client connected or disconnected in the meantime")
	}
	text := strings.Join(clauses, "; ")
	return strings.ToUpper(text[:1]) + text[1:]
}

// describeOfflineTime shows how --offline-for was read, because 1m is a minute here and four weeks in persistent_client_expiration.
func describeOfflineTime(req *pb.CloseSessionsRequest, r *pb.CloseSessionsResult) string {
	if req.GetOfflineFor() == nil || r.GetDeleted() == 0 && !r.GetDryRun() {
		return ""
	}
	return " (offline for at least " + command.DescribeAge(req.GetOfflineFor().AsDuration()) + ")"
}

func newDelete(f *command.Factory) *cobra.Command {
	var o bulkOptions
	var offlineFor, mountpoint string
	cmd := &cobra.Command{
		Use:   "delete [<client id>] [<field>=<value>]... [-]",
		Short: "Delete offline sessions",
		Long: "Deletes offline sessions with their subscriptions and queued messages. Before a session is deleted,\n" +
			"the node that owns it checks that it matches the conditions that you gave. A client that has just\n" +
			"reconnected therefore keeps its session. To delete a session even if its client is connected, use\n" +
			"\"session disconnect -c\".\n\n" + selectionHelp,
		Example: "  mqadmin session delete --offline-for 30d --dry-run\n  mqadmin session delete --offline-for 12h user=ann\n  mqadmin session delete sensor-17",
		Args:    o.parse,
		RunE: func(cmd *cobra.Command, _ []string) error {
			req := &pb.CloseSessionsRequest{Action: pb.CloseAction_CLOSE_ACTION_DELETE_OFFLINE}
			switch age, err := human.ParseDuration(offlineFor); {
			case age > 0:
				req.OfflineFor = durationpb.New(age)
			case errors.Is(err, human.ErrNoUnit):
				return command.Usage("--offline-for: %v", err)
			case cmd.Flags().Changed("offline-for"):
				return command.Usage("--offline-for %q is not a positive duration such as 12h or 30d", offlineFor)
			case o.Name == "" && o.Filters == nil && !o.fromStdin:
				return command.Usage("select sessions with a client id, --offline-for or a filter. To read client ids from standard input, give a dash (-)")
			}
			return o.run(cmd, f, req, mountpoint)
		},
	}
	cmd.Flags().StringVar(&offlineFor, "offline-for", "", "select sessions that have been offline for at least this long, such as 90m (minutes) or 30d")
	cmd.Flags().StringVarP(&mountpoint, "mountpoint", "m", "", "select only sessions of this mountpoint")
	o.bind(cmd)
	command.MarkHTTP(cmd, "mountpoint", "offline-for", "rate")
	return cmd
}

// isClientIDWord reports whether an argument is vmq-admin's client-id=ID, whose value is never a pattern.
func isClientIDWord(w string) bool { return strings.HasPrefix(w, "client-id=") }

// bindSelection lets "session disconnect" take filters and - in addition to its key client-id.
func (o *disconnectOptions) bindSelection(cmd *cobra.Command, bulk *bulkOptions) {
	parseKey := cmd.Args
	cmd.Use = strings.Replace(cmd.Use, "[key=value]... [flags]", "[[client-id=]<client id>] [<field>=<value>]... [-] [flags]", 1)
	cmd.Args = func(cmd *cobra.Command, words []string) error {
		others := slices.DeleteFunc(slices.Clone(words), isClientIDWord)
		if err := parseKey(cmd, slices.DeleteFunc(slices.Clone(words), func(w string) bool { return !isClientIDWord(w) })); err != nil {
			return err
		}
		switch {
		case o.clientID == "" && len(others) == 0:
			return command.Usage("client-id is missing; give a client id or a filter. To read client ids from standard input, give a dash (-)")
		case o.clientID != "" && slices.Contains(others, stdinWord):
			return command.Usage("client-id cannot be combined with a dash (-), which reads client ids from standard input")
		}
		err := bulk.parse(cmd, others)
		if o.clientID != "" && bulk.Name != "" {
			return command.Usage("client-id is given twice")
		}
		return err
	}
	bulk.bind(cmd)
}

func (o *disconnectOptions) request() *pb.CloseSessionsRequest {
	req := &pb.CloseSessionsRequest{Action: pb.CloseAction_CLOSE_ACTION_DISCONNECT}
	if o.cleanup {
		req.Action = pb.CloseAction_CLOSE_ACTION_DISCONNECT_AND_DELETE
	}
	if o.clientID != "" {
		req.ClientIds = []string{o.clientID}
	}
	return req
}
