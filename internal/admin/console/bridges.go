package console

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/mqadmin/mqadmin/api/client"
	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/effect"
	"github.com/mqadmin/mqadmin/internal/admin/fanout"
)

// bridgePage has the bridges of all nodes.
type bridgePage struct {
	Bridges  []bridge
	Failures []*pb.NodeFailure
}

// bridge is a bridge as the node On reports it.
type bridge struct {
	*pb.Bridge
	On string
}

// Class is the colour of the bridge's state.
func (b bridge) Class() string {
	switch b.GetState() {
	case "connected":
		return "ok"
	case "standby", "stopped":
		return ""
	case "connecting":
		return "warn"
	}
	return "bad"
}

// bridges shows each bridge on each node that has it in its configuration.
func (s *Console) bridges(r *request) error {
	view, running, err := r.showCluster()
	if err != nil {
		return err
	}
	p := bridgePage{Failures: listDownNodes(view)}
	for _, a := range fanout.AskEach(r.Context(), running, func(ctx context.Context, _ string) (*pb.ShowBridgesResponse, error) {
		return pb.NewBridgeServiceClient(r.conn).ShowBridges(ctx, &pb.ShowBridgesRequest{})
	}) {
		if a.Err != nil {
			p.Failures = append(p.Failures, &pb.NodeFailure{Node: a.Node, Message: messageOf(a.Err)})
		}
		for _, b := range a.Value.GetBridges() {
			p.Bridges = append(p.Bridges, bridge{b, a.Node})
		}
	}
	slices.SortStableFunc(p.Bridges, func(a, b bridge) int { return cmp.Compare(a.GetName(), b.GetName()) })
	s.render(r, http.StatusOK, "bridges", "Bridges", p)
	return nil
}

func startBridge(r *request) (any, error) {
	return changeBridge(r, func(ctx context.Context) (any, error) {
		return pb.NewBridgeServiceClient(r.conn).StartBridge(ctx, &pb.StartBridgeRequest{Name: r.formText("name")})
	})
}

func stopBridge(r *request) (any, error) {
	return changeBridge(r, func(ctx context.Context) (any, error) {
		return pb.NewBridgeServiceClient(r.conn).StopBridge(ctx, &pb.StopBridgeRequest{Name: r.formText("name")})
	})
}

// changeBridge makes a call on the node that the form names, or else on all nodes that have the bridge.
func changeBridge(r *request, call func(context.Context) (any, error)) (any, error) {
	if node := r.formText("node"); node != "" {
		return call(client.OnNode(r.Context(), node))
	}
	view, running, err := r.showCluster()
	if err != nil {
		return nil, err
	}
	report := effect.Report{Failures: listDownNodes(view)}
	for _, a := range fanout.Ask(running, func(node string) (any, error) { return call(client.OnNode(r.Context(), node)) }) {
		switch err = cmp.Or(err, a.Err); {
		case a.Err == nil:
			report.Add(a.Value)
		case status.Code(a.Err) != codes.NotFound:
			report.Failures = append(report.Failures, &pb.NodeFailure{Node: a.Node, Message: a.ErrorText()})
		}
	}
	if report.Counts == nil {
		return nil, err
	}
	for key, nodes := range report.Counts { // each node has counted the same bridge
		if strings.HasPrefix(key, "bridges_") {
			report.Counts[key] = min(nodes, 1)
		}
	}
	return report, nil
}
