package observecmd

import (
	"cmp"
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/types/known/durationpb"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/base/human"
	"github.com/mqadmin/mqadmin/internal/cli/command"
	"github.com/mqadmin/mqadmin/internal/cli/kv"
	"github.com/mqadmin/mqadmin/internal/cli/output"
	"github.com/mqadmin/mqadmin/internal/observe/loss"
)

// NewLosses returns the command "losses".
func NewLosses(f *command.Factory) *cobra.Command {
	return command.NewGroup("losses", "Show how many messages were lost, and why",
		"The broker drops messages that have expired or that exceed a limit. Messages are also lost when a\n"+
			"queue is full, when a publish is refused, and when a session ends. Each node counts these losses.",
		"  mqadmin losses show",
		newLossesShow(f))
}

// lossKeys are the keys for counting losses, with their columns.
var lossKeys = map[string]pb.LossKey{
	"reason": pb.LossKey_LOSS_KEY_REASON, "client": pb.LossKey_LOSS_KEY_CLIENT, "topic": pb.LossKey_LOSS_KEY_TOPIC, "node": pb.LossKey_LOSS_KEY_NODE,
}

type lossOptions struct {
	by, since, client, mountpoint string
	limit                         uint32
	all                           bool
}

func newLossesShow(f *command.Factory) *cobra.Command {
	var o lossOptions
	cmd := &cobra.Command{
		Use:   "show",
		Short: "Count lost messages by reason, client, topic or node",
		Long: "Counts the messages that were lost anywhere in the cluster during the last hour. Use --since to\n" +
			"choose another period, up to 30d. The output ranks clients or topics by their number of lost\n" +
			"messages. The last row shows the total of the losses that are not listed in the rows above it. The\n" +
			"counts survive a restart of a node.",
		Example: "  mqadmin losses show\n" +
			"  mqadmin losses show --by client --since 24h\n" +
			"  mqadmin losses show by=topic since=10m --limit=10\n" +
			"  mqadmin losses show client-id=alpha",
		RunE: func(cmd *cobra.Command, _ []string) error {
			req, err := o.request(f.Node != "")
			if err != nil {
				return err
			}
			err = showLosses(cmd.Context(), f, req)
			if err == nil && o.since == "" && f.IsForTerminal() {
				f.Note("this is the last hour; for earlier losses, add since=30d")
			}
			return err
		},
	}
	kv.Bind(cmd,
		kv.Arg{Key: "by", Usage: "how to group the losses", Value: &o.by, Enum: []string{"reason", "client", "topic", "node"}},
		kv.Arg{Key: "since", Usage: "start of the period, such as 10m, 30d or 2026-05-17 (default 1h)", Value: &o.since},
		kv.Arg{Key: "client-id", Usage: "show only the losses of this client", Value: &o.client},
		kv.Arg{Key: "mountpoint", Usage: "mountpoint of the client", Value: &o.mountpoint})
	fs := cmd.Flags()
	fs.Uint32Var(&o.limit, "limit", 100, "maximum number of rows; the largest losses are shown")
	fs.BoolVarP(&o.all, "all", "a", true, "include all nodes, unless --node selects one")
	command.MarkReading(cmd)
	command.MarkWide(cmd, "mountpoint", "partial", "last")
	command.MarkPerNode(cmd)
	command.MarkHTTP(cmd, "by", "client-id", "mountpoint", "since")
	return cmd
}

// request checks the options. For a named member the request is for that one only.
func (o *lossOptions) request(single bool) (*pb.ShowLossesRequest, error) {
	now := time.Now()
	start, err := human.ParseMoment(cmp.Or(o.since, "1h"))
	since := now.Sub(start.Before(now))
	switch {
	case err != nil:
		return nil, command.Usage("since=: %v", err)
	case since <= 0 || since > loss.MaxSince:
		return nil, command.Usage("since= must be within the last 30 days, such as 10m")
	case o.limit == 0:
		return nil, command.Usage("--limit must be a positive number of rows")
	case o.client != "" && (o.by == "client" || o.by == "topic"):
		return nil, command.Usage("client-id= can only be combined with by=reason or by=node")
	}
	return &pb.ShowLossesRequest{
		By: lossKeys[cmp.Or(o.by, "reason")], Since: durationpb.New(since), Limit: o.limit, ClientId: o.client, Mountpoint: o.mountpoint,
		LocalOnly: single || !o.all,
	}, nil
}

func showLosses(ctx context.Context, f *command.Factory, req *pb.ShowLossesRequest) error {
	resp, err := command.Ask(ctx, f, pb.NewLossServiceClient, pb.LossServiceClient.ShowLosses, req)
	if err != nil {
		return err
	}
	f.SetField("truncated", resp.GetOthers().GetMessages() > 0)
	t := f.Table(listLossColumns(req.GetBy())...)
	for _, l := range resp.GetLosses() {
		if err := t.Row(listLossCells(f, req.GetBy(), l, "")...); err != nil {
			return err
		}
	}
	if others := resp.GetOthers(); others.GetMessages() > 0 {
		if err := t.Row(listLossCells(f, req.GetBy(), others, "(others)")...); err != nil {
			return err
		}
	}
	disks, empty := resp.GetLostDisks(), "no messages were lost since "
	if len(disks) > 0 || resp.GetPartial() {
		empty = "no losses were counted since "
	}
	if len(disks) > 0 && req.GetBy() == pb.LossKey_LOSS_KEY_REASON && req.GetClientId() == "" {
		if err := t.Row(diskRow(f, disks)...); err != nil {
			return err
		}
	}
	if err := f.CloseTable(t, empty+resp.GetSince().AsTime().UTC().Format(time.RFC3339)); err != nil {
		return err
	}
	for _, d := range disks {
		f.Note("warning: any messages that were stored only on %s were lost with its disk: %s", d.GetNode(), describeUnknown(d.GetSessions()))
	}
	var missing command.Missing
	missing.AddAll(resp.GetMissingNodes(), resp.GetOutdatedNodes())
	if err := command.PartialFailures(missing); err != nil || !resp.GetPartial() {
		return err
	}
	return command.Partial("the broker no longer knows all losses of this client, because too many other clients have lost messages; choose a shorter period")
}

// diskRow returns the row of the reason disk_lost. In machine-readable formats it has no number of messages.
func diskRow(f *command.Factory, disks []*pb.LostDisk) []any {
	cells := []any{"disk_lost", nil, output.Time(disks[len(disks)-1].GetTime())}
	if f.OutputFormat() == output.Human {
		var sessions uint64
		for _, d := range disks {
			sessions += d.GetSessions()
		}
		cells[1] = describeUnknown(sessions)
	}
	return cells
}

func describeUnknown(sessions uint64) string {
	if sessions == 1 {
		return "unknown number, 1 session"
	}
	return fmt.Sprintf("unknown number, %d sessions", sessions)
}

func listLossColumns(by pb.LossKey) []string {
	switch by {
	case pb.LossKey_LOSS_KEY_CLIENT:
		return []string{"client_id", "mountpoint", "messages", "reasons", "partial", "last"}
	case pb.LossKey_LOSS_KEY_TOPIC:
		return []string{"topic", "mountpoint", "messages", "reasons", "partial", "last"}
	case pb.LossKey_LOSS_KEY_NODE:
		return []string{"node", "messages", "reasons", "last"}
	case pb.LossKey_LOSS_KEY_REASON, pb.LossKey_LOSS_KEY_UNSPECIFIED:
	}
	return []string{"reason", "messages", "last"}
}

// listLossCells returns the cells of a loss. In machine-readable formats the row for all others has no key.
func listLossCells(f *command.Factory, by pb.LossKey, l *pb.Loss, others string) []any {
	key := func(name string) any {
		switch {
		case others == "":
			return name
		case f.OutputFormat() == output.Human:
			return others
		}
		return nil
	}
	last := output.Time(l.GetLast())
	switch by {
	case pb.LossKey_LOSS_KEY_CLIENT:
		return []any{key(l.GetClientId()), l.GetMountpoint(), l.GetMessages(), formatLossReasons(f, l), l.GetPartial(), last}
	case pb.LossKey_LOSS_KEY_TOPIC:
		return []any{key(l.GetTopic()), l.GetMountpoint(), l.GetMessages(), formatLossReasons(f, l), l.GetPartial(), last}
	case pb.LossKey_LOSS_KEY_NODE:
		return []any{key(l.GetNode()), l.GetMessages(), formatLossReasons(f, l), last}
	case pb.LossKey_LOSS_KEY_REASON, pb.LossKey_LOSS_KEY_UNSPECIFIED:
	}
	return []any{key(l.GetReason()), l.GetMessages(), last}
}

// formatLossReasons is a map for formats that have them, else a list: queue_full 12, expired 3.
func formatLossReasons(f *command.Factory, l *pb.Loss) any {
	if f.OutputFormat().Structured() {
		m := map[string]string{}
		for _, r := range l.GetReasons() {
			m[r.GetReason()] = strconv.FormatUint(r.GetMessages(), 10)
		}
		return m
	}
	var list []string
	for _, r := range l.GetReasons() {
		list = append(list, fmt.Sprintf("%s %d", r.GetReason(), r.GetMessages()))
	}
	return strings.Join(list, ", ")
}
