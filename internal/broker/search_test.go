package broker

import (
	"errors"
	"io"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin"
	"github.com/mqadmin/mqadmin/internal/admin/search"
	"github.com/mqadmin/mqadmin/internal/cluster/meta"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/engine/session"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

// A search reads only the part of the registry that it can be about.
func TestSessionsOfAScope(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b := serveBroker(t, "allow_anonymous = on")
		var all []message.SessionID
		for _, mp := range []string{"", "m", "n"} {
			for _, id := range []string{"a", "ab", "abc", "b"} {
				id := message.SessionID{Mountpoint: mp, ClientID: id}
				all = append(all, id)
				reg, err := b.meta.Register(t.Context(), meta.RegisterRequest{ID: id}, meta.Options{})
				if err == nil {
					_, err = b.queues.Open(queue.OpenRequest{ID: id, Epoch: reg.Epoch})
				}
				if err != nil {
					t.Fatal(err)
				}
			}
		}
		for name, scope := range map[string]search.Scope{
			"all":                      {},
			"a mountpoint":             {Mountpoint: new("m")},
			"the default mountpoint":   {Mountpoint: new("")},
			"a prefix":                 {Prefix: "ab"},
			"a prefix in a mountpoint": {Prefix: "ab", Mountpoint: new("n")},
			"from there on":            {From: all[6]},
			"a prefix from there on":   {Prefix: "a", From: all[6]},
			"a prefix behind that":     {Prefix: "a", From: all[7]},
			"nobody":                   {Prefix: "c"},
		} {
			var got, want []message.SessionID
			for _, id := range all {
				if strings.HasPrefix(id.ClientID, scope.Prefix) && (scope.Mountpoint == nil || id.Mountpoint == *scope.Mountpoint) && id.Key() >= scope.From.Key() {
					want = append(want, id)
				}
			}
			looked := scope
			looked.Accept = func(id message.SessionID) bool {
				got = append(got, id)
				return false
			}
			if err := b.finder().Each(t.Context(), looked, nil); err != nil {
				t.Error(err)
			}
			if d := cmp.Diff(want, got); d != "" {
				t.Errorf("%s: %s", name, d)
			}
			if len(want) == 0 {
				continue
			}
			n := 0
			err := b.finder().Each(t.Context(), scope, func(*session.Info) bool {
				n++
				return false
			})
			if n != 1 || err != nil {
				t.Errorf("%s: %d sessions after the end, %v", name, n, err)
			}
		}
		if err := b.finder().Each(t.Context(), search.Scope{IsConnected: true}, func(s *session.Info) bool {
			t.Errorf("%s has no connection", s.ID)
			return true
		}); err != nil {
			t.Error(err)
		}
	})
}

// TestReceiversOfATopic looks up the sessions that get a topic, or all topics of a filter.
func TestReceiversOfATopic(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b := serveBroker(t, openACL(t)...)
		for id, filter := range map[string]string{"a": "lab/+", "b": "$share/g/lab/#", "c": "other"} {
			enter(t, b, id, packet.Connect{CleanStart: true}).watch(filter)
		}
		conn := b.adminServers.connectIdentity(admin.Identity{Name: "test", Role: adminRole}, "")
		for name, want := range map[string]string{
			"lab/t": "a lab/+, b $share/g/lab/#", "lab/t/1": "b $share/g/lab/#",
			"lab/+": "a lab/+, b $share/g/lab/#", "lab/#": "b $share/g/lab/#", "x": "",
		} {
			stream, err := pb.NewSessionServiceClient(conn).ShowSessions(t.Context(), &pb.ShowSessionsRequest{Fields: []string{"client_id", "topic"}, Receives: name})
			if err != nil {
				t.Fatal(err)
			}
			var got []string
			for {
				resp, err := stream.Recv()
				if errors.Is(err, io.EOF) {
					break
				}
				if err != nil {
					t.Fatal(err)
				}
				for _, row := range resp.GetRows() {
					got = append(got, row.GetClientId()+" "+row.GetTopic())
				}
			}
			if text := strings.Join(got, ", "); text != want {
				t.Errorf("%s: %q, want %q", name, text, want)
			}
		}
	})
}
