package groupcmd

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/effect"
	"github.com/mqadmin/mqadmin/internal/admin/groupspec"
	"github.com/mqadmin/mqadmin/internal/cli/command"
	"github.com/mqadmin/mqadmin/internal/cli/kv"
	"github.com/mqadmin/mqadmin/internal/cli/output"
)

const historySelectionHelp = "A message is selected if it meets all given conditions. topic= identifies the history, and\n" +
	"message-topic= is a filter for the topics of the messages. since= and until= apply to the time at\n" +
	"which a message was accepted. Each is a duration before now, such as 3d, a date, a time in RFC 3339,\n" +
	"or @ and a Unix time. If the history does not cover the period, or the clocks of the nodes make that\n" +
	"doubtful, the command handles the messages that it finds, and exits with code 3."

// checkCoverage returns the error for a result that the history could not give completely.
func checkCoverage(isIncomplete bool) error {
	if !isIncomplete {
		return nil
	}
	return command.Partial("the result may lack messages of the selected period")
}

// historySelection selects messages of a history.
type historySelection struct {
	target
	text groupspec.SelectorText
}

func (h *historySelection) listArgs(f *command.Factory) []kv.Arg {
	args := h.target.listArgs(f, "name")
	args[0].Usage = "name of the history"
	return append(args,
		kv.Arg{Key: "message-topic", Usage: "filter for the topic of the message (default: all)", Value: &h.text.MessageTopic},
		kv.Arg{Key: "since", Usage: "accepted at this time or later, such as 3d or 2026-05-17T08:00:00Z", Value: &h.text.Since},
		kv.Arg{Key: "until", Usage: "accepted before this time", Value: &h.text.Until})
}

func (h *historySelection) parseSelector() (groupspec.Selector, error) {
	s, err := h.text.Parse(time.Now())
	return s, explainFieldError(err)
}

func newCopy(f *command.Factory) *cobra.Command {
	var h historySelection
	var to, toTopic, fromNode string
	var restarts bool
	cmd := &cobra.Command{
		Use:   "copy",
		Short: "Give messages of a history to another group",
		Long: "Adds messages of a history to another group in the same mountpoint, as new jobs. The history stays\n" +
			"as it is, so a second copy repeats the jobs. The command skips messages that have expired, and those\n" +
			"whose topic does not match the filter of the other group. If a copy was interrupted, the next one\n" +
			"with the same groups and message-topic= continues it.\n\n" +
			"A copy uses at most half of the other group's limit, and waits for room as long as that group has\n" +
			"workers. There is no time limit, unless you set --timeout. If the part of a node is missing, the\n" +
			"command copies the other parts and exits with code 3.\n\n" + historySelectionHelp,
		Example: "  mqadmin group copy name=history to=billing since=3d\n" +
			"  mqadmin group copy name=history to=billing since=3d until=1d message-topic=jobs/eu/# --dry-run",
		RunE: func(cmd *cobra.Command, _ []string) error {
			s, err := h.parseSelector()
			if err != nil {
				return err
			}
			newRequest := func(isDryRun bool) *pb.CopyHistoryRequest {
				return &pb.CopyHistoryRequest{
					Name: h.name, Topic: h.topic, Mountpoint: h.mountpoint, To: to, ToTopic: toTopic, FromNode: fromNode,
					MessageTopic: s.MessageTopic, Since: s.Since, Until: s.Until, DryRun: isDryRun, Restart: restarts,
				}
			}
			var result *pb.CopyHistoryResult
			err = jobChange{
				question:  fmt.Sprintf("Copy these messages of %q to %q?", h.name, to),
				unchanged: "Nothing was copied", reason: "the history has no selected message that the other group could take",
				call: func(ctx context.Context, _ pb.GroupServiceClient, isDryRun bool) (_ effectResponse, err error) {
					result, err = copyHistory(ctx, f, newRequest(isDryRun))
					return result, err
				},
			}.run(cmd.Context(), f)
			return cmp.Or(err, checkCoverage(result.GetIncomplete()))
		},
	}
	bindArgs(cmd, append(h.listArgs(f),
		kv.Arg{Key: "to", Usage: "name of the group that receives the messages", Value: &to, Required: true, Complete: completeNames(f)},
		kv.Arg{Key: "to-topic", Usage: "its topic filter, if several other groups have that name", Value: &toTopic},
		kv.Arg{Key: "from-node", Usage: "copy only the part of this node, which an earlier copy has missed", Value: &fromNode})...)
	cmd.Flags().BoolVar(&restarts, "restart", false, "also add the messages that an interrupted copy has added")
	command.MarkHTTP(cmd, "restart")
	command.MarkDestructive(cmd)
	return cmd
}

func copyHistory(ctx context.Context, f *command.Factory, req *pb.CopyHistoryRequest) (*pb.CopyHistoryResult, error) {
	last, err := command.RunJob(ctx, f, pb.NewGroupServiceClient, pb.GroupServiceClient.CopyHistory, req,
		func(report *command.Progress, resp *pb.CopyHistoryResponse) {
			if p := resp.GetProgress(); p.GetTotal() > 0 {
				report.Report(fmt.Sprintf("Processed %d/%d messages", p.GetDone(), p.GetTotal()),
					command.Bar{Name: "messages", Done: int64(p.GetDone()), Total: int64(p.GetTotal())})
			}
		})
	noteTakenOver(f, last.GetResult().GetTakenOverNodes())
	return last.GetResult(), err
}

func noteTakenOver(f *command.Factory, nodes []string) {
	for _, node := range nodes {
		f.Note("note: %s", effect.DescribeTakenOver(node))
	}
}

func newRead(f *command.Factory) *cobra.Command {
	var h historySelection
	var p paging
	cmd := &cobra.Command{
		Use:   "read",
		Short: "Print messages of a history",
		Long: "Prints messages of a history, the oldest first, and changes nothing. id is the ID under which sinks\n" +
			"and workers get a message. The table shortens the payloads, and the other formats have all of them.\n" +
			"With --format jsonl and --no-limit, the command exports any number of messages.\n\n" + historySelectionHelp,
		Example: "  mqadmin group read name=history since=1h\n  mqadmin group read name=history since=3d message-topic=jobs/eu/# --format jsonl --no-limit",
		RunE:    func(cmd *cobra.Command, _ []string) error { return readHistory(cmd, f, h, p) },
	}
	p.addFlags(cmd)
	bindArgs(cmd, h.listArgs(f)...)
	command.MarkReading(cmd)
	command.MarkMinor(cmd, "client_id", "payload")
	command.MarkWide(cmd, "id", "node", "qos", "retain", "expires_at", "content_type", "response_topic", "correlation_data", "user_properties", "payload_size")
	return cmd
}

func readHistory(cmd *cobra.Command, f *command.Factory, h historySelection, p paging) error {
	s, err := h.parseSelector()
	if err != nil {
		return err
	}
	var takenOver []string
	var isIncomplete bool
	err = listing[*pb.ReadHistoryResponse, *pb.HistoryMessage]{
		field: "messages", none: "no messages were found", rowsOf: (*pb.ReadHistoryResponse).GetMessages, isLong: true,
		columns: []string{
			"id", "accepted_at", "node", "client_id", "topic", "qos", "retain", "expires_at", "content_type", "response_topic", "correlation_data",
			"user_properties", "payload_size", "payload",
		},
		cellsOf: func(m *pb.HistoryMessage) []any { return listMessageCells(m, f.OutputFormat() == output.Human) },
		fetch: func(limit uint32, token string) (*pb.ReadHistoryResponse, error) {
			resp, err := command.Ask(cmd.Context(), f, pb.NewGroupServiceClient, pb.GroupServiceClient.ReadHistory, &pb.ReadHistoryRequest{
				Name: h.name, Topic: h.topic, Mountpoint: h.mountpoint, MessageTopic: s.MessageTopic, Since: s.Since, Until: s.Until, Limit: limit, PageToken: token,
			})
			f.NoteWarnings(resp.GetWarnings())
			isIncomplete = isIncomplete || resp.GetIncomplete()
			if !slices.Equal(takenOver, resp.GetTakenOverNodes()) {
				takenOver = resp.GetTakenOverNodes()
				noteTakenOver(f, takenOver)
			}
			return resp, err
		},
	}.printPages(cmd, f, p)
	return cmp.Or(err, checkCoverage(isIncomplete))
}

func listMessageCells(m *pb.HistoryMessage, isShort bool) []any {
	payload, p := m.GetPayload(), m.GetProperties()
	if isShort {
		payload = output.ShortenPayload(payload)
	}
	var correlation any
	if p.GetCorrelationData() != nil {
		correlation = p.GetCorrelationData()
	}
	return []any{
		m.GetId(), output.Time(m.GetAcceptedAt()), m.GetNode(), m.GetClientId(), m.GetTopic(), m.GetQos(), m.GetRetain(), output.Time(m.GetExpiresAt()),
		output.OrNone(p.GetContentType()), output.OrNone(p.GetResponseTopic()), correlation, output.OrNone(joinUserProperties(p)), len(m.GetPayload()), payload,
	}
}
