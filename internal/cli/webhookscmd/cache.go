package webhookscmd

import (
	"context"

	"github.com/spf13/cobra"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cli/command"
	"github.com/mqadmin/mqadmin/internal/cli/kv"
)

func newCache(f *command.Factory) *cobra.Command {
	return command.NewGroup("cache", "Show and clear the cache of webhook responses",
		"If an endpoint responds with the header Cache-Control: max-age=SECONDS, the broker reuses the\n"+
			"response for identical requests during that time.",
		"  mqadmin webhooks cache show",
		newCacheShow(f), newCacheClear(f))
}

func newCacheShow(f *command.Factory) *cobra.Command {
	var reset bool
	cmd := &cobra.Command{
		Use: "show", Short: "Show cache hits, misses and entries",
		Long: "Prints three statistics for each endpoint: hits, misses and entries. Hits are requests that were\n" +
			"answered from the cache, and misses are requests that were sent to the endpoint. Entries are the\n" +
			"responses that are currently in the cache.",
		Example: "  mqadmin webhooks cache show\n  mqadmin webhooks cache show --reset",
		Args:    kv.NoWords,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return showCache(cmd.Context(), f, reset)
		},
	}
	cmd.Flags().BoolVar(&reset, "reset", false, "reset hits and misses to 0 instead of printing them")
	command.MarkPerDataNode(cmd)
	command.MarkReading(cmd)
	command.MarkChanging(cmd)
	command.MarkHTTP(cmd, "reset")
	return cmd
}

func showCache(ctx context.Context, f *command.Factory, reset bool) error {
	if reset {
		return command.Do(ctx, f, "Done", pb.NewWebhookServiceClient, pb.WebhookServiceClient.ResetWebhookCacheStats, &pb.ResetWebhookCacheStatsRequest{})
	}
	resp, err := command.Ask(ctx, f, pb.NewWebhookServiceClient, pb.WebhookServiceClient.ShowWebhookCache, &pb.ShowWebhookCacheRequest{})
	if err != nil {
		return err
	}
	t := f.Table("stat", "endpoint", "hook", "value")
	for _, s := range resp.GetStats() {
		if err := t.Row(s.GetStat(), s.GetEndpoint(), s.GetHook(), s.GetValue()); err != nil {
			return err
		}
	}
	return t.Close()
}

type clearOptions struct{ user, clientID string }

func newCacheClear(f *command.Factory) *cobra.Command {
	var o clearOptions
	cmd := &cobra.Command{
		Use: "clear", Short: "Clear cached responses",
		Long: "Clears the cached webhook responses on all nodes. You can clear all responses, or only the responses\n" +
			"for one user or client id. The broker calls the endpoint again at the next CONNECT, PUBLISH or\n" +
			"SUBSCRIBE.\n\n" +
			"Existing connections and subscriptions are not affected. To end existing connections or\n" +
			"subscriptions, use \"session disconnect\" or \"session reauthorize\".",
		Example: "  mqadmin webhooks cache clear\n  mqadmin webhooks cache clear user=anna\n  mqadmin webhooks cache clear client-id=meter-7",
		RunE: func(cmd *cobra.Command, _ []string) error {
			return clearCache(cmd.Context(), f, o)
		},
	}
	kv.Bind(cmd, kv.Arg{Key: "user", Usage: "clear only the responses for this user", Value: &o.user},
		kv.Arg{Key: "client-id", Usage: "clear only the responses for this client", Value: &o.clientID})
	command.MarkChanging(cmd)
	command.MarkHTTP(cmd, "client-id", "user")
	return cmd
}

func clearCache(ctx context.Context, f *command.Factory, o clearOptions) error {
	resp, err := command.Ask(ctx, f, pb.NewWebhookServiceClient, pb.WebhookServiceClient.ClearWebhookCache,
		&pb.ClearWebhookCacheRequest{User: o.user, ClientId: o.clientID})
	if err != nil {
		return err
	}
	failures, cleared := resp.GetFailures(), uint64(0)
	for _, n := range resp.GetNodes() {
		cleared += n.GetCleared()
	}
	if err := f.Changed("Done", command.Counts{"cached_responses_deleted": cleared}); err != nil || failures == nil {
		return err
	}
	f.Note("warning: repeat the command when all nodes are reachable; a restart also clears the cache")
	return command.PartialFailures(failures)
}
