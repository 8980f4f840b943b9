// Package webhookscmd has the commands about HTTP endpoints that hooks call.
package webhookscmd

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

// New returns the command "webhooks".
func New(f *command.Factory) *cobra.Command {
	return command.NewGroup("webhooks", "Show and change the HTTP endpoints that hooks call",
		"Endpoints decide about clients, or hear of what they do. Those of the configuration file (vmq_webhooks.NAME.hook and\n"+
			".endpoint) are there at each start; what is changed here holds on one member until it stops.",
		"  mqadmin webhooks show",
		newShow(f, nil), newRegister(f, nil), newDeregister(f, nil), newCache(f))
}

// hooks are those that endpoints can be registered for.
func hooks() []string {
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

func newShow(f *command.Factory, runF func(context.Context) error) *cobra.Command {
	cmd := &cobra.Command{
		Use: "show", Short: "List the endpoints",
		Long: "A row for each endpoint and hook, in the order in which the endpoints of a hook are called. response_timeout is in\n" +
			"milliseconds. Passwords in URLs are hidden.",
		Example: "  mqadmin webhooks show",
		Args:    kv.NoWords,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if runF != nil {
				return runF(cmd.Context())
			}
			return show(cmd.Context(), f)
		},
	}
	command.MarkPerNode(cmd)
	command.MarkReading(cmd)
	return cmd
}

func show(ctx context.Context, f *command.Factory) error {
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

// place are the keys that name an endpoint.
func place(f *command.Factory, hook, endpoint *string, known bool) []kv.Arg {
	url := kv.Arg{Key: "endpoint", Usage: "its URL", Value: endpoint, Required: true}
	if known {
		url.Complete = urls(f)
	}
	return []kv.Arg{{Key: "hook", Usage: "the hook that calls it", Value: hook, Required: true, Enum: hooks()}, url}
}

func newRegister(f *command.Factory, runF func(context.Context, registerOptions) error) *cobra.Command {
	var o registerOptions
	cmd := &cobra.Command{
		Use: "register", Short: "Have a hook call an endpoint",
		Long: "The endpoint is called from now on, after those that the hook has. It gets a POST with JSON for each event and, for\n" +
			"hooks that ask, answers with JSON. Clients of MQTT 5 have hooks of their own, which end in _m5.",
		Example: "  mqadmin webhooks register hook=auth_on_register endpoint=http://127.0.0.1:8080/mqtt\n" +
			"  mqadmin webhooks register hook=on_publish_m5 endpoint=http://127.0.0.1:8080/log --response_timeout=2000",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if o.timeout == 0 {
				return command.Usage("--response_timeout must be more than 0 milliseconds")
			}
			if runF != nil {
				return runF(cmd.Context(), o)
			}
			return register(cmd.Context(), f, o)
		},
	}
	kv.Bind(cmd, place(f, &o.hook, &o.endpoint, false)...)
	fs := cmd.Flags()
	fs.BoolVar(&o.base64, "base64payload", true, "payloads are in base64")
	fs.BoolVar(&o.noPayload, "no_payload", false, "leave the payload out of auth_on_publish")
	fs.Uint32Var(&o.timeout, "response_timeout", 5000, "how long an answer may take, in milliseconds")
	command.MarkPerNode(cmd)
	return cmd
}

func register(ctx context.Context, f *command.Factory, o registerOptions) error {
	return command.Do(ctx, f, "Done", pb.NewWebhookServiceClient, pb.WebhookServiceClient.RegisterWebhook, &pb.RegisterWebhookRequest{
		Hook: o.hook, Endpoint: o.endpoint, Base64Payload: &o.base64, NoPayload: o.noPayload,
		ResponseTimeout: durationpb.New(time.Duration(o.timeout) * time.Millisecond),
	})
}

type deregisterOptions struct{ hook, endpoint string }

func newDeregister(f *command.Factory, runF func(context.Context, deregisterOptions) error) *cobra.Command {
	var o deregisterOptions
	cmd := &cobra.Command{
		Use: "deregister", Short: "Have a hook call an endpoint no more",
		Long: "The URL is that of webhooks show. If the endpoint was the only one that decided about clients, the next plugin is\n" +
			"asked, and without one nothing is allowed.",
		Example: "  mqadmin webhooks deregister hook=auth_on_register endpoint=http://127.0.0.1:8080/mqtt",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if runF != nil {
				return runF(cmd.Context(), o)
			}
			return deregister(cmd.Context(), f, o)
		},
	}
	kv.Bind(cmd, place(f, &o.hook, &o.endpoint, true)...)
	command.MarkPerNode(cmd)
	command.MarkDestructive(cmd)
	return cmd
}

func deregister(ctx context.Context, f *command.Factory, o deregisterOptions) error {
	if strings.HasPrefix(o.hook, "auth_on_") {
		if err := f.Confirm("Clients that only this endpoint lets in are refused from now on. Go on?"); err != nil {
			return err
		}
	}
	return command.Do(ctx, f, "Done", pb.NewWebhookServiceClient, pb.WebhookServiceClient.DeregisterWebhook,
		&pb.DeregisterWebhookRequest{Hook: o.hook, Endpoint: o.endpoint})
}

// urls completes those of registered endpoints.
func urls(f *command.Factory) func(context.Context) []string {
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
