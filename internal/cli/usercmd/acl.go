package usercmd

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cli/command"
	"github.com/mqadmin/mqadmin/internal/cli/kv"
	"github.com/mqadmin/mqadmin/internal/cli/output"
)

func newACL(f *command.Factory) *cobra.Command {
	return command.NewGroup("acl", "Manage the topic permissions of the cluster",
		"Manages the rules that let MQTT clients publish and subscribe. The cluster stores the rules, so they\n"+
			"apply on all nodes. A publish or subscription is refused unless a rule or another plugin allows it.\n"+
			"A deny rule overrides all other rules and plugins.",
		"  mqadmin acl add user=ann topic=plant/# access=readwrite\n  mqadmin acl show",
		newAddRule(f), newDeleteRule(f), newShowRules(f), newCheck(f))
}

func userArg(f *command.Factory, user *string) kv.Arg {
	return kv.Arg{Key: "user", Usage: "user name", Value: user, Bare: true, Complete: completeUsers(f)}
}

func addAllClientsFlag(cmd *cobra.Command, all *bool) {
	cmd.Flags().BoolVar(all, "all-clients", false, "the rule applies to all clients instead of one user")
}

func checkSubject(user string, allClients bool) error {
	if (user != "") == allClients {
		return command.Usage("give exactly one of user= and --all-clients")
	}
	return nil
}

func newAddRule(f *command.Factory) *cobra.Command {
	req := &pb.AddRuleRequest{}
	cmd := &cobra.Command{
		Use:   "add",
		Short: "Allow or deny access to topics",
		Long: "Adds a rule that grants access to the topics that match a topic filter. Read access allows\n" +
			"subscribing, and write access allows publishing. A rule applies to one user or to all clients. In\n" +
			"the filter, the placeholders %u, %c and %m stand for the user name, the client id and the\n" +
			"mountpoint. If a rule with the same user and filter exists, the new rule replaces it.\n\n" +
			"A rule with access=deny forbids publishing and receiving, whatever other rules and plugins allow. A\n" +
			"wider subscription stays possible, but gets no messages on the denied topics. Such messages that are\n" +
			"already queued are discarded, or go to other members of their shared group. The values deny-read and\n" +
			"deny-write forbid only receiving or only publishing. To allow the other operation in the same rule,\n" +
			"use read,deny-write or write,deny-read.",
		Example: "  mqadmin acl add user=ann topic=plant/# access=readwrite\n" +
			"  mqadmin acl add user=ann topic=plant/secret/# access=deny\n" +
			"  mqadmin acl add user=ann topic=plant/setpoints/# access=deny-write\n" +
			"  mqadmin acl add --all-clients topic=devices/%u/# access=write",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := checkSubject(req.GetUser(), req.GetAllClients()); err != nil {
				return err
			}
			return change(cmd.Context(), f, pb.UserServiceClient.AddRule, req)
		},
	}
	kv.Bind(cmd, userArg(f, &req.User),
		kv.Arg{Key: "topic", Usage: "topic filter", Value: &req.Topic, Required: true},
		kv.Arg{
			Key: "access", Usage: "the access that the rule grants", Value: &req.Access, Required: true,
			Enum: []string{"read", "write", "readwrite", "deny", "deny-read", "deny-write", "read,deny-write", "write,deny-read"},
		})
	addAllClientsFlag(cmd, &req.AllClients)
	command.MarkChanging(cmd)
	command.MarkHTTP(cmd, "access", "all-clients", "topic", "user")
	return cmd
}

func newDeleteRule(f *command.Factory) *cobra.Command {
	req := &pb.DeleteRuleRequest{}
	cmd := &cobra.Command{
		Use:   "delete",
		Short: "Delete a rule",
		Long: "Deletes the rule with exactly this user and topic filter. The subscriptions that the rule allowed\n" +
			"are suspended, unless another rule or plugin also allows them. Their messages are withheld until a\n" +
			"rule allows them again, or go to other members of a shared group. With --dry-run, the command counts\n" +
			"the affected clients. If there is no such rule, nothing changes.",
		Example: "  mqadmin acl delete user=ann topic=plant/#\n  mqadmin acl delete --all-clients topic=devices/%u/#",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := checkSubject(req.GetUser(), req.GetAllClients()); err != nil {
				return err
			}
			question := fmt.Sprintf("Delete the rule for %s on %s? Subscriptions that need it will be suspended, and a deny rule will no longer apply.",
				describeSubject(req.GetUser()), req.GetTopic())
			if err := f.Confirm(question); err != nil {
				return err
			}
			return change(cmd.Context(), f, pb.UserServiceClient.DeleteRule, req)
		},
	}
	kv.Bind(cmd, userArg(f, &req.User), kv.Arg{Key: "topic", Usage: "topic filter of the rule", Value: &req.Topic, Required: true})
	addAllClientsFlag(cmd, &req.AllClients)
	command.MarkDestructive(cmd)
	command.MarkHTTP(cmd, "all-clients", "topic", "user")
	return cmd
}

func describeSubject(user string) string {
	if user == "" {
		return "all clients"
	}
	return "user " + user
}

func newShowRules(f *command.Factory) *cobra.Command {
	var user string
	cmd := &cobra.Command{
		Use:     "show",
		Short:   "List rules",
		Long:    "Lists the rules that the cluster stores, ordered by user and topic. Rules in ACL files are not listed.",
		Example: "  mqadmin acl show\n  mqadmin acl show user=ann",
		RunE:    func(cmd *cobra.Command, _ []string) error { return showRules(cmd.Context(), f, user) },
	}
	kv.Bind(cmd, userArg(f, &user))
	command.MarkWide(cmd, "owner")
	command.MarkReading(cmd)
	command.MarkHTTP(cmd, "user")
	return cmd
}

func showRules(ctx context.Context, f *command.Factory, user string) error {
	req := &pb.ShowRulesRequest{User: user, Limit: pageSize}
	t, all := f.Table("user", "all_clients", "topic", "access", "owner"), []command.Message{}
	for {
		resp, err := command.Ask(ctx, f, pb.NewUserServiceClient, pb.UserServiceClient.ShowRules, req)
		if err != nil {
			return err
		}
		for _, r := range resp.GetRules() {
			if err := t.Row(output.OrNone(r.GetUser()), r.GetAllClients(), r.GetTopic(), r.GetAccess(), output.OrNone(r.GetOwner())); err != nil {
				return err
			}
			all = append(all, command.Message{Message: r})
		}
		if req.PageToken = resp.GetNextPageToken(); req.GetPageToken() != "" {
			continue
		}
		f.SetField("rules", all) // the response has only the last page
		if user != "" {
			return f.CloseTable(t, "the cluster has no rules for this user")
		}
		return f.CloseTable(t, "the cluster has no rules")
	}
}

func newCheck(f *command.Factory) *cobra.Command {
	req := &pb.CheckAccessRequest{}
	cmd := &cobra.Command{
		Use:   "check",
		Short: "Test whether a user may publish or subscribe",
		Long: "Reports whether a client may publish to a topic (write) or subscribe to a filter (read), and which\n" +
			"rule decides. The exit code is 8 if the access is not allowed. If you omit user=, the command\n" +
			"checks the access of a client that has no user name.\n\n" +
			"The command checks the rules stored in the cluster and the ACL file of the node. The check does not\n" +
			"call other plugins, such as webhooks. The check does not take a listener's authz_plugins option into\n" +
			"account.",
		Example: "  mqadmin acl check user=ann topic=plant/7/temperature access=write",
		RunE:    func(cmd *cobra.Command, _ []string) error { return check(cmd.Context(), f, req) },
	}
	kv.Bind(cmd, userArg(f, &req.User),
		kv.Arg{Key: "topic", Usage: "topic to publish to, or filter to subscribe to", Value: &req.Topic, Required: true},
		kv.Arg{Key: "access", Usage: "operation to test", Value: &req.Access, Required: true, Enum: []string{"read", "write"}},
		kv.Arg{Key: "client-id", Usage: "client id, for rules with %c", Value: &req.ClientId},
		kv.Arg{Key: "mountpoint", Usage: "mountpoint, for rules with %m", Value: &req.Mountpoint})
	command.MarkHTTP(cmd, "access", "client-id", "mountpoint", "topic", "user")
	return cmd
}

func check(ctx context.Context, f *command.Factory, req *pb.CheckAccessRequest) error {
	resp, err := command.Ask(ctx, f, pb.NewUserServiceClient, pb.UserServiceClient.CheckAccess, req)
	if err != nil {
		return err
	}
	if others := resp.GetUncheckedPlugins(); len(others) > 0 {
		f.Note("note: these plugins were not checked, and may change the result for a real client: %s", strings.Join(others, ", "))
	}
	for _, r := range resp.GetExceptions() {
		f.Note("note: a deny rule for %s excludes %s from this subscription", describeSubject(r.GetUser()), r.GetTopic())
	}
	if err := printDecision(f, resp); err != nil || resp.GetAllowed() {
		return err
	}
	verb := "subscribe"
	if req.GetAccess() == "write" {
		verb = "publish"
	}
	client := cmp.Or(req.GetUser(), "a client without a user name")
	cause := "no rule allows"
	if resp.GetRule() != nil {
		cause = "a deny rule forbids"
	}
	text := cmp.Or(resp.GetExplanation(), fmt.Sprintf("%s %s to %s to %s", cause, client, verb, req.GetTopic()))
	return &command.Failure{Code: command.ExitCheck, Reason: "CHECK_FAILED", Message: text}
}

func printDecision(f *command.Factory, resp *pb.CheckAccessResponse) error {
	rule, source := resp.GetRule(), ""
	if resp.GetFile() != "" {
		source = fmt.Sprintf("%s:%d", resp.GetFile(), resp.GetLine())
	}
	if f.OutputFormat() != output.Human {
		t := f.Table("allowed", "plugin", "user", "topic", "access", "source")
		if err := t.Row(resp.GetAllowed(), output.OrNone(resp.GetPlugin()), output.OrNone(rule.GetUser()), output.OrNone(rule.GetTopic()),
			output.OrNone(rule.GetAccess()), output.OrNone(source)); err != nil {
			return err
		}
		return t.Close()
	}
	switch {
	case !resp.GetAllowed() && rule != nil:
		return f.Done(fmt.Sprintf("Denied by %s: %s %s for %s", cmp.Or(source, "a rule of the cluster"), rule.GetAccess(), rule.GetTopic(),
			describeSubject(rule.GetUser())))
	case !resp.GetAllowed():
		return f.Done("Denied")
	case resp.GetExplanation() != "":
		return f.Done("Allowed, because " + resp.GetExplanation())
	case rule == nil:
		return f.Done("Allowed, because the node runs without a configuration file and allows all topics")
	}
	allowed, _, _ := strings.Cut(rule.GetAccess(), ",")
	return f.Done(fmt.Sprintf("Allowed by %s: %s may %s %s", cmp.Or(source, "a rule of the cluster"), describeSubject(rule.GetUser()),
		strings.Replace(allowed, "readwrite", "read and write", 1), rule.GetTopic()))
}
