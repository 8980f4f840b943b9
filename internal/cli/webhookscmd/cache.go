package webhookscmd

import (
	"context"

	"github.com/spf13/cobra"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cli/command"
	"github.com/mqadmin/mqadmin/internal/cli/kv"
)

func newCache(f *command.Factory) *cobra.Command {
	return command.NewGroup("cache", "Show and clear what endpoints have allowed",
		"An endpoint that answers with Cache-Control: max-age=SECONDS is not asked the same again for so long.",
		"  mqadmin webhooks cache show",
		newCacheShow(f, nil), newCacheClear(f, nil))
}

func newCacheShow(f *command.Factory, runF func(context.Context, bool) error) *cobra.Command {
	var reset bool
	cmd := &cobra.Command{
		Use: "show", Short: "Count hits, misses and entries",
		Long: "A row for each number and endpoint. hits were answered from memory, misses by the endpoint; entries are the answers\n" +
			"that are remembered.",
		Example: "  mqadmin webhooks cache show\n  mqadmin webhooks cache show --reset",
		Args:    kv.NoWords,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if runF != nil {
				return runF(cmd.Context(), reset)
			}
			return showCache(cmd.Context(), f, reset)
		},
	}
	cmd.Flags().BoolVar(&reset, "reset", false, "count hits and misses from 0 again, and print only that it is done")
	command.MarkPerNode(cmd)
	command.MarkReading(cmd)
	return cmd
}

func showCache(ctx context.Context, f *command.Factory, reset bool) error {
	ctx, cancel := f.Context(ctx)
	defer cancel()
	conn, err := f.Conn(ctx)
	if err != nil {
		return err
	}
	client := pb.NewWebhookServiceClient(conn)
	if reset {
		if _, err := client.ResetWebhookCacheStats(ctx, &pb.ResetWebhookCacheStatsRequest{}); err != nil {
			return err
		}
		return f.Done("Done")
	}
	resp, err := client.ShowWebhookCache(ctx, &pb.ShowWebhookCacheRequest{})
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

func newCacheClear(f *command.Factory, runF func(context.Context, clearOptions) error) *cobra.Command {
	var o clearOptions
	cmd := &cobra.Command{
		Use: "clear", Short: "Ask the endpoints again",
		Long: "Forgets on all members what endpoints have allowed: to everybody, or to a user or a client id. What they allow no\n" +
			"more is refused from the next CONNECT, PUBLISH or SUBSCRIBE on. Connections and subscriptions stay: session\n" +
			"disconnect and session reauthorize end those.",
		Example: "  mqadmin webhooks cache clear\n  mqadmin webhooks cache clear user=anna\n  mqadmin webhooks cache clear client-id=meter-7",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if runF != nil {
				return runF(cmd.Context(), o)
			}
			return clearCache(cmd.Context(), f, o)
		},
	}
	kv.Bind(cmd, kv.Arg{Key: "user", Usage: "only what this user may do", Value: &o.user},
		kv.Arg{Key: "client-id", Usage: "only what this client may do", Value: &o.clientID})
	return cmd
}

func clearCache(ctx context.Context, f *command.Factory, o clearOptions) error {
	resp, err := command.Ask(ctx, f, pb.NewWebhookServiceClient, pb.WebhookServiceClient.ClearWebhookCache, &pb.ClearWebhookCacheRequest{User: o.user, ClientId: o.clientID})
	if err != nil {
		return err
	}
	failed := 0
	for _, n := range resp.GetNodes() {
		if n.GetError() != "" {
			failed++
			f.Note("warning: %s has not: %s", n.GetNode(), n.GetError())
		}
	}
	if err := f.Done("Done"); err != nil || failed == 0 {
		return err
	}
	return command.Partial("%d of %d members still remember; run it again when they are back, unless they have been restarted", failed, len(resp.GetNodes()))
}
