// Package legacycmd implements the emqttd_ctl commands that apply to this broker, so that existing scripts keep
// working. Each one is an alias of another command, with positional arguments in emqttd_ctl's order.
package legacycmd

import (
	"context"

	"github.com/spf13/cobra"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cli/clustercmd"
	"github.com/mqadmin/mqadmin/internal/cli/command"
	"github.com/mqadmin/mqadmin/internal/cli/kv"
	"github.com/mqadmin/mqadmin/internal/cli/list"
	"github.com/mqadmin/mqadmin/internal/cli/output"
	"github.com/mqadmin/mqadmin/internal/cli/sessioncmd"
)

// New returns the commands whose tasks also belong to other nouns.
func New(f *command.Factory) []*cobra.Command {
	return []*cobra.Command{newClients(f), newSessions(f), newRoutes(f, "topics"), newStatus(f)}
}

func newStatus(f *command.Factory) *cobra.Command {
	cmd := clustercmd.NewNodeStatus(f)
	cmd.Long = "This is the same as \"node status\"."
	cmd.Example = "  mqadmin status"
	return cmd
}

func newClients(f *command.Factory) *cobra.Command {
	return command.NewGroup("clients", "Show and disconnect connected clients",
		"These commands do the same as \"session show\" and \"session disconnect\", with the syntax of EMQ's emqttd_ctl.",
		"  mqadmin clients list",
		newSessionList(f, listing{
			use: "list", short: "List connected clients", is: "\"session show --is_online=true\"",
			example: "  mqadmin clients list\n  mqadmin clients list --limit=1000",
			columns: clientColumns, wide: wideClientColumns, filters: []*pb.Filter{equal("is_online", "true")},
		}),
		newSessionList(f, listing{
			use: "show", short: "Show one client", is: "\"session show --client_id=<client id>\", with more columns", example: "  mqadmin clients show sensor-17",
			columns: clientColumns, wide: wideClientColumns, one: true,
		}),
		newKick(f))
}

func newSessions(f *command.Factory) *cobra.Command {
	all := newSessionList(f, listing{
		use: "list", short: "List online and offline sessions", is: "\"session show\", with different columns",
		example: "  mqadmin sessions list\n  mqadmin sessions list persistent",
		columns: sessionColumns, wide: wideSessionColumns, kinds: true,
	})
	return command.NewGroup("sessions", "Show sessions",
		"These commands do the same as \"session show\", with the syntax of EMQ's emqttd_ctl.",
		"  mqadmin sessions list",
		all,
		newSessionList(f, listing{
			use: "show", short: "Show the session of one client", is: "\"session show --client_id=<client id>\", with more columns",
			example: "  mqadmin sessions show sensor-17",
			columns: sessionColumns, wide: wideSessionColumns, one: true,
		}))
}

// NewRoutes returns the command "routes".
func NewRoutes(f *command.Factory) *cobra.Command { return newRoutes(f, "routes") }

// NewSubscriptions returns the command "subscriptions".
func NewSubscriptions(f *command.Factory) *cobra.Command {
	return command.NewGroup("subscriptions", "Show and change subscriptions of clients",
		"These commands list, add and remove subscriptions, with the syntax of EMQ's emqttd_ctl.",
		"  mqadmin subscriptions list",
		newSessionList(f, listing{
			use: "list", short: "List all subscriptions, or those that match a topic",
			is: "\"session show --client_id --topic --qos '--topic=~.'\".\n\n" +
				"With topic=, the command lists only the subscriptions that match that topic. In a shared\n" +
				"subscription, only one client of the group receives each message. A note names each declared group\n" +
				"that collects the topic and has no worker",
			example: "  mqadmin subscriptions list\n  mqadmin subscriptions list topic=sensors/17/temperature",
			columns: subscriptionColumns, filters: []*pb.Filter{{Field: "topic", Operator: pb.Filter_OPERATOR_MATCH}}, topics: true,
		}),
		newSessionList(f, listing{
			use: "show", short: "List the subscriptions of one client", is: "\"session show --client_id=<client id> --topic --qos\"",
			example: "  mqadmin subscriptions show sensor-17",
			columns: subscriptionColumns, one: true, filters: []*pb.Filter{{Field: "topic", Operator: pb.Filter_OPERATOR_MATCH}},
		}),
		newAdd(f), newDel(f))
}

// The columns of the lists.
var (
	clientColumns  = []string{"node", "mountpoint", "client_id", "clean_session", "user", "peer_host", "peer_port", "protocol", "session_started_at"}
	sessionColumns = []string{
		"node", "mountpoint", "client_id", "is_online", "offline_messages", "online_messages", "clean_session", "queue_started_at", "waiting_acks",
	}
	subscriptionColumns = []string{"client_id", "mountpoint", "topic", "qos"}
	// Those that people see with --wide only.
	wideClientColumns  = []string{"mountpoint", "clean_session", "protocol"}
	wideSessionColumns = []string{"mountpoint", "clean_session", "queue_started_at", "waiting_acks"}
)

func equal(field, value string) *pb.Filter {
	return &pb.Filter{Field: field, Operator: pb.Filter_OPERATOR_EQUAL, Value: value}
}

// listing is one list of sessions.
type listing struct {
	use, short, is, example string
	columns                 []string
	filters                 []*pb.Filter
	one                     bool // of the client that is named
	kinds                   bool // persistent or transient, if that is said
	topics                  bool // only those that match a topic, if one is named
	wide                    []string
}

func newSessionList(f *command.Factory, l listing) *cobra.Command {
	var client, kind, topic string
	o := &list.Options{}
	cmd := &cobra.Command{Use: l.use, Short: l.short, Long: "This is the same as " + l.is + ".", Example: l.example}
	switch {
	case l.one:
		kv.Bind(cmd, kv.Arg{Key: "client-id", Usage: "MQTT client id", Value: &client, Required: true, Bare: true, Search: sessioncmd.ClientIDs(f)})
		command.MarkHTTP(cmd, "client-id")
	case l.kinds:
		kv.Bind(cmd, kv.Arg{Key: "kind", Usage: "type of session {persistent|transient}", Value: &kind, Bare: true, Complete: func(context.Context) []string {
			return []string{"persistent", "transient"}
		}})
		command.MarkHTTP(cmd, "kind")
	case l.topics:
		kv.Bind(cmd, kv.Arg{Key: "topic", Usage: "show only subscriptions that match this topic", Value: &topic, Bare: true})
		command.MarkHTTP(cmd, "topic")
	default:
		cmd.Args = kv.NoWords
		command.MarkHTTP(cmd)
	}
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		filters := l.filters
		if l.one {
			filters = append([]*pb.Filter{equal("client_id", client)}, filters...)
		}
		if topic != "" {
			filters = []*pb.Filter{matching(topic)}
		}
		switch kind {
		case "":
		case "persistent":
			filters = append(filters, equal("clean_session", "false"))
		case "transient":
			filters = append(filters, equal("clean_session", "true"))
		default:
			return command.Usage("unknown session kind %q: valid values are {persistent|transient}", kind)
		}
		if err := o.Check(); err != nil {
			return err
		}
		if err := sessioncmd.Show(cmd.Context(), f, o, filters); err != nil || topic == "" || f.OutputFormat() != output.Human {
			return err
		}
		idle, err := findIdleGroups(cmd.Context(), f, filters)
		if err == nil {
			idle.note(f)
		}
		return err
	}
	o.BindPaging(cmd, l.columns)
	command.MarkReading(cmd)
	command.MarkMinor(cmd, "peer_port", "session_started_at", "node")
	if l.wide != nil {
		command.MarkWide(cmd, l.wide...)
	}
	return cmd
}

func newKick(f *command.Factory) *cobra.Command {
	var client, mountpoint string
	cmd := &cobra.Command{
		Use: "kick", Short: "Close the connection of a client",
		Long:    "This is the same as \"session disconnect client-id=<client id>\".",
		Example: "  mqadmin clients kick sensor-17",
		RunE: func(cmd *cobra.Command, _ []string) error {
			return sessioncmd.Disconnect(cmd.Context(), f, client, mountpoint, false)
		},
	}
	kv.Bind(cmd, kv.Arg{Key: "client-id", Usage: "MQTT client id", Value: &client, Required: true, Bare: true, Search: sessioncmd.ClientIDs(f)})
	cmd.Flags().StringVarP(&mountpoint, "mountpoint", "m", "", "mountpoint of the client")
	command.MarkDestructive(cmd)
	command.MarkHTTP(cmd, "client-id", "mountpoint")
	return cmd
}

func newAdd(f *command.Factory) *cobra.Command {
	var client, topic, qos, mountpoint string
	cmd := &cobra.Command{
		Use: "add", Short: "Subscribe a client to a topic",
		Long: "Adds a subscription as if the client had sent SUBSCRIBE, and delivers the matching retained\n" +
			"messages. The client can be online or offline. The client's permissions are not checked. VerneMQ's\n" +
			"vmq-admin has no equivalent command.",
		Example: "  mqadmin subscriptions add sensor-17 commands/# 1",
		RunE: func(cmd *cobra.Command, _ []string) error {
			return sessioncmd.Subscribe(cmd.Context(), f, client, mountpoint, topic, qos)
		},
	}
	kv.Bind(cmd,
		kv.Arg{Key: "client-id", Usage: "MQTT client id", Value: &client, Required: true, Bare: true, Search: sessioncmd.ClientIDs(f)},
		kv.Arg{Key: "topic", Usage: "topic filter", Value: &topic, Required: true, Bare: true},
		kv.Arg{Key: "qos", Usage: "QoS of the subscription {0|1|2}", Value: &qos, Required: true, Bare: true, Complete: func(context.Context) []string {
			return []string{"0", "1", "2"}
		}})
	cmd.Flags().StringVarP(&mountpoint, "mountpoint", "m", "", "mountpoint of the client")
	command.MarkChanging(cmd)
	command.MarkHTTP(cmd, "client-id", "mountpoint", "qos", "topic")
	return cmd
}

func newDel(f *command.Factory) *cobra.Command {
	req := &pb.UnsubscribeSessionRequest{Plugin: true}
	cmd := &cobra.Command{
		Use: "del", Short: "Remove a subscription of a client",
		Long:    "This is the same as \"session unsubscribe client-id=<client id> topic=<topic> -p\".",
		Example: "  mqadmin subscriptions del sensor-17 commands/#",
		RunE: func(cmd *cobra.Command, _ []string) error {
			return sessioncmd.Unsubscribe(cmd.Context(), f, req)
		},
	}
	kv.Bind(cmd,
		kv.Arg{Key: "client-id", Usage: "MQTT client id", Value: &req.ClientId, Required: true, Bare: true, Search: sessioncmd.ClientIDs(f)},
		kv.Arg{Key: "topic", Usage: "topic filter, exactly as the client subscribed to it", Value: &req.Topic, Required: true, Bare: true})
	cmd.Flags().StringVarP(&req.Mountpoint, "mountpoint", "m", "", "mountpoint of the client")
	command.MarkDestructive(cmd)
	command.MarkHTTP(cmd, "client-id", "mountpoint", "topic")
	return cmd
}
