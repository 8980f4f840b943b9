// Package accesscmd implements the commands about access to a cluster: API keys, logins, contexts, the link to the console, the audit
// log, bans, certificates and the cookie. Users and their rules are in package usercmd.
package accesscmd

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/base/human"
	"github.com/mqadmin/mqadmin/internal/base/textfile"
	"github.com/mqadmin/mqadmin/internal/cli/command"
	"github.com/mqadmin/mqadmin/internal/cli/kv"
	"github.com/mqadmin/mqadmin/internal/cli/output"
)

// NewAPIKey returns the command "api-key".
func NewAPIKey(f *command.Factory) *cobra.Command {
	return command.NewGroup("api-key", "Create, list and revoke API keys",
		"An API key with the scope mgmt grants access to the admin API over TLS. A key with a scope other\n"+
			"than mgmt grants access to one group of HTTP endpoints, such as the metrics. The cluster stores only\n"+
			"a hash of each key, so a key is shown only once, when it is created.",
		"  mqadmin api-key show",
		newKeyCreate(f, nil), newKeyAdd(f), newKeyDelete(f), newKeyShow(f))
}

// scopes returns the scopes of keys.
func scopes() []string { return []string{"status", "mgmt", "metrics", "health", "api2", "httppub"} }

// roles returns the roles of keys with the scope mgmt.
func roles() []string { return []string{"worker", "viewer", "operator", "admin"} }

type keyCreateOptions struct {
	secret, name, scope, role, expires string
	groups, topics                     string // separated by commas
	expiresAt                          time.Time
	lifetime                           time.Duration // set if expires is a duration
}

// localTime is VerneMQ's form of a time; it is read as local time.
const localTime = "2006-01-02T15:04:05"

func (o *keyCreateOptions) parse() error {
	if o.expires == "" {
		return nil
	}
	for _, form := range []string{localTime, time.DateOnly} {
		if t, err := time.ParseInLocation(form, o.expires, time.Local); err == nil {
			o.expiresAt = t
			return nil
		}
	}
	m, err := human.ParseMoment(o.expires)
	if err != nil {
		return command.Usage("expires=: %v", err)
	}
	o.expiresAt, o.lifetime = m.After(time.Now()), m.Distance
	return nil
}

// lifeArgs are the keys that create and add share.
func (o *keyCreateOptions) lifeArgs() []kv.Arg {
	return []kv.Arg{
		{Key: "name", Usage: "a name that lists and the audit log show next to the id", Value: &o.name, Bare: true},
		{Key: "scope", Usage: "the API that the key is valid for", Value: &o.scope, Enum: scopes()},
		{Key: "role", Usage: "permissions of a key with the scope mgmt", Value: &o.role, Enum: roles()},
		{Key: "groups", Usage: "the groups whose jobs a key with role=worker may take, separated by commas", Value: &o.groups},
		{Key: "topics", Usage: "the topic filters to which a key with role=worker may publish jobs, separated by commas", Value: &o.topics},
		{Key: "expires", Usage: "lifetime or expiry time, such as 30d or 2027-01-31T23:59:59", Value: &o.expires},
	}
}

func newKeyCreate(f *command.Factory, runF func(context.Context, keyCreateOptions) error) *cobra.Command {
	var o keyCreateOptions
	cmd := &cobra.Command{
		Use:   "create",
		Short: "Create a random API key and print it",
		Long: "Creates a random API key and prints it. The key cannot be shown again.\n\n" +
			"By default, a key has the scope mgmt and the role admin, as in VerneMQ. A key with this scope and\n" +
			"role can run every command through the admin listener. Give each key the lowest role that it needs,\n" +
			"and set an expiry time. Keys with a scope other than mgmt grant access to HTTP endpoints, such as\n" +
			"the metrics. The argument expires= takes either a duration, such as 30d, or a timestamp. A timestamp\n" +
			"is read as local time, unless it ends with Z or a UTC offset.\n\n" +
			"A key with role=worker can only take the jobs of the groups that groups= names, and publish jobs to\n" +
			"the topics that topics= names, in any mountpoint. It can also list and cancel the jobs of those\n" +
			"groups, and the jobs on those topics.\n\n" +
			"Each call creates a new key, even if a key with that name exists. You can therefore create a\n" +
			"replacement before you revoke the old key. A script that may be repeated should list its keys in the\n" +
			"file of \"apply\" instead.",
		Example: "  mqadmin api-key create\n" +
			"  mqadmin api-key create name=deploy role=operator expires=30d\n" +
			"  mqadmin api-key create role=viewer expires=2099-01-31T23:59:59\n" +
			"  mqadmin api-key create role=worker groups=billing,mail\n" +
			"  mqadmin api-key create scope=metrics",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := o.parse(); err != nil {
				return err
			}
			if runF != nil {
				return runF(cmd.Context(), o)
			}
			return createKey(cmd.Context(), f, o)
		},
	}
	kv.Bind(cmd, o.lifeArgs()...)
	command.MarkChanging(cmd)
	command.MarkHTTP(cmd, "expires", "groups", "name", "role", "scope", "topics")
	return cmd
}

func newKeyAdd(f *command.Factory) *cobra.Command {
	var o keyCreateOptions
	cmd := &cobra.Command{
		Use:   "add",
		Short: "Add an existing API key",
		Long: "Adds a key that you already use elsewhere, for example with another cluster. The key must have at\n" +
			"least min_apikey_length characters and should be hard to guess.\n\n" +
			"Prefer \"api-key create\" for new keys, because a key on the command line is visible in the shell\n" +
			"history and in the process list.",
		Example: "  mqadmin api-key add key=4Rw1mB3xN8uQ5tYk scope=metrics",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := o.parse(); err != nil {
				return err
			}
			return createKey(cmd.Context(), f, o)
		},
	}
	kv.Bind(cmd, append([]kv.Arg{{Key: "key", Usage: "the API key to add", Value: &o.secret, Required: true}}, o.lifeArgs()...)...)
	command.MarkChanging(cmd)
	command.MarkHTTP(cmd, "expires", "groups", "key", "name", "role", "scope", "topics")
	return cmd
}

func createKey(ctx context.Context, f *command.Factory, o keyCreateOptions) error {
	req := &pb.CreateApiKeyRequest{Secret: o.secret, Scope: o.scope, KeyRole: o.role, Name: o.name}
	req.Groups, req.Topics = textfile.SplitList(o.groups), textfile.SplitList(o.topics)
	if !o.expiresAt.IsZero() {
		req.ExpiresAt = timestamppb.New(o.expiresAt)
	}
	if o.lifetime > 0 {
		req.ExpiresIn = durationpb.New(o.lifetime)
	}
	resp, err := command.Ask(ctx, f, pb.NewApiKeyServiceClient, pb.ApiKeyServiceClient.CreateApiKey, req)
	if err != nil {
		return err
	}
	if o.name != "" && resp.GetKey().GetName() == "" {
		f.Note("warning: the key has no name, because the broker's version does not support names")
	}
	if o.secret != "" || f.DryRun {
		return f.PrintEffect("ok", resp.GetEffect(), nil)
	}
	f.NoteWarnings(resp.GetEffect().GetWarnings())
	f.NoteChanges(command.Counts{"keys_added": 1})
	f.Note("note: save this key now, because it cannot be shown again; its id is %s", resp.GetKey().GetId())
	if f.OutputFormat() == output.CSV { // which omits messages
		return f.Summary("", command.Figure{Name: "key", Value: resp.GetSecret()}, command.Figure{Name: "id", Value: resp.GetKey().GetId()})
	}
	return f.Done(resp.GetSecret())
}

type keyDeleteOptions struct{ key, scope string }

func newKeyDelete(f *command.Factory) *cobra.Command {
	var o keyDeleteOptions
	var name string
	cmd := &cobra.Command{
		Use:     "delete",
		Aliases: []string{"revoke"},
		Short:   "Revoke an API key on all nodes",
		Long: "Revokes an API key. New requests with the key are rejected, but requests that are already running\n" +
			"continue. Give the key itself, or the id or name that \"api-key show\" prints. If several keys have\n" +
			"that name, you must give the id. If the scope of the key is not mgmt, you must also give scope=.",
		Example: "  mqadmin api-key delete key=7d865e959b2466f9\n" +
			"  mqadmin api-key delete scope=metrics key=7d865e959b2466f9",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if o.key != "" && name != "" {
				return command.Usage("give either key= or name=, not both")
			}
			o.key = cmp.Or(o.key, name)
			if o.key == "" {
				return command.Usage("key is missing")
			}
			return deleteKey(cmd.Context(), f, o)
		},
	}
	kv.Bind(cmd,
		kv.Arg{Key: "key", Usage: "the API key, its id or its name", Value: &o.key, Bare: true, Complete: keyIDs(f)},
		kv.Arg{Key: "name", Usage: "name of the key, instead of key=", Value: &name},
		kv.Arg{Key: "scope", Usage: "the API that the key is valid for", Value: &o.scope, Enum: scopes()})
	command.MarkDestructive(cmd)
	command.MarkHTTP(cmd, "key", "name", "scope")
	return cmd
}

func deleteKey(ctx context.Context, f *command.Factory, o keyDeleteOptions) error {
	if err := f.Confirm("New requests with this key will be rejected. Continue?"); err != nil {
		return err
	}
	return command.Do(ctx, f, "ok", pb.NewApiKeyServiceClient, pb.ApiKeyServiceClient.DeleteApiKey, &pb.DeleteApiKeyRequest{Key: o.key, Scope: o.scope})
}

// keyIDs completes the ids of keys.
func keyIDs(f *command.Factory) func(context.Context) []string {
	return func(ctx context.Context) []string {
		resp := command.Peek(ctx, f, pb.NewApiKeyServiceClient, pb.ApiKeyServiceClient.ShowApiKeys, &pb.ShowApiKeysRequest{})
		var ids []string
		for _, k := range resp.GetKeys() {
			ids = append(ids, k.GetId())
		}
		return ids
	}
}

func newKeyShow(f *command.Factory) *cobra.Command {
	var scope string
	cmd := &cobra.Command{
		Use:   "show",
		Short: "List API keys",
		Long: "Lists API keys, sorted by scope and id. The Key column shows the id of each key, because the cluster\n" +
			"does not store the key itself. The id is the first part of the key's hash. By default, and with\n" +
			"scope=all, the list includes all scopes.",
		Example: "  mqadmin api-key show\n  mqadmin api-key show scope=mgmt",
		RunE: func(cmd *cobra.Command, _ []string) error {
			return showKeys(cmd.Context(), f, scope)
		},
	}
	kv.Bind(cmd, kv.Arg{Key: "scope", Usage: "show only keys with this scope", Value: &scope, Enum: append(scopes(), "all")})
	command.MarkReading(cmd)
	command.MarkMinor(cmd, "has expired", "Scope", "Expires (UTC)")
	command.MarkWide(cmd, "Created (UTC)", "Created by", "Owner")
	command.MarkHTTP(cmd, "scope")
	return cmd
}

func showKeys(ctx context.Context, f *command.Factory, scope string) error {
	if scope == "all" {
		scope = ""
	}
	resp, err := command.Ask(ctx, f, pb.NewApiKeyServiceClient, pb.ApiKeyServiceClient.ShowApiKeys, &pb.ShowApiKeysRequest{Scope: scope})
	if err != nil {
		return err
	}
	t := f.Table("Key", "Scope", "Expires (UTC)", "has expired", "Role", "Created (UTC)", "Created by", "Name", "Groups", "Topics", "Owner")
	for _, k := range resp.GetKeys() {
		var role any
		if k.GetKeyRole() != "" {
			role = k.GetKeyRole()
		}
		expires := "never"
		if k.GetExpiresAt() != nil {
			expires = utc(k.GetExpiresAt())
		}
		name, groups := output.OrNone(k.GetName()), output.OrNone(strings.Join(k.GetGroups(), ","))
		topics, owner := output.OrNone(strings.Join(k.GetTopics(), ",")), output.OrNone(k.GetOwner())
		if err := t.Row(k.GetId(), k.GetScope(), expires, k.GetExpired(), role, utc(k.GetCreatedAt()), k.GetCreatedBy(), name, groups, topics, owner); err != nil {
			return err
		}
	}
	return f.CloseTable(t, "there are no API keys; to create one, run: "+f.Name+" api-key create")
}

func utc(t *timestamppb.Timestamp) string { return t.AsTime().UTC().Format(time.RFC3339) }

// NewWhoami returns the command "whoami".
func NewWhoami(f *command.Factory) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "whoami",
		Short: "Show your name and role as the broker sees them",
		Long: "Prints your name and your role. The audit log records your commands under this name. If you use an\n" +
			"API key that expires, the command also prints the expiry time. The command exits with code 4 if the\n" +
			"broker rejects your credentials, or if you have no role.\n\n" +
			"The answer always comes from the node that mqadmin is connected to, because that node checks your\n" +
			"credentials. You cannot select a different node with --node.",
		Example: "  mqadmin whoami\n  mqadmin whoami --jq .caller_role",
		Args:    kv.NoWords,
		RunE:    func(cmd *cobra.Command, _ []string) error { return showIdentity(cmd.Context(), f) },
	}
	command.MarkReading(cmd)
	command.MarkHTTP(cmd)
	return cmd
}

func showIdentity(ctx context.Context, f *command.Factory) error {
	r, err := command.Ask(ctx, f, pb.NewIdentityServiceClient, pb.IdentityServiceClient.ShowIdentity, &pb.ShowIdentityRequest{})
	if err != nil {
		return err
	}
	text, expires := fmt.Sprintf("You are %s with the role %s on %s", r.GetCaller(), r.GetCallerRole(), r.GetNode()), r.GetKey().GetExpiresAt()
	if groups := r.GetKey().GetGroups(); len(groups) > 0 {
		text += "; the key may take the jobs of " + strings.Join(groups, ", ")
	}
	if topics := r.GetKey().GetTopics(); len(topics) > 0 {
		text += "; the key may publish jobs to " + strings.Join(topics, ", ")
	}
	if expires != nil {
		text += "; the key expires at " + utc(expires)
	}
	return f.Summary(text, command.Figure{Name: "caller", Value: r.GetCaller()}, command.Figure{Name: "role", Value: r.GetCallerRole()},
		command.Figure{Name: "node", Value: r.GetNode()}, command.Figure{Name: "expires_at", Value: output.Time(expires)})
}
