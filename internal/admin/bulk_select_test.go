package admin

import (
	"context"
	"slices"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"pgregory.net/rapid"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/engine/session"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// selectionLab is a node that records which sessions an action touches.
type selectionLab struct {
	fake
	conn    grpc.ClientConnInterface
	topics  map[string][]string // of each client's subscriptions, and of its stored messages
	touched sync.Map
}

func newSelectionLab(t *testing.T) *selectionLab {
	l := &selectionLab{topics: map[string][]string{}}
	l.cluster = func() *pb.ShowClusterResponse { return &pb.ShowClusterResponse{HasQuorum: true} }
	l.subs = func(_ context.Context, id message.SessionID) (subs []message.Subscription, _ error) {
		for _, name := range l.topics[id.ClientID] {
			subs = append(subs, message.Subscription{Filter: name})
		}
		return subs, nil
	}
	l.msgs = func(_ context.Context, id message.SessionID) (stored []msgstore.Stored, _ error) {
		for _, name := range l.topics[id.ClientID] {
			stored = append(stored, msgstore.Stored{Message: &message.Message{Topic: name}})
		}
		return stored, nil
	}
	l.conn = start(t, &l.fake, func(c *Config) { c.Closer = l }, as(adminID))
	return l
}

func (l *selectionLab) DisconnectIf(id message.SessionID, _ message.Epoch) bool {
	l.touched.Store(id.ClientID, true)
	return true
}

func (l *selectionLab) DeleteIf(_ context.Context, ids []message.SessionID, _ []message.Epoch, report func(int, bool)) error {
	for i, id := range ids {
		l.touched.Store(id.ClientID, true)
		report(i, true)
	}
	return nil
}

func (l *selectionLab) AwaitRecordedEnds(context.Context) {}

// closeSessions returns whether the call reports a change.
func (l *selectionLab) closeSessions(ctx context.Context, req *pb.CloseSessionsRequest) (bool, error) {
	stream, err := pb.NewBulkSessionServiceClient(l.conn).CloseSessions(ctx, req)
	var resp *pb.CloseSessionsResponse
	for err == nil && resp.GetResult() == nil {
		resp, err = stream.Recv()
	}
	return resp.GetResult().GetDeleted()+resp.GetResult().GetDisconnected() > 0, err
}

// drawSession adds a session, and returns the values that it has for each field.
func (l *selectionLab) drawSession(t *rapid.T, id string) map[string][]string {
	word := rapid.SampledFrom([]string{"a", "b", "c"})
	s := &session.Info{Info: queue.Info{ID: message.SessionID{ClientID: id}, State: queue.Offline}}
	l.topics[id] = rapid.SliceOfN(word, 0, 3).Draw(t, "topics")
	s.Pending = len(l.topics[id])
	values := map[string][]string{"client_id": {id}, "topic": l.topics[id], "routing_key": l.topics[id]}
	for _, name := range rapid.SliceOfN(word, 0, 2).Draw(t, "connections") {
		s.State, s.Connections = queue.Online, append(s.Connections, session.Connection{Listener: name})
		values["listener"] = append(values["listener"], name)
	}
	if s.State == queue.Offline {
		s.OfflineSince = time.UnixMilli(1)
	}
	l.sessions = append(l.sessions, s)
	return values
}

func TestDryRunAndActionSelectWhatShowLists(t *testing.T) {
	l := newSelectionLab(t)
	negations := []pb.Filter_Operator{pb.Filter_OPERATOR_NOT_EQUAL, pb.Filter_OPERATOR_NOT_MATCH}
	ids := []string{"a", "b", "c", "d", "e"}
	rapid.Check(t, func(rt *rapid.T) {
		l.sessions = nil
		l.touched.Clear()
		values := map[string]map[string][]string{}
		for _, id := range ids {
			values[id] = l.drawSession(rt, id)
		}
		action := pb.CloseAction(rapid.Int32Range(1, 3).Draw(rt, "action"))
		filters := rapid.SliceOfN(rapid.Custom(func(rt *rapid.T) *pb.Filter {
			return &pb.Filter{
				Field: rapid.SampledFrom([]string{"topic", "listener", "routing_key", "client_id"}).Draw(rt, "field"),
				Operator: rapid.OneOf(
					rapid.SampledFrom(negations),
					rapid.Map(rapid.Int32Range(1, 8), func(n int32) pb.Filter_Operator { return pb.Filter_Operator(n) }),
				).Draw(rt, "operator"),
				Value: rapid.SampledFrom(ids[:3]).Draw(rt, "value"),
			}
		}), 1, 3).Draw(rt, "filters")
		rows, _, showErr := list(t, l.conn, &pb.ShowSessionsRequest{Fields: []string{"client_id"}, Filters: filters})
		if _, err := l.closeSessions(t.Context(), &pb.CloseSessionsRequest{Action: action, Filters: filters, Rate: 1e6}); err != nil || showErr != nil {
			rt.Fatal(err, showErr)
		}
		for _, id := range ids {
			isListed, isOnline := slices.Contains(rows, `client_id:"`+id+`"`), values[id]["listener"] != nil
			isSpared := slices.ContainsFunc(filters, func(f *pb.Filter) bool {
				has := values[id][f.GetField()]
				return slices.Contains(negations, f.GetOperator()) && (len(has) == 0 || slices.Contains(has, f.GetValue()))
			})
			applies := action == pb.CloseAction_CLOSE_ACTION_DISCONNECT_AND_DELETE || isOnline == (action == pb.CloseAction_CLOSE_ACTION_DISCONNECT)
			_, isTouched := l.touched.LoadAndDelete(id)
			isPlanned, err := l.closeSessions(t.Context(), &pb.CloseSessionsRequest{Action: action, Filters: filters, ClientIds: []string{id}, DryRun: true})
			if _, isTouchedByPlan := l.touched.Load(id); err != nil || isTouchedByPlan || isPlanned != isTouched || isTouched != (isListed && applies && !isSpared) {
				rt.Fatalf("%v: listed %v, planned %v, touched %v, touched by the dry run %v: %v", values[id], isListed, isPlanned, isTouched, isTouchedByPlan, err)
			}
		}
	})
}

func TestUnknownAndEmptyValuesSelectNothing(t *testing.T) {
	l := newSelectionLab(t)
	l.topics["a"] = []string{"first"}
	l.sessions = []*session.Info{{Info: queue.Info{ID: message.SessionID{ClientID: "a"}, State: queue.Online, Pending: 2}}}
	for filter, want := range map[*pb.Filter]codes.Code{
		{Field: "routing_key", Operator: pb.Filter_OPERATOR_NOT_EQUAL, Value: "second"}: codes.OK, // only one of two messages is listed
		{Field: "protocol", Operator: pb.Filter_OPERATOR_LESS, Value: "5"}:              codes.OK, // a new connection is taking over
		{Field: "client_id", Operator: pb.Filter_OPERATOR_NOT_EQUAL}:                    codes.InvalidArgument,
		re("client_id", ""):  codes.InvalidArgument,
		eq("user", ""):       codes.InvalidArgument,
		eq("mountpoint", ""): codes.InvalidArgument,
	} {
		req := &pb.CloseSessionsRequest{Action: pb.CloseAction_CLOSE_ACTION_DISCONNECT_AND_DELETE, Filters: []*pb.Filter{filter}}
		if changed, err := l.closeSessions(t.Context(), req); changed || status.Code(err) != want {
			t.Errorf("%v: changed %v, %v", filter, changed, err)
		}
	}
}
