package observecmd

import (
	"cmp"
	"context"
	"time"

	"github.com/spf13/cobra"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cli/command"
	"github.com/mqadmin/mqadmin/internal/cli/kv"
	"github.com/mqadmin/mqadmin/internal/cli/output"
)

// NewUnmatched returns the command "unmatched".
func NewUnmatched(f *command.Factory) *cobra.Command {
	return command.NewGroup("unmatched", "Show the messages that had no subscriber",
		"The broker accepts and discards a message that matches no subscription and no group. This is not\n"+
			"counted as a loss, but it often means that a topic is mistyped.",
		"  mqadmin unmatched show",
		newUnmatchedShow(f))
}

func newUnmatchedShow(f *command.Factory) *cobra.Command {
	var limit uint32
	var all bool
	cmd := &cobra.Command{
		Use:   "show",
		Short: "List the most frequent topics without a subscriber",
		Long: "Lists the topics whose messages matched no subscription and no group, anywhere in the cluster. If a\n" +
			"subscription differs from a topic only in letter case or a slash, the column similar names it.\n\n" +
			"Each node counts from its start, and ignores topics that begin with $. The total is exact. The\n" +
			"number of a topic is marked as approximate if a node has seen more than 1,000 such topics, or more\n" +
			"than 1,000 such messages in a second.",
		Example: "  mqadmin unmatched show\n  mqadmin unmatched show --limit=10 --wide",
		Args:    kv.NoWords,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if limit == 0 {
				return command.Usage("--limit must be a positive number of rows")
			}
			return showUnmatched(cmd.Context(), f, &pb.ShowUnmatchedRequest{Limit: limit, LocalOnly: f.Node != "" || !all})
		},
	}
	cmd.Flags().Uint32Var(&limit, "limit", 100, "maximum number of rows; the most frequent topics are shown")
	cmd.Flags().BoolVarP(&all, "all", "a", true, "include all nodes, unless --node selects one")
	command.MarkReading(cmd)
	command.MarkWide(cmd, "mountpoint", "approximate", "client_id", "last")
	command.MarkPerNode(cmd)
	command.MarkHTTP(cmd)
	return cmd
}

// topicDifferences has the values of the column difference.
var topicDifferences = map[pb.TopicDifference]string{
	pb.TopicDifference_TOPIC_DIFFERENCE_NONE:           "none",
	pb.TopicDifference_TOPIC_DIFFERENCE_CASE:           "case",
	pb.TopicDifference_TOPIC_DIFFERENCE_SLASH:          "slash",
	pb.TopicDifference_TOPIC_DIFFERENCE_CASE_AND_SLASH: "case_and_slash",
}

func showUnmatched(ctx context.Context, f *command.Factory, req *pb.ShowUnmatchedRequest) error {
	resp, err := command.Ask(ctx, f, pb.NewUnmatchedServiceClient, pb.UnmatchedServiceClient.ShowUnmatched, req)
	if err != nil {
		return err
	}
	t := f.Table("topic", "mountpoint", "messages", "approximate", "similar", "difference", "client_id", "last")
	isApproximate := false
	for _, row := range resp.GetTopics() {
		isApproximate = isApproximate || row.GetApproximate()
		err := t.Row(row.GetTopic(), row.GetMountpoint(), row.GetMessages(), row.GetApproximate(), output.OrNone(formatFilter(row.GetSimilar())),
			output.OrNone(topicDifferences[row.GetSimilar().GetDifference()]), output.OrNone(row.GetClientId()), output.Time(row.GetLast()))
		if err != nil {
			return err
		}
	}
	since := resp.GetSince().AsTime().UTC().Format(time.RFC3339)
	if err := f.CloseTable(t, "all messages have had a subscriber since "+since); err != nil {
		return err
	}
	if f.OutputFormat() == output.Human && resp.GetTotal() > 0 || resp.GetTruncated() && !f.IsAPIFormat() {
		f.Note("messages without a subscriber since %s: %d%s", since, resp.GetTotal(), describeGaps(resp.GetTruncated(), isApproximate))
	}
	var missing command.Missing
	missing.AddAll(resp.GetMissingNodes(), resp.GetOutdatedNodes())
	return cmp.Or(command.PartialFailures(missing), f.MarkShortened(resp.GetTruncated()))
}

// formatFilter returns a filter as its subscribers write it, and "" for nil.
func formatFilter(s *pb.SimilarSubscription) string {
	if s.GetGroup() == "" {
		return s.GetFilter()
	}
	return "$share/" + s.GetGroup() + "/" + s.GetFilter()
}

func describeGaps(isTruncated, isApproximate bool) (text string) {
	if isTruncated {
		text = "; the list may not have all of their topics"
	}
	if isApproximate {
		text += "; some of its numbers are approximate"
	}
	return text
}
