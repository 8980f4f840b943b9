package console

import (
	"cmp"
	"context"
	"net/http"
	"slices"

	"google.golang.org/grpc/metadata"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
)

// bridgePage has the bridges of all nodes.
type bridgePage struct {
	Bridges  []bridge
	Failures []*pb.NodeFailure
	Done     string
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
	p := bridgePage{Done: done[r.URL.Query().Get("done")], Failures: listDownNodes(view)}
	for _, a := range askAll(r.Context(), running, func(ctx context.Context, _ string) (*pb.ShowBridgesResponse, error) {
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

// addressNode returns a context whose calls go to the node that the form names.
func (r *request) addressNode() context.Context {
	return metadata.AppendToOutgoingContext(r.Context(), nodeKey, r.PostForm.Get("node"))
}

func (s *Console) startBridge(r *request) error {
	if _, err := pb.NewBridgeServiceClient(r.conn).StartBridge(r.addressNode(), &pb.StartBridgeRequest{Name: r.formText("name")}); err != nil {
		return err
	}
	return s.confirm(r, pageURL("bridges"), "bridge-started", nil)
}

func (s *Console) stopBridge(r *request) error {
	if _, err := pb.NewBridgeServiceClient(r.conn).StopBridge(r.addressNode(), &pb.StopBridgeRequest{Name: r.formText("name")}); err != nil {
		return err
	}
	return s.confirm(r, pageURL("bridges"), "bridge-stopped", nil)
}
