package admin

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/query"
	"github.com/mqadmin/mqadmin/internal/admin/search"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/engine/session"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// list runs ShowSessions and returns the rows as text.
func list(t *testing.T, conn grpc.ClientConnInterface, req *pb.ShowSessionsRequest) ([]string, *pb.ShowSessionsSummary, error) {
	t.Helper()
	stream, err := pb.NewSessionServiceClient(conn).ShowSessions(t.Context(), req)
	if err != nil {
		return nil, nil, err
	}
	var rows []string
	for {
		resp, err := stream.Recv()
		if err != nil {
			return rows, nil, err
		}
		for _, r := range resp.GetRows() {
			rows = append(rows, strings.Join(strings.Fields(r.String()), " "))
		}
		if resp.GetSummary() != nil {
			return rows, resp.GetSummary(), nil
		}
	}
}

func online(client, user string, port uint16) *session.Info {
	return &session.Info{
		Info:        queue.Info{ID: message.SessionID{ClientID: client}, State: queue.Online},
		Connections: []session.Connection{{User: user, Peer: netip.AddrPortFrom(netip.MustParseAddr("10.0.0.9"), port), Protocol: 5}},
	}
}

func eq(field, value string) *pb.Filter {
	return &pb.Filter{Field: field, Operator: pb.Filter_OPERATOR_EQUAL, Value: value}
}

func re(field, value string) *pb.Filter {
	return &pb.Filter{Field: field, Operator: pb.Filter_OPERATOR_MATCH, Value: value}
}

func threeSessions() *fake {
	return &fake{
		sessions: []*session.Info{
			online("a1", "ann", 1),
			online("a2", "bob", 2),
			{Info: queue.Info{ID: message.SessionID{ClientID: "b1"}, State: queue.Offline, Durable: true, Pending: 2}},
		},
		subs: func(_ context.Context, id message.SessionID) ([]message.Subscription, error) {
			if id.ClientID == "a1" {
				return []message.Subscription{{Filter: "x/#", QoS: 2}, {Filter: "y", QoS: 1}}, nil
			}
			return nil, nil
		},
		msgs: func(_ context.Context, id message.SessionID) ([]msgstore.Stored, error) {
			if id.ClientID != "b1" {
				return nil, nil
			}
			return []msgstore.Stored{{Message: &message.Message{Topic: "t", Payload: []byte("p1")}, Entry: msgstore.Entry{QoS: 1}}}, nil
		},
	}
}

func TestFiltersAndFields(t *testing.T) {
	conn := start(t, threeSessions(), nil, as(adminID))
	for name, tc := range map[string]struct {
		fields  []string
		filters []*pb.Filter
		want    []string
	}{
		"one column":            {[]string{"client_id"}, nil, []string{`client_id:"a1"`, `client_id:"a2"`, `client_id:"b1"`}},
		"text equals":           {[]string{"client_id"}, []*pb.Filter{eq("user", "bob")}, []string{`client_id:"a2"`}},
		"boolean equals":        {[]string{"client_id"}, []*pb.Filter{eq("is_online", "false")}, []string{`client_id:"b1"`}},
		"integer equals":        {[]string{"client_id"}, []*pb.Filter{eq("peer_port", "1")}, []string{`client_id:"a1"`}},
		"regular expression":    {[]string{"client_id"}, []*pb.Filter{re("client_id", "^a"), re("user", "n")}, []string{`client_id:"a1"`}},
		"a row per sub":         {[]string{"topic"}, []*pb.Filter{eq("client_id", "a1")}, []string{`topic:"x/#"`, `topic:"y"`}},
		"a column hides no row": {[]string{"client_id", "topic"}, []*pb.Filter{eq("client_id", "a2")}, []string{`client_id:"a2"`}},
		"filter on a sub":       {[]string{"client_id"}, []*pb.Filter{eq("qos", "1")}, []string{`client_id:"a1"`}},
		"messages":              {[]string{"payload", "routing_key"}, []*pb.Filter{eq("payload", "p1")}, []string{`routing_key:"t" payload:"p1"`}},
		"two rows of one match": {[]string{"client_id"}, []*pb.Filter{re("topic", ".")}, []string{`client_id:"a1"`, `client_id:"a1"`}},
	} {
		got, sum, err := list(t, conn, &pb.ShowSessionsRequest{Fields: tc.fields, Filters: tc.filters})
		if err != nil {
			t.Errorf("%s: %v", name, err)
			continue
		}
		if d := cmp.Diff(tc.want, got); d != "" {
			t.Errorf("%s: %s", name, d)
		}
		if sum.GetTotal() != uint64(len(tc.want)) {
			t.Errorf("%s: total %d", name, sum.GetTotal())
		}
	}
}

// The missing nodes of a session are read only on request.
func TestMissingNodes(t *testing.T) {
	f := threeSessions()
	looked := 0
	f.missing = func(id message.SessionID) []string {
		looked++
		return map[string][]string{"a1": {"n3", "n2"}, "b1": {"n2"}}[id.ClientID]
	}
	conn := start(t, f, nil, as(adminID))
	client, both := []string{"client_id"}, []string{"client_id", "missing_nodes"}
	for name, tc := range map[string]struct {
		fields  []string
		filters []*pb.Filter
		want    []string
		looked  int
	}{
		"not asked for": {client, nil, []string{`client_id:"a1"`, `client_id:"a2"`, `client_id:"b1"`}, 0},
		"column":        {both, nil, []string{`client_id:"a1" missing_nodes:"n3,n2"`, `client_id:"a2"`, `client_id:"b1" missing_nodes:"n2"`}, 3},
		"one node":      {client, []*pb.Filter{eq("missing_nodes", "n2")}, []string{`client_id:"b1"`}, 3},
		"any node":      {client, []*pb.Filter{re("missing_nodes", ".")}, []string{`client_id:"a1"`, `client_id:"b1"`}, 3},
		"of one client": {both, []*pb.Filter{eq("client_id", "b1")}, []string{`client_id:"b1" missing_nodes:"n2"`}, 1},
	} {
		looked = 0
		got, _, err := list(t, conn, &pb.ShowSessionsRequest{Fields: tc.fields, Filters: tc.filters})
		if err != nil {
			t.Errorf("%s: %v", name, err)
		}
		if d := cmp.Diff(tc.want, got); d != "" || looked != tc.looked {
			t.Errorf("%s: looked up %d times, not %d; %s", name, looked, tc.looked, d)
		}
	}
}

func TestBadQueriesAreRefused(t *testing.T) {
	conn := start(t, threeSessions(), nil, as(adminID))
	for reason, reqs := range map[string][]*pb.ShowSessionsRequest{
		"UNKNOWN_FIELD": {{Fields: []string{"nope"}}, {Filters: []*pb.Filter{eq("nope", "1")}}},
		"INVALID_ARGUMENT": {
			{Filters: []*pb.Filter{eq("is_online", "maybe")}},
			{Filters: []*pb.Filter{eq("peer_port", "many")}},
			{Filters: []*pb.Filter{re("user", "(")}},
			{Filters: []*pb.Filter{{Field: "user"}}},
			{RowTimeout: durationpb.New(-1)},
		},
	} {
		for _, req := range reqs {
			if _, _, err := list(t, conn, req); reasonOf(err) != reason {
				t.Errorf("%v: %v", req, err)
			}
		}
	}
}

func TestLimitKeepsCounting(t *testing.T) {
	conn := start(t, threeSessions(), nil, as(adminID))
	rows, sum, err := list(t, conn, &pb.ShowSessionsRequest{Limit: 2})
	if err != nil || len(rows) != 2 || sum.GetShown() != 2 || sum.GetTotal() != 3 {
		t.Errorf("%v, %v, %v", rows, sum, err)
	}
}

// A single page reads only the sessions that it shows, and one more to know whether others follow.
func TestAPageAloneEndsTheSearch(t *testing.T) {
	conn := start(t, threeSessions(), nil, as(adminID))
	rows, sum, err := list(t, conn, &pb.ShowSessionsRequest{Limit: 1, PageOnly: true})
	if err != nil || len(rows) != 1 || sum.GetTotal() != 2 || sum.GetNextPageToken() == "" {
		t.Errorf("%v, %v, %v", rows, sum, err)
	}
}

func TestScopeIsHandedDown(t *testing.T) {
	f := threeSessions()
	var got, prefix string
	f.scope = func(s search.Scope) {
		if s.ClientID != nil {
			got = *s.ClientID
		}
		prefix = s.Prefix
	}
	conn := start(t, f, nil, as(adminID))
	if _, _, err := list(t, conn, &pb.ShowSessionsRequest{Filters: []*pb.Filter{eq("client_id", "a1")}}); err != nil || got != "a1" {
		t.Errorf("scope %q, %v", got, err)
	}
	for expr, want := range map[string]string{"^a": "a", "^a1$": "a1", "a": "", "^a.*": ""} {
		if _, _, err := list(t, conn, &pb.ShowSessionsRequest{Filters: []*pb.Filter{re("user", "^x"), re("client_id", expr)}}); err != nil || prefix != want {
			t.Errorf("%s: prefix %q, %v", expr, prefix, err)
		}
	}
}

func TestSlowRowsAreSkipped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := threeSessions()
		f.subs = func(ctx context.Context, id message.SessionID) ([]message.Subscription, error) {
			if id.ClientID == "a2" {
				<-ctx.Done()
				return nil, ctx.Err()
			}
			return nil, nil
		}
		conn := start(t, f, nil, as(adminID))
		rows, sum, err := list(t, conn, &pb.ShowSessionsRequest{Fields: []string{"client_id", "topic"}})
		if err != nil || len(rows) != 2 || sum.GetSkipped() != 1 {
			t.Errorf("%v, %v, %v", rows, sum, err)
		}
	})
}

// fakePeers are members that answer through conns.
type fakePeers map[string]grpc.ClientConnInterface

func (p fakePeers) DataNames() []string { return p.Names() }

func (p fakePeers) Names() []string {
	var names []string
	for n := range p {
		names = append(names, n)
	}
	slices.Sort(names)
	return names
}

func (p fakePeers) Conn(_ context.Context, name string) (grpc.ClientConnInterface, error) {
	if c := p[name]; c != nil {
		return c, nil
	}
	return nil, errors.New("link is down")
}

func TestMembersAreMergedInOrder(t *testing.T) {
	n2 := start(t, &fake{name: "n2", sessions: []*session.Info{online("a0", "", 1), online("a1", "", 2), online("z", "", 3)}}, nil, as(adminID))
	conn := start(t, threeSessions(), func(c *Config) { c.Peers = fakePeers{"n2": n2, "n3": nil} }, as(adminID))
	rows, sum, err := list(t, conn, &pb.ShowSessionsRequest{Fields: []string{"client_id", "peer_port"}, Limit: 5})
	if err != nil {
		t.Fatal(err)
	}
	want := []string{
		`client_id:"a0" peer_port:1`, `client_id:"a1" peer_port:1`, `client_id:"a1" peer_port:2`,
		`client_id:"a2" peer_port:2`, `client_id:"b1"`,
	}
	if d := cmp.Diff(want, rows); d != "" {
		t.Error(d)
	}
	if sum.GetShown() != 5 || sum.GetTotal() != 6 || len(sum.GetFailures()) != 1 || sum.GetFailures()[0].GetNode() != "n3" {
		t.Errorf("summary %v", sum)
	}
	rows, _, err = list(t, conn, &pb.ShowSessionsRequest{LocalOnly: true})
	if err != nil || len(rows) != 3 {
		t.Errorf("local only: %v, %v", rows, err)
	}
}

// olderMember refuses fields as a member whose version does not know them.
type olderMember struct {
	grpc.ClientConnInterface
	unknown []string
}

func (m olderMember) NewStream(ctx context.Context, d *grpc.StreamDesc, method string, o ...grpc.CallOption) (grpc.ClientStream, error) {
	s, err := m.ClientConnInterface.NewStream(ctx, d, method, o...)
	return olderStream{s, m.unknown}, err
}

type olderStream struct {
	grpc.ClientStream
	unknown []string
}

func (s olderStream) SendMsg(m any) error {
	req := proto.CloneOf(m.(*pb.ShowSessionsRequest))
	for i, name := range req.Fields {
		if slices.Contains(s.unknown, name) {
			req.Fields[i] = "unknown_" + name
		}
	}
	return s.ClientStream.SendMsg(req)
}

func (s olderStream) RecvMsg(m any) error {
	err := s.ClientStream.RecvMsg(m)
	if e := apierror.FromStatus(status.Convert(err)); e != nil && err != nil {
		name := strings.TrimPrefix(e.Metadata["field"], "unknown_")
		return apierror.New(e.Reason, e.Message, "field", name).ToStatus(codes.InvalidArgument, e.Message)
	}
	return err
}

// Rows of a member with an older version lack the fields that it does not know.
func TestOlderMemberLacksFields(t *testing.T) {
	n2 := start(t, &fake{name: "n2", sessions: []*session.Info{online("b", "", 1)}}, nil, as(adminID))
	older := olderMember{n2, []string{"dropped_messages", "waiting_acks"}}
	conn := start(t, &fake{sessions: []*session.Info{online("a", "", 1)}}, func(c *Config) { c.Peers = fakePeers{"n2": older} }, as(adminID))
	rows, sum, err := list(t, conn, &pb.ShowSessionsRequest{Fields: []string{"client_id", "dropped_messages", "waiting_acks"}})
	want := []string{`client_id:"a" waiting_acks:0 dropped_messages:0`, `client_id:"b"`}
	if d := cmp.Diff(want, rows); d != "" || err != nil || len(sum.GetFailures()) > 0 {
		t.Errorf("%s, %v, %v", d, sum, err)
	}
}

func TestSilentMemberDoesNotHoldUpTheList(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sessions := []*session.Info{online("c", "", 1)}
		stuck := &fake{name: "n2", sessions: sessions, subs: func(ctx context.Context, _ message.SessionID) ([]message.Subscription, error) {
			<-ctx.Done()
			return nil, ctx.Err()
		}}
		n2 := start(t, stuck, nil, as(adminID))
		conn := start(t, &fake{sessions: []*session.Info{online("a", "", 1)}}, func(c *Config) { c.Peers = fakePeers{"n2": n2} }, as(adminID))
		rows, sum, err := list(t, conn, &pb.ShowSessionsRequest{
			Fields: []string{"client_id", "topic"}, RowTimeout: durationpb.New(time.Hour),
		})
		if err != nil || len(rows) != 1 || len(sum.GetFailures()) != 1 {
			t.Fatalf("%v, %v, %v", rows, sum, err)
		}
		if got := sum.GetFailures()[0].GetMessage(); got != "no answer within 5s" {
			t.Errorf("failure %q", got)
		}
	})
}

// A session that moves from one connection to the next has a row for its next one.
// BenchmarkShowSessions lists with a regular expression over many sessions.
func BenchmarkShowSessions(b *testing.B) {
	f := &fake{}
	for i := range 100_000 {
		f.sessions = append(f.sessions, online(fmt.Sprintf("client-%06d", i), "u", 1))
	}
	e := &query.Engine{Sessions: f}
	req := &pb.ShowSessionsRequest{Filters: []*pb.Filter{re("client_id", "9$")}, Limit: 1000}
	for b.Loop() {
		if err := e.ShowSessions(b.Context(), query.Limits{MaxRegexpSize: 100}, req, func(*pb.ShowSessionsResponse) error { return nil }); err != nil {
			b.Fatal(err)
		}
	}
}
