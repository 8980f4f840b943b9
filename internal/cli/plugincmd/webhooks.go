package plugincmd

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/types/known/durationpb"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cli/command"
	"github.com/mqadmin/mqadmin/internal/cli/kv"
)

// NewWebhooks returns the command "webhooks".
func NewWebhooks(f *command.Factory) *cobra.Command {
	return command.NewGroup("webhooks", "List, register and deregister webhooks",
		"Webhooks are HTTP endpoints that authenticate and authorize clients, or receive events. At startup,\n"+
			"the broker registers the webhooks that are configured with the settings vmq_webhooks.NAME.hook and\n"+
			"vmq_webhooks.NAME.endpoint. Changes made with the webhooks commands apply to one node and last until\n"+
			"that node stops.",
		"  mqadmin webhooks show",
		newWebhooksShow(f), newRegister(f), newDeregister(f), newCache(f))
}

// listWebhookHooks are those that endpoints can be registered for.
func listWebhookHooks() []string {
	both := []string{
		"auth_on_register", "auth_on_publish", "auth_on_subscribe", "on_register", "on_publish", "on_subscribe", "on_unsubscribe", "on_deliver",
	}
	out := slices.Concat(both, []string{
		"on_offline_message", "on_client_wakeup", "on_client_offline", "on_client_gone", "on_session_expired", "on_auth_m5",
	})
	for _, h := range both {
		out = append(out, h+"_m5")
	}
	return out
}

func newWebhooksShow(f *command.Factory) *cobra.Command {
	cmd := &cobra.Command{
		Use: "show", Short: "List the endpoints",
		Long: "Prints one row for each endpoint and hook, in the order in which the endpoints are called. The\n" +
			"column response_timeout is in milliseconds. Passwords in URLs are hidden.",
		Example: "  mqadmin webhooks show",
		Args:    kv.NoWords,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return showWebhooks(cmd.Context(), f)
		},
	}
	command.MarkPerDataNode(cmd)
	command.MarkReading(cmd)
	command.MarkMinor(cmd, "base64payload", "response_timeout")
	command.MarkHTTP(cmd)
	return cmd
}

func showWebhooks(ctx context.Context, f *command.Factory) error {
	resp, err := command.Ask(ctx, f, pb.NewWebhookServiceClient, pb.WebhookServiceClient.ShowWebhooks, &pb.ShowWebhooksRequest{})
	if err != nil {
		return err
	}
	t := f.Table("hook", "endpoint", "base64payload", "response_timeout")
	for _, w := range resp.GetWebhooks() {
		if err := t.Row(w.GetHook(), w.GetEndpoint(), w.GetBase64Payload(), w.GetResponseTimeout().AsDuration().Milliseconds()); err != nil {
			return err
		}
	}
	return t.Close()
}

type registerOptions struct {
	hook, endpoint    string
	base64, noPayload bool
	timeout           uint32
}

// listWebhookArgs are the keys that name an endpoint.
func listWebhookArgs(f *command.Factory, hook, endpoint *string, known bool) []kv.Arg {
	url := kv.Arg{Key: "endpoint", Usage: "URL of the endpoint", Value: endpoint, Required: true}
	if known {
		url.Complete = completeEndpoints(f)
	}
	return []kv.Arg{{Key: "hook", Usage: "hook that calls the endpoint", Value: hook, Required: true, Enum: listWebhookHooks()}, url}
}

func newRegister(f *command.Factory) *cobra.Command {
	var o registerOptions
	cmd := &cobra.Command{
		Use: "register", Short: "Register an endpoint for a hook",
		Long: "Registers an endpoint for a hook. If the hook already has endpoints, the broker calls the new\n" +
			"endpoint last. For each event, the broker sends a POST request with a JSON body. For authentication\n" +
			"and authorization hooks, the endpoint must respond with JSON. MQTT 5 clients use separate hooks,\n" +
			"whose names end in _m5.",
		Example: "  mqadmin webhooks register hook=auth_on_register endpoint=http://127.0.0.1:8080/mqtt\n" +
			"  mqadmin webhooks register hook=on_publish_m5 endpoint=http://127.0.0.1:8080/log --response_timeout=2000",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if o.timeout == 0 {
				return command.Usage("--response_timeout must be more than 0 milliseconds")
			}
			return register(cmd.Context(), f, o)
		},
	}
	kv.Bind(cmd, listWebhookArgs(f, &o.hook, &o.endpoint, false)...)
	fs := cmd.Flags()
	fs.BoolVar(&o.base64, "base64payload", true, "encode payloads in base64")
	fs.BoolVar(&o.noPayload, "no_payload", false, "leave the payload out of auth_on_publish")
	fs.Uint32Var(&o.timeout, "response_timeout", 5000, "timeout for the endpoint's response, in milliseconds")
	command.MarkPerDataNode(cmd)
	command.MarkChanging(cmd)
	command.MarkHTTP(cmd, "base64payload", "endpoint", "hook", "no_payload", "response_timeout")
	return cmd
}

func register(ctx context.Context, f *command.Factory, o registerOptions) error {
	return command.Do(ctx, f, "Done", pb.NewWebhookServiceClient, pb.WebhookServiceClient.RegisterWebhook, &pb.RegisterWebhookRequest{
		Hook: o.hook, Endpoint: o.endpoint, Base64Payload: &o.base64, NoPayload: o.noPayload,
		ResponseTimeout: durationpb.New(time.Duration(o.timeout) * time.Millisecond),
	})
}

type deregisterOptions struct{ hook, endpoint string }

func newDeregister(f *command.Factory) *cobra.Command {
	var o deregisterOptions
	cmd := &cobra.Command{
		Use: "deregister", Short: "Remove an endpoint from a hook",
		Long: "Removes an endpoint from a hook. Give the URL exactly as \"webhooks show\" prints it. If you remove\n" +
			"the last endpoint of an authentication or authorization hook, the broker passes these requests to\n" +
			"the next plugin. If no other plugin handles a request, the request is denied.",
		Example: "  mqadmin webhooks deregister hook=auth_on_register endpoint=http://127.0.0.1:8080/mqtt",
		RunE: func(cmd *cobra.Command, _ []string) error {
			return deregister(cmd.Context(), f, o)
		},
	}
	kv.Bind(cmd, listWebhookArgs(f, &o.hook, &o.endpoint, true)...)
	command.MarkPerDataNode(cmd)
	command.MarkDestructive(cmd)
	command.MarkHTTP(cmd, "endpoint", "hook")
	return cmd
}

func deregister(ctx context.Context, f *command.Factory, o deregisterOptions) error {
	if strings.HasPrefix(o.hook, "auth_on_") {
		if err := f.Confirm("Clients that depend on this endpoint for access will be refused. Continue?"); err != nil {
			return err
		}
	}
	return command.Do(ctx, f, "Done", pb.NewWebhookServiceClient, pb.WebhookServiceClient.DeregisterWebhook,
		&pb.DeregisterWebhookRequest{Hook: o.hook, Endpoint: o.endpoint})
}

// completeEndpoints completes those of registered endpoints.
func completeEndpoints(f *command.Factory) func(context.Context) []string {
	return func(ctx context.Context) []string {
		resp := command.Peek(ctx, f, pb.NewWebhookServiceClient, pb.WebhookServiceClient.ShowWebhooks, &pb.ShowWebhooksRequest{})
		var out []string
		for _, w := range resp.GetWebhooks() {
			out = append(out, w.GetEndpoint())
		}
		slices.Sort(out)
		return slices.Compact(out)
	}
}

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
