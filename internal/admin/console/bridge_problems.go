package console

import (
	"fmt"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/finding"
	"github.com/mqadmin/mqadmin/internal/admin/remedy"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// bridgeProblems returns the bridges of a node that leave messages waiting. A bridge that an operator has stopped is not a problem.
func bridgeProblems(node string, bridges []*pb.Bridge) (out []problem) {
	for _, b := range bridges {
		if b.GetSetAside() > 0 {
			out = append(out, describeSetAside(node, b))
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
		p := problem{
			kind: kind, Manual: remedy.Bridge,
			severity: faulty, amount: int64(b.GetWaiting()), Link: pageURL("bridges"), Label: "Show the bridges",
			Text: fmt.Sprintf("The bridge %s on %s %s %s", name(b.GetName()), node, condition, name(b.GetEndpoint())),
			Help: "Check the remote broker and the network.",
		}
		if b.GetError() != "" {
			p.Help += " The last error was: " + name(b.GetError())
		}
		out = append(out, p)
	}
	return out
}

func describeSetAside(node string, b *pb.Bridge) problem {
	return problem{
		kind: finding.BridgeSetAside, Manual: remedy.Bridge, severity: upcoming, amount: int64(b.GetSetAside()),
		Text:    fmt.Sprintf("The bridge %s on %s keeps %s that it could not forward", name(b.GetName()), node, countOf(int64(b.GetSetAside()), "message")),
		Help:    "The last error was: " + name(b.GetError()) + ". Correct the rules or the remote broker, and then start the bridge again.",
		Command: "mqadmin bridge start " + shellWord("name="+b.GetName()) + " --node " + shellWord(node),
		Link:    pageURL("bridges"), Label: "Show the bridges",
	}
}

func describeRemovedBridge(node string, b *pb.Bridge) problem {
	id := message.BridgePrefix + b.GetName()
	command := "mqadmin session disconnect -c " + shellWord("client-id="+id)
	if b.GetMountpoint() != "" {
		command += " " + shellWord("mountpoint="+b.GetMountpoint())
	}
	return problem{
		kind: finding.BridgeRemoved, Manual: remedy.Bridge, severity: upcoming, amount: int64(b.GetWaiting()),
		Text: fmt.Sprintf("The settings of %s no longer have the bridge %s, whose queue has %s and collects further ones",
			node, name(b.GetName()), countOf(int64(b.GetWaiting()), "message")),
		Help: "Restore the settings to forward them, or delete the bridge's session with all its messages.", Command: command,
		Link: clientURL(b.GetMountpoint(), id), Label: "Show the session",
	}
}
