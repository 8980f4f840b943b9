package query

import (
	"slices"
	"testing"
	"time"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/engine/session"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

func TestEveryFieldOfARowCanBeFilled(t *testing.T) {
	src := source{
		session: &session.Info{Info: queue.Info{StartedAt: time.Unix(1, 0), History: queue.History{OfflineSince: time.Unix(1, 0), OfflineReason: "x"}}},
		conn: &session.Connection{
			Traffic: session.Traffic{LastPacket: time.Unix(1, 0)}, StartedAt: time.Unix(1, 0), HandoverWait: &session.HandoverWait{Node: "n2"},
		},
		sub:     &message.Subscription{},
		msg:     &msgstore.Stored{Message: &message.Message{}},
		missing: []string{"n2"},
	}
	src.session.LastUser = "ann"
	fds := (*pb.SessionRow)(nil).ProtoReflect().Descriptor().Fields()
	for i := range fds.Len() {
		fd := fds.Get(i)
		f, ok := rowFields[string(fd.Name())]
		if !ok {
			t.Errorf("%s is not filled", fd.Name())
			continue
		}
		row := &pb.SessionRow{}
		f.fill(row, &src)
		if !row.ProtoReflect().Has(fd) {
			t.Errorf("%s is empty: src has no value for it, or another field was filled", fd.Name())
		}
		offline, row := src, &pb.SessionRow{}
		offline.conn = nil
		f.fill(row, &offline)
		if row.ProtoReflect().Has(fd) == isOfConnection(string(fd.Name())) {
			t.Errorf("%s belongs to a connection, or does not: without one the row is %v", fd.Name(), row)
		}
	}
	if len(rowFields) != fds.Len() {
		t.Errorf("%d fields are filled, %d exist", len(rowFields), fds.Len())
	}
}

func TestEveryFieldOfAQueuedMessageCanBeFilled(t *testing.T) {
	w := &queue.WaitingMessage{Message: &message.Message{Expires: 1, Publisher: "p"}, QueuedAt: 1}
	fds := (*pb.QueueRow)(nil).ProtoReflect().Descriptor().Fields()
	for i := range fds.Len() {
		row := &pb.QueueRow{}
		if fill := queueFields[string(fds.Get(i).Name())]; fill != nil {
			fill(row, message.SessionID{}, w)
		}
		if !row.ProtoReflect().Has(fds.Get(i)) {
			t.Errorf("%s is not filled", fds.Get(i).Name())
		}
	}
	if len(queueFields) != fds.Len() {
		t.Errorf("%d fields are filled, %d exist", len(queueFields), fds.Len())
	}
}

func TestEveryFieldOfARetainedMessageCanBeFilled(t *testing.T) {
	m := retainedMessage{Message: &message.Message{Expires: 1, Publisher: "p"}}
	fds := (*pb.RetainedRow)(nil).ProtoReflect().Descriptor().Fields()
	for i := range fds.Len() {
		row := &pb.RetainedRow{}
		if fill := retainFields[string(fds.Get(i).Name())]; fill != nil {
			fill(row, m)
		}
		if !row.ProtoReflect().Has(fds.Get(i)) {
			t.Errorf("%s is not filled", fds.Get(i).Name())
		}
	}
	if len(retainFields) != fds.Len() {
		t.Errorf("%d fields are filled, %d exist", len(retainFields), fds.Len())
	}
}

// Rows with large payloads travel one by one, so that neither side has a whole page in memory.
func TestBatchesOfLargePayloads(t *testing.T) {
	var sent []int
	b := batches[*pb.RetainedRow]{send: func(rows []*pb.RetainedRow) error {
		sent = append(sent, len(rows))
		return nil
	}}
	for _, size := range []int{10, 2 * batchBytes, 3 * batchBytes, 10, batchBytes / 2, batchBytes / 2, 10} {
		if err := b.add(&pb.RetainedRow{Payload: make([]byte, size)}); err != nil {
			t.Fatal(err)
		}
	}
	if want := []int{2, 1, 3}; !slices.Equal(sent, want) || len(b.rows) != 1 {
		t.Errorf("sent %v rows and %d with the summary, want %v and 1", sent, len(b.rows), want)
	}
}

// TestSearchOfConnections: sessions without a connection are not read for a search that they
// cannot satisfy.
func TestSearchOfConnections(t *testing.T) {
	filter := func(op pb.Filter_Operator) func(field, value string) *pb.Filter {
		return func(field, value string) *pb.Filter { return &pb.Filter{Field: field, Operator: op, Value: value} }
	}
	eq, re := filter(pb.Filter_OPERATOR_EQUAL), filter(pb.Filter_OPERATOR_MATCH)
	for want, filters := range map[bool][]*pb.Filter{
		true: {re("peer_host", "^10"), eq("peer_port", "7")},
		false: {
			eq("user", "ann"), eq("listener", ""), re("user", ".*"),
			{Field: "user", Operator: pb.Filter_OPERATOR_NOT_EQUAL, Value: "ann"},
			eq("is_online", "true"), re("client_id", "a"),
		},
	} {
		for _, f := range filters {
			q, err := newSessionQuery(t.Context(), Limits{MaxRegexpSize: 100}, &pb.ShowSessionsRequest{Filters: []*pb.Filter{f}})
			if err != nil || q.scope.IsConnected != want {
				t.Errorf("%v: %v, %v", f, q.scope.IsConnected, err)
			}
		}
	}
}

func TestConnectionsOfASession(t *testing.T) {
	for name, tc := range map[string]struct {
		session session.Info
		want    int
	}{
		"offline":         {session.Info{Connections: make([]session.Connection, 1)}, 0},
		"is taken over":   {session.Info{Info: queue.Info{State: queue.Online}}, 1},
		"two connections": {session.Info{Info: queue.Info{State: queue.Online}, Connections: make([]session.Connection, 2)}, 2},
	} {
		if got := len(connections(&tc.session)); got != tc.want {
			t.Errorf("%s: %d, want %d", name, got, tc.want)
		}
	}
}

func TestBridgeHasNoUser(t *testing.T) {
	info := &session.Info{Info: queue.Info{ID: message.SessionID{ClientID: message.BridgePrefix + "hq"}}}
	info.LastUser = message.BridgePrefix
	for _, conn := range []*session.Connection{nil, {User: message.BridgePrefix}} {
		row := &pb.SessionRow{}
		if fillUser(row, &source{session: info, conn: conn}); row.GetUser() != "" {
			t.Errorf("the user is %q", row.GetUser())
		}
	}
}
