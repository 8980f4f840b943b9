package accesscmd

import (
	"cmp"
	"context"
	"errors"
	"io"
	"time"

	"github.com/spf13/cobra"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cli/command"
	"github.com/mqadmin/mqadmin/internal/cli/kv"
	"github.com/mqadmin/mqadmin/internal/cli/output"
)

// NewAudit returns the command "audit".
func NewAudit(f *command.Factory) *cobra.Command {
	return command.NewGroup("audit", "Read the audit log",
		"The audit log records every admin API call that changed something, and every call that was denied.\n"+
			"Each entry names the caller and the result.",
		"  mqadmin audit show",
		newAuditShow(f))
}

// maxAuditLimit is the largest number of entries that a broker returns.
const maxAuditLimit = 100_000

type auditOptions struct {
	limit                     uint32
	since, until              kv.Since
	caller, method, arguments string
	failed                    bool
}

func newAuditShow(f *command.Factory) *cobra.Command {
	var o auditOptions
	cmd := &cobra.Command{
		Use:   "show",
		Short: "Print the newest entries of the audit log",
		Long: "Prints the audit log of the connected node, with one row per API call, oldest first. The command\n" +
			"also reads the rotated log files. Use --all-nodes to merge the logs of all nodes. Secrets in arguments\n" +
			"appear as ***. The settings log.audit and log.audit.reads control which calls are recorded.\n" +
			"Texts match in any letter case.",
		Example: "  mqadmin audit show\n" +
			"  mqadmin audit show --since=24h --caller=root --failed\n" +
			"  mqadmin audit show --method=LeaveCluster --limit=10\n" +
			"  mqadmin audit show --arguments=billing --until=2h",
		Args: kv.NoWords,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if o.limit == 0 {
				return command.Usage("--limit must be a positive number of rows")
			}
			return showAudit(cmd.Context(), f, o)
		},
	}
	fs := cmd.Flags()
	fs.Uint32Var(&o.limit, "limit", 100, "maximum number of rows; the newest are shown")
	fs.Var(&o.since, "since", "show only calls from this time on, such as 24h or 2026-05-17T08:00:00Z")
	fs.Var(&o.until, "until", "show only calls before this time, such as 2h or 2026-05-17")
	fs.StringVar(&o.caller, "caller", "", "show only callers whose name contains this text")
	fs.StringVar(&o.method, "method", "", "show only API methods whose name contains this text")
	fs.StringVar(&o.arguments, "arguments", "", "show only calls whose arguments contain this text")
	fs.BoolVar(&o.failed, "failed", false, "show only calls that failed")
	command.MarkPerNode(cmd)
	command.MarkReading(cmd)
	command.MarkMinor(cmd, "Node", "Arguments")
	command.MarkWide(cmd, "For", "Remote", "Target", "Error", "Took")
	command.MarkHTTP(cmd, "arguments", "caller", "failed", "method", "since", "until")
	return cmd
}

func showAudit(ctx context.Context, f *command.Factory, o auditOptions) error {
	ctx, cancel := f.Context(ctx)
	defer cancel()
	conn, err := f.Conn(ctx)
	if err != nil {
		return err
	}
	req := &pb.ShowAuditRequest{Limit: o.limit, Caller: o.caller, Method: o.method, Arguments: o.arguments, Failed: o.failed}
	req.Since, req.Until = o.since.Timestamp(), o.until.Timestamp()
	if f.IsAPIFormat() && o.limit < maxAuditLimit {
		req.Limit++ // one more entry shows that the list is cut short
	}
	entries := []command.Message{}
	stream, err := pb.NewAuditServiceClient(conn).ShowAudit(ctx, req)
	if err != nil {
		return err
	}
	var t *output.Table // begun with the first answer, so that an error leaves stdout empty
	for {
		resp, err := stream.Recv()
		if err != nil && !errors.Is(err, io.EOF) {
			return err
		}
		if t == nil {
			t = f.Table("Node", "Time", "Caller", "For", "Remote", "Method", "Arguments", "Target", "Code", "Error", "Took")
			t.OmitOnlyMinor() // an entry is useless without its time, caller, method or result
		}
		if err != nil {
			f.SetNewest("entries", entries, o.limit)
			if len(entries) == maxAuditLimit && o.limit == maxAuditLimit { // the broker cannot send one more
				f.SetField("truncated", true)
			}
			isFull := len(entries) >= int(o.limit)
			if isFull && !f.IsAPIFormat() {
				oldest := entries[0].Message.(*pb.AuditEntry).GetTime().AsTime()
				defer f.Note("note: there may be earlier entries; to see them, add --until=%s", oldest.Format(time.RFC3339Nano))
			}
			return cmp.Or(f.CloseTable(t, "no audit log entries match"), f.MarkShortened(isFull))
		}
		for _, e := range resp.GetEntries() {
			entries = append(entries, command.Message{Message: e})
			if err := t.Row(listAuditCells(e)...); err != nil {
				return err
			}
		}
	}
}

func listAuditCells(e *pb.AuditEntry) []any {
	return []any{
		e.GetNode(), e.GetTime().AsTime(), e.GetCaller(), output.OrNone(e.GetFor()), output.OrNone(e.GetRemote()), e.GetMethod(), output.OrNone(e.GetArguments()),
		output.OrNone(e.GetTarget()), e.GetCode(), output.OrNone(e.GetError()), e.GetTook().AsDuration().Seconds(),
	}
}
