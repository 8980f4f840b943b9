package legacycmd

import (
	"context"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"google.golang.org/grpc"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cli/command"
	"github.com/mqadmin/mqadmin/internal/cli/kv"
	"github.com/mqadmin/mqadmin/internal/cli/list"
	"github.com/mqadmin/mqadmin/internal/cli/output"
)

// newRoutes returns the command routes or topics, which are the same: in emqttd a topic is a filter
// with subscribers.
func newRoutes(f *command.Factory, use string) *cobra.Command {
	short := map[string]string{"routes": "Show which nodes have subscribers for each topic filter", "topics": "Show the topic filters that have subscribers"}[use]
	return command.NewGroup(use, short,
		"Shows which nodes have subscribers for each topic filter, with one row per filter and node. Shared\n"+
			"subscriptions have separate rows for each group. Every node knows the topic filters of the whole\n"+
			"cluster.",
		"  mqadmin "+use+" list",
		newRouteList(f, use, "list", false), newRouteList(f, use, "show", true))
}

func newRouteList(f *command.Factory, noun, use string, one bool) *cobra.Command {
	var topic string
	o := &list.Options{}
	cmd := &cobra.Command{
		Use: use, Short: "List topic filters and the nodes of their subscribers", Long: list.Grammar,
		Example: "  mqadmin " + noun + " list\n  mqadmin " + noun + " list --topic --node --group --topic=~^sensors/",
	}
	if one {
		cmd.Short = "Show which nodes receive the messages of a topic"
		cmd.Long = "Lists the topic filters that match a topic, and shows which nodes have subscribers for each filter.\n" +
			"In a shared subscription, only one client of the group receives each message. To see the clients,\n" +
			"use \"subscriptions list topic=<topic>\". If you give a topic filter with wildcards, the command shows\n" +
			"only that exact filter. Without a topic, it shows all filters. A declared group that has no worker\n" +
			"has a row without a node."
		cmd.Example = "  mqadmin " + noun + " show topic=sensors/17/temperature\n  mqadmin " + noun + " show sensors/#"
		kv.Bind(cmd, kv.Arg{Key: "topic", Usage: "topic name or topic filter", Value: &topic, Bare: true})
		o.BindPaging(cmd, []string{"topic", "node", "group"})
	} else {
		o.Bind(cmd, list.Columns[*pb.RouteRow](), []string{"topic", "node"})
	}
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if err := o.Check(); err != nil {
			return err
		}
		filters := o.Filters
		if topic != "" {
			filters = []*pb.Filter{matching(topic)}
		}
		if one {
			return showRoutes(cmd.Context(), f, o, filters)
		}
		return routes(cmd.Context(), f, o, filters, false)
	}
	command.MarkReading(cmd)
	command.MarkHTTP(cmd, "topic")
	return cmd
}

// showRoutes is routes with the declared groups that have no worker.
func showRoutes(ctx context.Context, f *command.Factory, o *list.Options, filters []*pb.Filter) error {
	idle, err := findIdleGroups(ctx, f, filters)
	if err == nil {
		err = routes(ctx, f, o, filters, true)
	}
	if err == nil {
		idle.note(f)
	}
	return err
}

func routes(ctx context.Context, f *command.Factory, o *list.Options, filters []*pb.Filter, withIdleGroups bool) error {
	return list.Show(ctx, f, o, func(ctx context.Context, conn grpc.ClientConnInterface, p list.Page) (list.Stream[*pb.RouteRow], error) {
		return list.Receive(pb.NewRouteServiceClient(conn).ShowRoutes(ctx, &pb.ShowRoutesRequest{
			Fields: o.Fields, Filters: filters, OrderBy: o.OrderBy, Limit: p.Limit, PageToken: p.Token, IncludeIdleGroups: withIdleGroups,
		}))
	})
}

// matching is the filter for subscriptions that get messages on a topic. A topic
// filter with wildcards is only itself.
func matching(topic string) *pb.Filter {
	if strings.ContainsAny(topic, "+#") {
		return equal("topic", topic)
	}
	return &pb.Filter{Field: "topic", Operator: pb.Filter_OPERATOR_MATCH, Value: matchingFilters(topic)}
}

// matchingFilters returns the regular expression of all topic filters that match a
// topic, with $share and a group in front or not.
func matchingFilters(topic string) string {
	levels := strings.Split(topic, "/")
	expr := ""
	for i, level := range slices.Backward(levels) {
		one := "(?:" + regexp.QuoteMeta(level) + `|\+)`
		rest := "(?:/#)?" // a/# matches a, too
		if i < len(levels)-1 {
			rest = "/(?:#|" + expr + ")"
		}
		if i == 0 && strings.HasPrefix(level, "$") { // wildcards do not stand for $SYS
			return `^(?:\$share/[^/]+/)?` + regexp.QuoteMeta(level) + rest + "$"
		}
		expr = one + rest
	}
	return `^(?:\$share/[^/]+/)?(?:#|` + expr + ")$"
}

// idleGroups are the declared groups that collect messages without a worker. They have no session, so a list of subscriptions
// cannot show them.
type idleGroups []*pb.RouteRow

// findIdleGroups returns the first page of the groups that the filters select.
func findIdleGroups(ctx context.Context, f *command.Factory, filters []*pb.Filter) (idle idleGroups, _ error) {
	ctx, cancel := f.Context(ctx)
	defer cancel()
	conn, err := f.Conn(ctx)
	if err != nil {
		return idle, err
	}
	hasNoNode := &pb.Filter{Field: "node", Operator: pb.Filter_OPERATOR_NOT_MATCH, Value: "."}
	stream, err := pb.NewRouteServiceClient(conn).ShowRoutes(command.Unrecorded(ctx), &pb.ShowRoutesRequest{
		Fields: []string{"topic", "group"}, Filters: append(slices.Clip(filters), hasNoNode), IncludeIdleGroups: true,
	})
	for isComplete := false; err == nil && !isComplete; {
		var resp *pb.ShowRoutesResponse
		resp, err = stream.Recv()
		idle, isComplete = append(idle, resp.GetRows()...), resp.GetSummary() != nil
	}
	return idle, err
}

func (idle idleGroups) note(f *command.Factory) {
	if f.OutputFormat() != output.Human {
		return
	}
	for _, r := range idle {
		f.Note("note: the group %s collects the messages of %s, but has no worker", r.GetGroup(), r.GetTopic())
	}
}
