package admin

import (
	"context"
	"errors"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cluster/ban"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/observe/event"
	"github.com/mqadmin/mqadmin/internal/observe/loss"
)

func lossOf(client string, r loss.Reason, n int) loss.Loss {
	return loss.Loss{Reason: r, Client: message.SessionID{ClientID: client}, Topic: "t/" + client, Messages: n}
}

// The losses of a client on all members are one row, and those of all others are summed.
func TestLossesOfAllMembers(t *testing.T) {
	here, there := loss.New(1), loss.New(1)
	here.Add(lossOf("a", loss.QueueFull, 3))
	here.Add(lossOf("b", loss.Expired, 4))
	there.Add(lossOf("a", loss.Expired, 2))
	there.Add(lossOf("c", loss.QueueFull, 1))
	there.AddDisk("n4", 7)
	n2 := start(t, &fake{}, func(c *Config) { c.Losses = there }, as(memberID))
	n3 := startOlder(t)
	conn := start(t, &fake{}, func(c *Config) { c.Losses, c.Peers = here, fakePeers{"n2": n2, "n3": n3} }, as(adminID))
	show := func(req *pb.ShowLossesRequest) (rows []string, resp *pb.ShowLossesResponse) {
		t.Helper()
		resp, err := pb.NewLossServiceClient(conn).ShowLosses(t.Context(), req)
		if err != nil {
			t.Fatal(err)
		}
		for _, l := range append(resp.GetLosses(), resp.GetOthers()) {
			if l != nil {
				row := []string{l.GetReason() + l.GetClientId() + l.GetTopic() + l.GetNode()}
				for _, r := range l.GetReasons() {
					row = append(row, r.GetReason()+"="+string(rune('0'+r.GetMessages())))
				}
				rows = append(rows, strings.Join(append(row, string(rune('0'+l.GetMessages()))), " "))
			}
		}
		return rows, resp
	}
	rows, resp := show(&pb.ShowLossesRequest{By: pb.LossKey_LOSS_KEY_CLIENT, Limit: 2})
	if d := cmp.Diff([]string{"a queue_full=3 expired=2 5", "b expired=4 4", " queue_full=1 1"}, rows); d != "" || resp.GetTotal() != 10 {
		t.Errorf("of %d: %s", resp.GetTotal(), d)
	}
	if d := cmp.Diff([]string{"n3"}, resp.GetMissingNodes()) + cmp.Diff([]string{"n3"}, resp.GetOutdatedNodes()); d != "" {
		t.Error(d)
	}
	if disks := resp.GetLostDisks(); len(disks) != 1 || disks[0].GetNode() != "n4" || disks[0].GetSessions() != 7 {
		t.Errorf("lost disks: %v", disks)
	}
	for _, c := range []struct {
		req  *pb.ShowLossesRequest
		want []string
	}{
		{&pb.ShowLossesRequest{}, []string{"expired 6", "queue_full 4"}},
		{&pb.ShowLossesRequest{LocalOnly: true}, []string{"expired 4", "queue_full 3"}},
		{&pb.ShowLossesRequest{ClientId: "a"}, []string{"queue_full 3", "expired 2"}},
		{&pb.ShowLossesRequest{ClientId: "nobody"}, nil},
		{&pb.ShowLossesRequest{By: pb.LossKey_LOSS_KEY_NODE}, []string{"n1 expired=6 queue_full=4 :"}},
	} {
		if rows, _ := show(c.req); !cmp.Equal(c.want, rows) {
			t.Errorf("%v: %s", c.req, cmp.Diff(c.want, rows))
		}
	}
	_, err := pb.NewLossServiceClient(conn).ShowLosses(t.Context(), &pb.ShowLossesRequest{By: 9})
	if status.Code(err) != codes.InvalidArgument {
		t.Error(err)
	}
}

// Events of all members come in the order of their time, and go on; a member that does not
// answer is named.
func TestEventsOfAllMembers(t *testing.T) {
	here, there := event.New(10), event.New(10)
	for i, l := range []*event.Log{here, there, here} {
		l.Add(event.Event{Type: event.ClientConnected, Client: message.SessionID{ClientID: "c"}, Reason: string(rune('a' + i))})
		for added := time.Now(); !time.Now().After(added); { // the order needs different times
		}
	}
	n2 := start(t, &fake{}, func(c *Config) { c.Events = there }, as(memberID))
	n3 := startOlder(t)
	conn := start(t, &fake{}, func(c *Config) { c.Events, c.Peers = here, fakePeers{"n2": n2, "n3": n3} }, as(adminID))
	read := func(req *pb.WatchEventsRequest, n int, then func(i int)) (got []string) {
		t.Helper()
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		stream, err := pb.NewEventServiceClient(conn).WatchEvents(ctx, req)
		for i := 0; err == nil && i < n; i++ {
			var r *pb.WatchEventsResponse
			if r, err = stream.Recv(); err == nil {
				text := r.GetMissingNode() + r.GetEvent().GetReason()
				if r.GetLive() {
					text = "live"
				}
				got = append(got, text)
				then(i)
			}
		}
		if err != nil && !errors.Is(err, io.EOF) {
			t.Error(err)
		}
		return got
	}
	nothing := func(int) {}
	if d := cmp.Diff([]string{"n3", "a", "b", "c"}, read(&pb.WatchEventsRequest{}, 9, nothing)); d != "" {
		t.Error(d)
	}
	if d := cmp.Diff([]string{"n3", "c"}, read(&pb.WatchEventsRequest{Limit: new(uint32(1))}, 9, nothing)); d != "" {
		t.Error(d)
	}
	if got := read(&pb.WatchEventsRequest{ClientId: "other"}, 9, nothing); len(got) != 1 {
		t.Errorf("of another client: %q", got)
	}
	live := read(&pb.WatchEventsRequest{Follow: true, Limit: new(uint32(0))}, 4, func(i int) {
		switch i {
		case 1: // live
			there.Add(event.Event{Type: event.MemberLost, Reason: "d"})
		case 2:
			here.Add(event.Event{Type: event.MemberReached, Reason: "e"})
		}
	})
	if d := cmp.Diff([]string{"n3", "live", "d", "e"}, live); d != "" {
		t.Error(d)
	}
}

type fakeBans struct{ by map[ban.Target]ban.Ban }

func (f fakeBans) Add(_ context.Context, b ban.Ban) (bool, error) {
	_, had := f.by[b.Target]
	f.by[b.Target] = b
	return had, nil
}

func (f fakeBans) CheckLimit(ban.Target) error { return nil }

func (f fakeBans) Delete(_ context.Context, t ban.Target) (bool, error) {
	_, had := f.by[t]
	delete(f.by, t)
	return had, nil
}

func (f fakeBans) List() (out []ban.Ban) {
	for _, b := range f.by {
		out = append(out, b)
	}
	return out
}

func TestBans(t *testing.T) {
	bans := fakeBans{map[ban.Target]ban.Ban{}}
	c := pb.NewBanServiceClient(start(t, &fake{}, func(c *Config) { c.Bans = bans }, as(adminID)))
	for _, bad := range []*pb.AddBanRequest{
		{},
		{ClientId: "a", User: "b"},
		{Address: "nowhere"},
		{Address: "192.0.2.7", Mountpoint: "m"},
		{User: "a", Reason: strings.Repeat("x", 1025)},
		{User: "a", ExpiresAt: timestamp(time.Now().Add(-time.Second))},
	} {
		if _, err := c.AddBan(t.Context(), bad); status.Code(err) != codes.InvalidArgument {
			t.Errorf("%v: %v", bad, err)
		}
	}
	added, err := c.AddBan(t.Context(), &pb.AddBanRequest{Address: "192.0.2.7/24", Reason: "why"})
	if err != nil || added.GetReplaced() || added.GetBan().GetAddress() != "192.0.2.0/24" ||
		added.GetBan().GetCreatedBy() != "tester" || added.GetBan().GetExpiresAt() != nil {
		t.Errorf("%v, %v", added, err)
	}
	if again, err := c.AddBan(t.Context(), &pb.AddBanRequest{Address: "192.0.2.9/24"}); err != nil || !again.GetReplaced() {
		t.Errorf("%v, %v", again, err)
	}
	if list, err := c.ShowBans(t.Context(), &pb.ShowBansRequest{}); err != nil || len(list.GetBans()) != 1 {
		t.Errorf("%v, %v", list, err)
	}
	if _, err := c.DeleteBan(t.Context(), &pb.DeleteBanRequest{Address: "192.0.2.0/24"}); err != nil {
		t.Error(err)
	}
	if _, err := c.DeleteBan(t.Context(), &pb.DeleteBanRequest{Address: "192.0.2.0/24"}); status.Code(err) != codes.NotFound {
		t.Error(err)
	}
}
