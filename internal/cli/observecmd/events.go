// Package observecmd implements the commands that show what a broker is doing: top, events, losses, unmatched, metrics, trace and log.
package observecmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/base/textfile"
	"github.com/mqadmin/mqadmin/internal/cli/command"
	"github.com/mqadmin/mqadmin/internal/cli/kv"
	"github.com/mqadmin/mqadmin/internal/cli/output"
)

type eventOptions struct {
	types, client, mountpoint, user, node string
	limit                                 uint32
	since                                 kv.Since
	duration                              time.Duration
	follow                                bool
}

// NewEvents returns the command "events".
func NewEvents(f *command.Factory) *cobra.Command { return newEvents(f) }

func newEvents(f *command.Factory) *cobra.Command {
	var o eventOptions
	cmd := &cobra.Command{
		Use:   "events",
		Short: "Show recent events, such as connects and disconnects",
		Long: "Prints the recent events of all nodes, oldest first. With --follow, the command also prints new\n" +
			"events until you press Ctrl-C. If you give several conditions, the command prints only the events\n" +
			"that meet all of them.\n\n" +
			"type= accepts a comma-separated list of these types:\n" +
			"  " + wrapList(listEventTypes()) + "\n\n" +
			"Each node keeps its recent events in memory, so the events are lost when the node stops. The setting\n" +
			"events.kept controls how many events each node keeps.",
		Example: "  mqadmin events\n" +
			"  mqadmin events --follow type=client_refused,client_disconnected\n" +
			"  mqadmin events client-id=alpha --since 10m --format jsonl",
		RunE: func(cmd *cobra.Command, _ []string) error {
			req, err := o.request(cmd.Flags().Changed("limit"))
			if err != nil {
				return err
			}
			return watchEvents(cmd.Context(), f, req, o.duration)
		},
	}
	kv.Bind(cmd,
		kv.Arg{Key: "type", Usage: "show only events of these types", Value: &o.types, Complete: func(context.Context) []string { return listEventTypes() }},
		kv.Arg{Key: "client-id", Usage: "show only events of this client", Value: &o.client},
		kv.Arg{Key: "mountpoint", Usage: "mountpoint of the client", Value: &o.mountpoint},
		kv.Arg{Key: "user", Usage: "show only events of this user's clients", Value: &o.user},
		kv.Arg{Key: "node", Usage: "show only events that this node reported or that are about this node", Value: &o.node, Complete: f.NodeNames()})
	fs := cmd.Flags()
	fs.BoolVarP(&o.follow, "follow", "f", false, "keep printing new events")
	fs.Uint32Var(&o.limit, "limit", 0, "maximum number of past events; the newest are shown")
	fs.Var(&o.since, "since", "show only events from this time on, such as 10m or 2026-05-17T08:00:00Z")
	fs.DurationVar(&o.duration, "for", 0, "stop after this duration (default: when interrupted)")
	command.MarkHTTP(cmd, "client-id", "follow", "for", "mountpoint", "since", "type", "user")
	return cmd
}

const eventTypePrefix = "EVENT_TYPE_"

func listEventTypes() []string {
	var out []string
	for _, n := range slices.Sorted(maps.Keys(pb.EventType_name)) {
		if n != 0 {
			out = append(out, nameEventType(pb.EventType(n)))
		}
	}
	return out
}

func nameEventType(t pb.EventType) string {
	return strings.ToLower(strings.TrimPrefix(t.String(), eventTypePrefix))
}

// wrapList breaks a list into lines of a help page.
func wrapList(list []string) string {
	var b strings.Builder
	width := 0
	for i, s := range list {
		if i > 0 {
			b.WriteString(", ")
		}
		if width += len(s) + 2; width > 110 {
			b.WriteString("\n  ")
			width = len(s)
		}
		b.WriteString(s)
	}
	return strings.ReplaceAll(b.String(), " \n", "\n")
}

func (o *eventOptions) request(limited bool) (*pb.WatchEventsRequest, error) {
	req := &pb.WatchEventsRequest{Follow: o.follow, ClientId: o.client, User: o.user, Node: o.node}
	if o.types != "" {
		for _, name := range textfile.SplitList(o.types) {
			t := pb.EventType(pb.EventType_value[eventTypePrefix+strings.ToUpper(strings.TrimSpace(name))])
			if t == pb.EventType_EVENT_TYPE_UNSPECIFIED {
				text := "unknown event type " + name
				if s := kv.Suggest(name, listEventTypes()); s != "" {
					text += ` (did you mean "` + s + `"?)`
				}
				return nil, command.Usage("%s", text)
			}
			req.Types = append(req.Types, t)
		}
	}
	switch {
	case o.duration < 0:
		return nil, command.Usage("--for must be a positive duration, such as 1m")
	case o.mountpoint != "" && o.client == "":
		return nil, command.Usage("mountpoint= requires client-id=")
	}
	if o.client != "" {
		req.Mountpoint = &o.mountpoint
	}
	req.Since = o.since.Timestamp()
	if limited {
		req.Limit = &o.limit
	}
	return req, nil
}

// watchEvents prints events as they arrive.
func watchEvents(ctx context.Context, f *command.Factory, req *pb.WatchEventsRequest, duration time.Duration) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	if duration > 0 {
		timer := time.AfterFunc(duration, cancel)
		defer timer.Stop()
	}
	conn, err := f.Conn(ctx)
	if err != nil {
		return err
	}
	if req.GetFollow() {
		f.StreamResponses()
		var stop context.CancelFunc
		ctx, stop = f.UntilOutputCloses(ctx)
		defer stop()
	} else if f.IsAPIFormat() {
		return collectEvents(ctx, f, pb.NewEventServiceClient(conn), req)
	}
	receive := followEvents(ctx, f, pb.NewEventServiceClient(conn), req)
	var t *output.Table // begun with the first answer, so that an error leaves stdout empty
	var missing command.Missing
	count := uint32(0)
	for {
		r, err := receive()
		ended := errors.Is(err, io.EOF) || ctx.Err() != nil && (status.Code(err) == codes.Canceled || errors.Is(err, context.Canceled))
		if err != nil && !ended {
			return err
		}
		if t == nil && f.OutputFormat() != output.Human {
			t = f.Table(eventColumns...)
		}
		switch {
		case ended && t != nil:
			err = t.Close()
		case ended:
			err = nil
		case r.GetLost() > 0:
			f.Note("warning: %d events were skipped because they arrived faster than they were read", r.GetLost())
		case r.GetOutdated() && req.GetFollow():
			f.Note("warning: the events of %s are missing until that node is upgraded", r.GetMissingNode())
		case r.GetMissingNode() != "" && req.GetFollow():
			f.Note("warning: the events of %s are missing while it is unreachable", r.GetMissingNode())
		case r.GetMissingNode() != "":
			missing.Add(r.GetMissingNode(), r.GetOutdated())
		case r.GetEvent() != nil:
			count++
			err = writeEvent(f, t, r.GetEvent())
		}
		if err != nil {
			return err
		}
		if ended {
			break
		}
	}
	isFull := !req.GetFollow() && count > 0 && count == req.GetLimit()
	if isFull {
		f.Note("note: there may be earlier events; to see them, raise --limit")
	} else if count == 0 && !req.GetFollow() {
		f.Note("no events match")
	}
	return cmp.Or(command.PartialFailures(missing), f.MarkShortened(isFull))
}

// followEvents returns the Recv function of a stream that continues after its newest event if the node fails.
func followEvents(ctx context.Context, f *command.Factory, client pb.EventServiceClient, req *pb.WatchEventsRequest) func() (*pb.WatchEventsResponse, error) {
	rest := proto.CloneOf(req)
	receive := command.Follow(ctx, f, func(ctx context.Context) (grpc.ServerStreamingClient[pb.WatchEventsResponse], error) {
		return client.WatchEvents(ctx, proto.CloneOf(rest))
	})
	return func() (*pb.WatchEventsResponse, error) {
		r, err := receive()
		if at := r.GetEvent().GetTime(); at != nil && !at.AsTime().Before(rest.GetSince().AsTime()) {
			rest.Since, rest.Limit = timestamppb.New(at.AsTime().Add(time.Nanosecond)), nil
		}
		return r, err
	}
}

// collectEvents makes the past events one object for --format api.
func collectEvents(ctx context.Context, f *command.Factory, client pb.EventServiceClient, req *pb.WatchEventsRequest) error {
	limit := uint32(math.MaxUint32)
	if req.Limit != nil && req.GetLimit() < limit {
		limit = req.GetLimit()
		req.Limit = new(limit + 1) // one more event shows that the list is cut short
	}
	stream, err := client.WatchEvents(command.Unrecorded(ctx), req)
	events, missingNodes := []command.Message{}, []string{}
	var missing command.Missing
	for err == nil {
		var r *pb.WatchEventsResponse
		switch r, err = stream.Recv(); {
		case r.GetEvent() != nil:
			events = append(events, command.Message{Message: r.GetEvent()})
		case r.GetMissingNode() != "":
			missingNodes = append(missingNodes, r.GetMissingNode())
			missing.Add(r.GetMissingNode(), r.GetOutdated())
		}
	}
	if !errors.Is(err, io.EOF) {
		return err
	}
	f.SetNewest("events", events, limit)
	f.SetField("missing_nodes", missingNodes)
	return f.ReportFailures(missing)
}

// eventColumns are those of machines.
var eventColumns = []string{"time", "node", "type", "client_id", "mountpoint", "user", "address", "reason", "topic", "member"}

// writeEvent prints a line for people, and a row for machines.
func writeEvent(f *command.Factory, t *output.Table, e *pb.Event) error {
	if t != nil {
		cells := []any{e.GetTime().AsTime(), e.GetNode(), nameEventType(e.GetType())}
		for _, s := range []string{e.GetClientId(), e.GetMountpoint(), e.GetUser(), e.GetAddress(), describeReason(e), e.GetTopic(), e.GetMember()} {
			if s == "" {
				cells = append(cells, nil)
			} else {
				cells = append(cells, s)
			}
		}
		if err := t.Row(cells...); err != nil {
			return err
		}
		return t.Flush()
	}
	words := []string{e.GetTime().AsTime().UTC().Format("2006-01-02T15:04:05.000Z"), e.GetNode(), nameEventType(e.GetType())}
	for _, part := range [][2]string{
		{"member", e.GetMember()},
		{"client-id", e.GetClientId()},
		{"mountpoint", e.GetMountpoint()},
		{"user", e.GetUser()},
		{"address", e.GetAddress()},
		{"topic", e.GetTopic()},
	} {
		if part[1] != "" {
			words = append(words, part[0]+"="+part[1])
		}
	}
	line := strings.Join(words, " ")
	if reason := describeReason(e); reason != "" {
		line += ": " + reason
	}
	_, err := io.WriteString(f.IO.Out, output.WrapMessage(output.Escape(line), f.Room())+"\n")
	return err
}

// describeReason adds the repeats to the reason, because the columns of a released table must not change.
func describeReason(e *pb.Event) string {
	if e.GetRepeats() == 0 {
		return e.GetReason()
	}
	until := e.GetLastRepeatTime().AsTime().UTC().Format(time.RFC3339)
	if e.GetOtherClients() {
		until += ", also with other client ids"
	}
	return strings.TrimSpace(fmt.Sprintf("%s (repeats until %s: %d)", e.GetReason(), until, e.GetRepeats()))
}
