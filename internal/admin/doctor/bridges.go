package doctor

import (
	"fmt"

	"github.com/mqadmin/mqadmin/internal/admin/display"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/finding"
	"github.com/mqadmin/mqadmin/internal/admin/remedy"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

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
