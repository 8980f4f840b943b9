package console

import (
	"cmp"
	"math"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strconv"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/display"
	"github.com/mqadmin/mqadmin/internal/admin/fanout"
)

// banPage has the bans.
type banPage struct {
	Bans []*pb.Ban
	// Search is a part of the names that are shown.
	Search string
	// First and Next are addresses of other pages; empty for none.
	First, Next string
}

// banLives are how long a ban can hold; 0 is for ever.
var banLives = map[string]time.Duration{"1h": time.Hour, "24h": 24 * time.Hour, "7d": 7 * 24 * time.Hour, "": 0}

// bans shows a page of the bans in force.
func (s *Console) bans(r *request) error {
	resp, err := pb.NewBanServiceClient(r.conn).ShowBans(r.Context(), &pb.ShowBansRequest{})
	if err != nil {
		return err
	}
	q := r.URL.Query()
	p := banPage{Search: r.queryText("q")}
	search := compileSearch(p.Search)
	found := slices.DeleteFunc(resp.GetBans(), func(b *pb.Ban) bool {
		return !search.MatchString(cmp.Or(b.GetClientId(), b.GetUser(), b.GetAddress()))
	})
	from, _ := strconv.Atoi(q.Get("from")) // 0 unless it is a number
	from = min(max(from, 0), len(found))
	to := min(from+pageRows, len(found))
	link := func(from int) string {
		return Path + "bans?" + url.Values{"q": {p.Search}, "from": {strconv.Itoa(from)}}.Encode()
	}
	if from > 0 {
		p.First = link(0)
	}
	if to < len(found) {
		p.Next = link(to)
	}
	p.Bans = found[from:to]
	s.render(r, http.StatusOK, "bans", "Bans", p)
	return nil
}

// askBeforeBan asks if a ban has warnings, or would disconnect clients that its name does not list.
func askBeforeBan(r *request, a action) (*question, error) {
	if r.isConfirmed {
		return nil, nil
	}
	preview, err := a.preview(r)
	if err != nil {
		return nil, err
	}
	q := r.newQuestion(preview)
	added, _ := preview.(*pb.AddBanResponse)
	if ban := added.GetBan(); ban.GetUser() != "" || ban.GetAddress() != "" {
		connected, failures, err := r.countConnections(ban)
		if err != nil {
			return nil, err
		}
		if connected > 0 {
			q.Warnings = append(q.Warnings, "the ban disconnects "+display.CountOf(connected, "client")+" now, and any that connect before you confirm")
		}
		for _, f := range failures {
			q.Warnings = append(q.Warnings, "the clients of "+f.GetNode()+" could not be counted: "+describeFailure(f))
		}
	}
	if len(q.Warnings) == 0 {
		return nil, nil
	}
	return q, nil
}

// countConnections returns the number of connections that a ban would close, and the nodes that it lacks.
func (r *request) countConnections(b *pb.Ban) (n int64, failures []*pb.NodeFailure, err error) {
	req := &pb.ShowSessionsRequest{
		Fields: []string{"client_id", "mountpoint", "user", "peer_host"}, Filters: []*pb.Filter{requireEqual("is_online", "true")}, Limit: math.MaxUint32,
	}
	stream, err := pb.NewSessionServiceClient(r.conn).ShowSessions(r.Context(), req)
	err = fanout.ReceiveAll(stream, err, func(resp *pb.ShowSessionsResponse) {
		failures = append(failures, resp.GetSummary().GetFailures()...)
		for _, row := range resp.GetRows() {
			if appliesTo(b, &pb.Event{Mountpoint: row.GetMountpoint(), User: row.GetUser(), Address: net.JoinHostPort(row.GetPeerHost(), "0")}) {
				n++
			}
		}
	})
	return n, failures, err
}

// addBan keeps a client, a user or an address out.
func addBan(r *request) (any, error) {
	req := &pb.AddBanRequest{Reason: r.formText("reason"), Mountpoint: r.formText("mountpoint")}
	switch what := r.formText("what"); r.formText("by") {
	case "user":
		req.User = what
	case "address":
		req.Address = what
	default:
		req.ClientId = what
	}
	if life := banLives[r.formText("life")]; life > 0 {
		req.ExpiresAt = timestamppb.New(time.Now().Add(life))
	}
	return pb.NewBanServiceClient(r.conn).AddBan(r.Context(), req)
}

func deleteBan(r *request) (any, error) {
	return pb.NewBanServiceClient(r.conn).DeleteBan(r.Context(), &pb.DeleteBanRequest{
		ClientId: r.formText("client"), User: r.formText("user"), Address: r.formText("address"), Mountpoint: r.formText("mountpoint"),
	})
}

// appliesTo reports whether a ban would have kept out the client of an event.
func appliesTo(b *pb.Ban, e *pb.Event) bool {
	if b.GetAddress() == "" {
		hasName := cmp.Or(b.GetClientId(), e.GetClientId()) == e.GetClientId() && cmp.Or(b.GetUser(), e.GetUser()) == e.GetUser()
		return hasName && b.GetMountpoint() == e.GetMountpoint()
	}
	peer, _ := netip.ParseAddrPort(e.GetAddress()) // no ban contains an invalid one
	addresses, _ := netip.ParsePrefix(b.GetAddress())
	return addresses.Contains(peer.Addr()) || b.GetAddress() == peer.Addr().String()
}
