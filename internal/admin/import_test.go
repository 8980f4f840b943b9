package admin

import (
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

func TestImportSession(t *testing.T) {
	importing := func(node string) (*fake, *[]string) {
		f, _ := ending(node, 0)
		var ids []string
		f.imported = func(id message.SessionID, subs []message.Subscription, try bool) (message.Import, error) {
			ids = append(ids, id.ClientID)
			if want := []message.Subscription{{Filter: "a/#", QoS: 2, NoLocal: true}}; try || !cmp.Equal(want, subs) {
				t.Errorf("%v %v", subs, try)
			}
			return message.ImportCreated, nil
		}
		return f, &ids
	}
	f1, ids1 := importing("n1")
	f2, ids2 := importing("n2")
	peers := fakePeers{"n2": start(t, f2, nil, as(adminID)), "n3": nil}
	c := pb.NewSessionServiceClient(start(t, f1, func(c *Config) { c.Peers = peers }, as(adminID)))
	subs := []*pb.ImportedSubscription{{Topic: "a/#", Qos: 2, NoLocal: true}}
	for _, id := range []string{"n1-a", "n2-a", "nobody-a"} { // missing ones are created here
		resp, err := c.ImportSession(t.Context(), &pb.ImportSessionRequest{ClientId: id, Subscriptions: subs})
		if err != nil || resp.GetOutcome() != pb.ImportOutcome_IMPORT_OUTCOME_CREATED {
			t.Errorf("%s: %v, %v", id, resp, err)
		}
	}
	if diff := cmp.Diff([][]string{{"n1-a", "nobody-a"}, {"n2-a"}}, [][]string{*ids1, *ids2}); diff != "" {
		t.Error(diff)
	}
	for want, req := range map[string]*pb.ImportSessionRequest{
		"MISSING_ARGUMENT": {Subscriptions: subs},
		"NODE_DOWN":        {ClientId: "n3-a", Subscriptions: subs},
		"INVALID_ARGUMENT": {ClientId: "n1-a", Subscriptions: append(subs, subs...)},
	} {
		if _, err := c.ImportSession(t.Context(), req); reasonOf(err) != want {
			t.Errorf("%v: %v, want %s", req, err, want)
		}
	}
}

func TestImportRetained(t *testing.T) {
	f := &fake{}
	c := pb.NewRetainServiceClient(start(t, f, nil, as(adminID)))
	if _, err := c.ImportRetained(t.Context(), &pb.ImportRetainedRequest{
		Topic: "t", Mountpoint: "mp", Payload: []byte("x"), Qos: 2, Expiry: 60,
		Properties: &pb.MessageProperties{
			ContentType: new(""), PayloadFormat: new(uint32(1)), CorrelationData: []byte{},
			UserProperties: []*pb.UserProperty{{Name: "a", Value: "b"}},
		},
	}); err != nil {
		t.Fatal(err)
	}
	m := f.retained[0]
	want := &message.Message{Mountpoint: "mp", Topic: "t", Payload: []byte("x"), QoS: 2, Expires: m.Expires, Properties: &message.Properties{
		EmptyContentType: true, HasFormat: true, PayloadFormat: 1, HasCorrelation: true,
		CorrelationData: []byte{}, User: []message.UserProperty{{Name: "a", Value: "b"}},
	}}
	if diff := cmp.Diff(want, m, cmpopts.IgnoreUnexported(message.Message{})); diff != "" || m.Expires == 0 {
		t.Error(diff)
	}
	for _, req := range []*pb.ImportRetainedRequest{{Payload: []byte("x")}, {Topic: "t"}, {Topic: "t", Payload: []byte("x"), Qos: 3}} {
		if _, err := c.ImportRetained(t.Context(), req); err == nil {
			t.Errorf("%v was accepted", req)
		}
	}
}
