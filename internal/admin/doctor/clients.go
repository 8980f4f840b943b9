package doctor

import (
	"fmt"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/display"
	"github.com/mqadmin/mqadmin/internal/admin/finding"
	"github.com/mqadmin/mqadmin/internal/admin/remedy"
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
