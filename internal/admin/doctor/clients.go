package doctor

import (
	"context"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/durationpb"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/display"
	"github.com/mqadmin/mqadmin/internal/admin/fanout"
	"github.com/mqadmin/mqadmin/internal/admin/finding"
	"github.com/mqadmin/mqadmin/internal/admin/remedy"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/observe/loss"
)

// namedClients is the number of clients that are named for each kind of trouble on a node.
const namedClients = 3

// clientProblems names the clients that have had or caused a problem. The last one of a kind counts the others.
func clientProblems(node string, troubles []*pb.ClientTrouble) (out []Problem) {
	byKind := map[pb.ClientTrouble_Kind][]*pb.ClientTrouble{}
	for _, t := range troubles {
		byKind[t.GetKind()] = append(byKind[t.GetKind()], t)
	}
	for _, kind := range []pb.ClientTrouble_Kind{pb.ClientTrouble_KIND_BLOCKS, pb.ClientTrouble_KIND_FELL_BEHIND, pb.ClientTrouble_KIND_LOOPS} {
		list := byKind[kind]
		for _, t := range list[:min(len(list), namedClients)] {
			out = append(out, describeTrouble(node, t))
		}
		if others := len(list) - namedClients; others > 0 {
			out[len(out)-1].Text += " (and " + display.CountOf(int64(others), "other client") + ")"
		}
	}
	return out
}

func describeTrouble(node string, t *pb.ClientTrouble) Problem {
	name := display.Name(t.GetClientId())
	if t.GetMountpoint() != "" {
		name += " in the mountpoint " + display.Name(t.GetMountpoint())
	}
	events := remedy.ShowEvents.With("client-id", t.GetClientId(), "mountpoint", t.GetMountpoint())
	switch t.GetKind() { //nolint:exhaustive // clientProblems passes only three kinds
	case pb.ClientTrouble_KIND_FELL_BEHIND:
		return Problem{
			kind: finding.ClientFellBehind, Manual: remedy.CleanSessions, severity: minor,
			Text: fmt.Sprintf("%s has disconnected the client %s, which fell too far behind its messages", node, name),
			Help: "The messages of its clean session are lost. Make it read faster or subscribe to less, or give it a durable session, " +
				"whose messages wait on disk. To see its events:",
			Steps: steps(events),
		}
	case pb.ClientTrouble_KIND_LOOPS:
		return Problem{
			kind: finding.ClientLoops, Manual: remedy.Refusals, severity: minor,
			Text: fmt.Sprintf("%s keeps disconnecting the client %s: %s", node, name, display.Name(t.GetCause())),
			Help: "The client probably sends the same packet on each connection, so its later messages never arrive. " +
				"Allow what it sends, unless that is a topic of the broker, or correct the client. To see its events, which name the topic:",
			Steps: steps(events),
		}
	}
	return Problem{
		kind: finding.ClientBlocks, Manual: remedy.BacklogRoom, severity: losing,
		Text:  fmt.Sprintf("Publishers on %s wait or are refused, because there is no room for the messages of the client %s", node, name),
		Help:  "Make the client read its messages, or bring its node back. If it will not return, delete its session with its messages:",
		Steps: steps(remedy.DeleteSession.With("-c", "", "client-id", t.GetClientId(), "mountpoint", t.GetMountpoint())),
	}
}

// longQueue is a queue near its limit.
type longQueue struct {
	Mountpoint, ID string
	Waiting, Limit int64
	// Setting is the key of the limit.
	Setting string
}

const (
	// longQueuesAge is how old the answer may be: all sessions are looked at for it.
	longQueuesAge = time.Minute
	// shownQueues is the number of queues that are named.
	shownQueues = 3
	// nearly is the part of the limit, in percent, from which on a queue is named.
	nearly = 80
)

// findLongQueues returns the longest queues of clients, if they will be full soon.
func findLongQueues(ctx context.Context, conn grpc.ClientConnInterface, view *pb.ShowClusterResponse) ([]longQueue, error) {
	var queued int64
	for _, m := range view.GetMembers() {
		queued += m.GetQueued()
	}
	ctx, cancel := context.WithTimeout(ctx, fanout.NodeTimeout)
	defer cancel()
	settings, err := pb.NewSettingServiceClient(conn).ShowSettings(ctx, &pb.ShowSettingsRequest{Keys: []string{"max_online_messages", "max_offline_messages"}})
	if err != nil {
		return nil, err
	}
	var out []longQueue
	for _, n := range settings.GetNodes() {
		for i, field := range []string{"online_messages", "offline_messages"} {
			if i >= len(n.GetSettings()) {
				break
			}
			limit, err := strconv.ParseInt(n.GetSettings()[i].GetValue(), 10, 64)
			least := max(limit*nearly/100, 1)
			if err != nil || limit <= 0 || queued < least {
				continue // there is no limit, or no queue can be near it
			}
			stream, err := pb.NewSessionServiceClient(conn).ShowSessions(ctx, &pb.ShowSessionsRequest{
				Fields: []string{"client_id", "mountpoint", field}, Limit: shownQueues, OrderBy: []*pb.Order{{Field: field, Descending: true}},
				Filters: []*pb.Filter{
					{Field: field, Operator: pb.Filter_OPERATOR_GREATER_OR_EQUAL, Value: strconv.FormatInt(least, 10)},
					{Field: "client_id", Operator: pb.Filter_OPERATOR_NOT_MATCH, Value: "^" + regexp.QuoteMeta(message.BridgePrefix)},
				},
			})
			if err := fanout.ReceiveAll(stream, err, func(resp *pb.ShowSessionsResponse) {
				for _, row := range resp.GetRows() {
					out = append(out, longQueue{row.GetMountpoint(), row.GetClientId(), row.GetOnlineMessages() + row.GetOfflineMessages(), limit, "max_" + field})
				}
			}); err != nil {
				return nil, err
			}
		}
	}
	return out, nil
}

// describeLongQueue advises on a queue that has a limit in messages.
func describeLongQueue(q longQueue, advice string) Problem {
	p := Problem{
		kind: finding.QueueNearlyFull, Manual: remedy.Losses, severity: upcoming,
		Text: fmt.Sprintf("The queue of %s is nearly full: %s of %s messages", display.Name(q.ID), display.Count(q.Waiting), display.Count(q.Limit)),
		Help: "When it is full, messages are dropped. " + advice, Steps: steps(remedy.ShowQueue.With("client-id", q.ID, "mountpoint", q.Mountpoint)),
	}
	if q.Waiting >= q.Limit {
		p.kind, p.severity = finding.QueueFull, losing
		p.Text = fmt.Sprintf("The queue of %s is full: %s waiting", display.Name(q.ID), display.CountOf(q.Waiting, "message"))
		p.Help = "Further messages are dropped. " + advice
	}
	return p
}

func adviseOnClientQueue(setting string) string {
	if setting == "max_offline_messages" {
		return "Make the client read its messages, or raise max_offline_messages. With auto, the limit follows the size of the disk."
	}
	return "Make the client read its messages. If you raise " + setting + ", the new limit applies from its next connection."
}

func findEarlierLosses(ctx context.Context, conn grpc.ClientConnInterface) []Problem {
	ctx, cancel := context.WithTimeout(ctx, fanout.NodeTimeout)
	defer cancel()
	resp, _ := pb.NewLossServiceClient(conn).ShowLosses(ctx, &pb.ShowLossesRequest{Since: durationpb.New(loss.MaxSince)})
	var reasons []string
	for _, l := range resp.GetLosses() {
		reasons = append(reasons, l.GetReason()+" "+display.Count(int64(l.GetMessages())))
	}
	for _, d := range resp.GetLostDisks() {
		reasons = append(reasons, "an unknown number with the disk of "+d.GetNode())
	}
	if reasons == nil {
		return nil
	}
	return []Problem{{
		kind: finding.EarlierLosses, Manual: remedy.Losses, severity: noted, amount: int64(resp.GetTotal()),
		Text: "Messages were lost in the last 30 days: " + strings.Join(reasons, ", "),
		Help: "To see which clients were affected:", Steps: steps(remedy.ShowLosses.With("by", "client", "since", "30d")),
	}}
}

// findRefusedPublishers names the clients whose messages were refused lately, because several libraries hide a refusal from their programs.
// A refusal for a missing permission, or during an outage, may be intended or is reported elsewhere, so it is only a note.
func findRefusedPublishers(ctx context.Context, conn grpc.ClientConnInterface) []Problem {
	const shown = 3
	ctx, cancel := context.WithTimeout(ctx, fanout.NodeTimeout)
	defer cancel()
	resp, _ := pb.NewLossServiceClient(conn).ShowLosses(ctx, &pb.ShowLossesRequest{By: pb.LossKey_LOSS_KEY_CLIENT, Since: durationpb.New(recentPeriod)})
	p := Problem{
		kind: finding.PublishersRefused, Manual: remedy.Losses, severity: noted,
		Help: "Their programs may not have noticed it. With publish_denied, the topic was forbidden. With publish_refused, a queue, " +
			"a group or the node had no room, and the log names it. To list the clients:",
		Steps: steps(remedy.ShowLosses.With("by", "client", "since", "10m")),
	}
	var clients []string
	for _, l := range resp.GetLosses() {
		for _, why := range l.GetReasons() {
			switch why.GetReason() {
			case loss.PublishRefused.String():
				p.severity = minor
			case loss.PublishDenied.String(), loss.PublishFailed.String():
			default:
				continue
			}
			p.amount += int64(why.GetMessages())
			clients = append(clients, display.Name(l.GetClientId())+" ("+why.GetReason()+" "+display.Count(int64(why.GetMessages()))+")")
		}
	}
	if clients == nil {
		return nil
	}
	if len(clients) > shown {
		clients = append(clients[:shown], "and others")
	}
	p.Text = "Publishers were refused in the last ten minutes: " + strings.Join(clients, ", ")
	return []Problem{p}
}

// bridgeProblems returns the bridges of a node that leave messages waiting. A bridge that an operator has stopped is not a problem.
func bridgeProblems(node string, bridges []*pb.Bridge) (out []Problem) {
	for _, b := range bridges {
		if b.GetSetAside() > 0 {
			out = append(out, describeSetAside(node, b))
		}
		if limit := int64(b.GetMaxWaiting()); limit > 0 && int64(b.GetWaiting()) >= limit*nearly/100 && b.GetWaiting() > 0 {
			q := longQueue{Mountpoint: b.GetMountpoint(), ID: message.BridgePrefix + b.GetName(), Waiting: int64(b.GetWaiting()), Limit: limit}
			out = append(out, describeLongQueue(q, "Check the remote broker and the network, or raise the bridge's max_outgoing_buffered_messages."))
		}
		var kind finding.Kind
		var condition string
		switch b.GetState() {
		case "connecting", "waiting":
			kind, condition = finding.BridgeDisconnected, "is not connected to"
		case "stalled":
			kind, condition = finding.BridgeStalled, "cannot exchange messages with"
		case "removed":
			out = append(out, describeRemovedBridge(node, b))
			continue
		default:
			continue
		}
		p := Problem{
			kind: kind, Manual: remedy.Bridge,
			severity: faulty, amount: int64(b.GetWaiting()), Steps: steps(remedy.ShowBridges.With("--node", node)),
			Text: fmt.Sprintf("The bridge %s on %s %s %s", display.Name(b.GetName()), node, condition, display.Name(b.GetEndpoint())),
			Help: "Check the remote broker and the network.",
		}
		if b.GetError() != "" {
			p.Help += " The last error was: " + display.Name(b.GetError())
		}
		out = append(out, p)
	}
	return out
}

func describeSetAside(node string, b *pb.Bridge) Problem {
	return Problem{
		kind: finding.BridgeSetAside, Manual: remedy.Bridge, severity: upcoming, amount: int64(b.GetSetAside()),
		Text: fmt.Sprintf("The bridge %s on %s keeps %s that it could not forward",
			display.Name(b.GetName()), node, display.CountOf(int64(b.GetSetAside()), "message")),
		Help:  "The last error was: " + display.Name(b.GetError()) + ". Correct the rules or the remote broker, and then start the bridge again:",
		Steps: steps(remedy.StartBridge.With("name", b.GetName(), "--node", node)),
	}
}

func describeRemovedBridge(node string, b *pb.Bridge) Problem {
	return Problem{
		kind: finding.BridgeRemoved, Manual: remedy.Bridge, severity: upcoming, amount: int64(b.GetWaiting()),
		Text: fmt.Sprintf("The settings of %s no longer have the bridge %s, whose queue has %s and collects further ones",
			node, display.Name(b.GetName()), display.CountOf(int64(b.GetWaiting()), "message")),
		Help:  "Restore the settings to forward them, or delete the bridge's session with all its messages:",
		Steps: steps(remedy.DeleteSession.With("-c", "", "client-id", message.BridgePrefix+b.GetName(), "mountpoint", b.GetMountpoint())),
	}
}
