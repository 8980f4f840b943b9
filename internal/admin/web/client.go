package web

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
)

func (h *handler) clientRoutes() (map[string]http.Handler, error) {
	if h.Connect == nil {
		return nil, nil
	}
	return map[string]http.Handler{
		"/api/v2/client":     http.HandlerFunc(h.client),
		"/api/v2/disconnect": http.HandlerFunc(h.disconnect),
		"/api/v2/": http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			http.Error(w, "invalid_command", http.StatusBadRequest)
		}),
	}, nil
}

// clientState is the answer to /api/v2/client: online, offline or unknown.
type clientState struct {
	Status string `json:"status"`
	// Topics has the QoS of each subscription; an empty list stands for none, as in VerneMQ.
	Topics any `json:"topics,omitempty"`
}

// client reports whether a client is connected, and with topics its subscriptions.
func (h *handler) client(w http.ResponseWriter, r *http.Request) {
	query, err := parseQuery(r)
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	ask := &pb.ShowSessionsRequest{Fields: []string{"is_online"}, Limit: 1, Filters: []*pb.Filter{
		{Field: "client_id", Operator: pb.Filter_OPERATOR_EQUAL, Value: query.Get("client_id")},
		{Field: "mountpoint", Operator: pb.Filter_OPERATOR_EQUAL, Value: query.Get("mountpoint")},
	}}
	if query.Has("topics") {
		ask.Fields, ask.Limit = append(ask.Fields, "topic", "qos"), maxTopics
	}
	rows, err := sessionRows(r.Context(), h.Connect(callerOf(r), r.RemoteAddr), ask)
	if err != nil {
		h.fail(w, err)
		return
	}
	answer := clientState{Status: "unknown"}
	topics := map[string]uint32{}
	for _, row := range rows {
		if answer.Status = "offline"; row.GetIsOnline() {
			answer.Status = "online"
		}
		if row.Topic != nil {
			topics[row.GetTopic()] = row.GetQos()
		}
	}
	if query.Has("topics") {
		if answer.Topics = topics; len(topics) == 0 {
			answer.Topics = []string{}
		}
	}
	h.write(w, http.StatusOK, answer)
}

// maxTopics is how many subscriptions of a client are shown.
const maxTopics = 1_000_000

// sessionRows returns all rows of one call. A node that does not answer is an error: the
// client may be there.
func sessionRows(ctx context.Context, conn grpc.ClientConnInterface, req *pb.ShowSessionsRequest) ([]*pb.SessionRow, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := pb.NewSessionServiceClient(conn).ShowSessions(ctx, req)
	if err != nil {
		return nil, err
	}
	var rows []*pb.SessionRow
	for {
		resp, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			return rows, nil
		}
		if err != nil {
			return nil, err
		}
		rows = append(rows, resp.GetRows()...)
		if failures := resp.GetSummary().GetFailures(); len(failures) > 0 && len(rows) == 0 {
			return nil, status.Error(codes.Unavailable, fmt.Sprintf("no answer from %s (%s)", failures[0].GetNode(), failures[0].GetMessage()))
		}
	}
}

// disconnect ends the connection of a client. With cleanup, whatever its value, the session is
// deleted.
func (h *handler) disconnect(w http.ResponseWriter, r *http.Request) {
	query, err := parseQuery(r)
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	if query.Get("client_id") == "" {
		h.write(w, http.StatusOK, "unknown")
		return
	}
	resp, err := pb.NewSessionServiceClient(h.Connect(callerOf(r), r.RemoteAddr)).DisconnectSession(r.Context(), &pb.DisconnectSessionRequest{
		ClientId: query.Get("client_id"), Mountpoint: query.Get("mountpoint"), Cleanup: query.Has("cleanup") && query.Get("cleanup") != "false",
	})
	switch {
	case err != nil:
		h.fail(w, err)
	case resp.GetNode() == "" && !resp.GetDisconnected() && !resp.GetCleaned():
		h.write(w, http.StatusOK, "not_found")
	default:
		h.write(w, http.StatusOK, "ok")
	}
}
