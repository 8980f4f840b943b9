package admin

import (
	"context"
	"fmt"
	"net/netip"
	"strings"
	"time"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/impact"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
	"github.com/mqadmin/mqadmin/internal/cluster/ban"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
)

// Bans are those of the cluster; *cluster.Bans changes them.
type Bans interface {
	// Add enters a ban and disconnects its clients; replaced says that there was one of the
	// same clients.
	Add(ctx context.Context, b ban.Ban) (replaced bool, err error)
	// CheckLimit fails if there is no room for a ban of these clients.
	CheckLimit(t ban.Target) error
	// Delete ends a ban; existed says whether there was one.
	Delete(ctx context.Context, t ban.Target) (existed bool, err error)
	// List returns those in force, by kind, mountpoint and name.
	List() []ban.Ban
}

type banService struct {
	pb.UnsafeBanServiceServer // a new method must not compile until written
	s                         *Server
}

// Longest texts of a ban, in bytes: every member has all bans in memory.
const (
	maxBanName   = 1 << 16
	maxBanReason = 1024
)

func (v banService) AddBan(ctx context.Context, req *pb.AddBanRequest) (*pb.AddBanResponse, error) {
	t, err := banTarget(req)
	if err != nil {
		return nil, err
	}
	now := time.Now()
	b := ban.Ban{Target: t, Reason: req.GetReason(), Created: now.UnixMilli(), CreatedBy: callerName(ctx)}
	if len(b.Reason) > maxBanReason {
		return nil, apierror.New(pb.ErrorReason_ERROR_REASON_INVALID_ARGUMENT, "the reason is longer than 1024 bytes", "argument", "reason")
	}
	if end := req.GetExpiresAt(); end != nil {
		if !end.AsTime().After(now) {
			return nil, apierror.New(pb.ErrorReason_ERROR_REASON_INVALID_ARGUMENT, "the expiry time of the ban is in the past", "argument", "expires_at")
		}
		b.Expires = end.AsTime().UnixMilli()
	}
	old, replaced := v.find(t)
	isSame := replaced && old.Reason == b.Reason && old.Expires == b.Expires
	if isSame {
		b = old
	}
	if req.GetDryRun() {
		err = v.s.cfg.Bans.CheckLimit(t)
	} else {
		replaced, err = v.s.cfg.Bans.Add(ctx, b) // also if it is the same, because this node's list may be out of date
	}
	if err != nil {
		return nil, err
	}
	effect := newEffect(req, counts{"bans_added": oneIf(!replaced), "bans_replaced": oneIf(replaced && !isSame)})
	if replaced && !isSame {
		effect.Warnings = []string{"the ban replaces one that " + describeEnd(old)}
	}
	warnings := append(findBanMistakes(t), impact.DescribeBan(ctx, v.s.lists, groupService{s: v.s}, t)...)
	return &pb.AddBanResponse{Ban: banToProto(b), Replaced: replaced, Effect: v.s.warnInEffect(effect), Warnings: warnings}, nil
}

func describeEnd(b ban.Ban) string {
	if b.Expires == 0 {
		return "never ends"
	}
	return "ends at " + time.UnixMilli(b.Expires).UTC().Format(time.RFC3339)
}

// findBanMistakes warns of a name that is valid, but that probably no client has.
func findBanMistakes(t ban.Target) []string {
	_, notRange := netip.ParsePrefix(t.Name)
	_, notAddress := netip.ParseAddr(t.Name)
	var hint string
	switch {
	case t.Kind == ban.ByAddress:
		return nil
	case notRange == nil || notAddress == nil:
		hint = "to keep out the clients of an address, ban by address"
	case strings.Contains(t.Name, "*"):
		hint = "* is not a wildcard"
	case strings.TrimSpace(t.Name) != t.Name:
		hint = "it has a space at its beginning or end"
	default:
		return nil
	}
	return []string{fmt.Sprintf("the ban applies only to exactly the name %.200q; %s", t.Name, hint)}
}

// find returns the active ban of these clients.
func (v banService) find(t ban.Target) (ban.Ban, bool) {
	for _, b := range v.s.cfg.Bans.List() {
		if b.Target == t {
			return b, true
		}
	}
	return ban.Ban{}, false
}

func (v banService) DeleteBan(ctx context.Context, req *pb.DeleteBanRequest) (*pb.DeleteBanResponse, error) {
	t, err := banTarget(req)
	if err != nil {
		return nil, err
	}
	_, existed := v.find(t)
	if !req.GetDryRun() {
		existed, err = v.s.cfg.Bans.Delete(ctx, t)
	}
	if err == nil && !existed {
		return nil, apierror.New(pb.ErrorReason_ERROR_REASON_BAN_UNKNOWN, "there is no ban for "+t.String()).MarkGoalReached()
	}
	return &pb.DeleteBanResponse{Effect: v.s.warnInEffect(newEffect(req, counts{"bans_deleted": 1}))}, err
}

func (v banService) ShowBans(context.Context, *pb.ShowBansRequest) (*pb.ShowBansResponse, error) {
	resp := &pb.ShowBansResponse{}
	for _, b := range v.s.cfg.Bans.List() {
		described := banToProto(b)
		described.Owner = v.s.findOwner(state.BanEntry(b.Target))
		resp.Bans = append(resp.Bans, described)
	}
	return resp, nil
}

// banTarget checks that a request names clients in one way.
func banTarget(req interface {
	GetClientId() string
	GetUser() string
	GetAddress() string
	GetMountpoint() string
},
) (t ban.Target, err error) {
	given := 0
	for kind, name := range map[ban.Kind]string{ban.ByClient: req.GetClientId(), ban.ByUser: req.GetUser(), ban.ByAddress: req.GetAddress()} {
		if name != "" {
			given++
			t = ban.Target{Kind: kind, Mountpoint: req.GetMountpoint(), Name: name}
		}
	}
	switch {
	case given == 0:
		return t, missing("client-id", "specify a client id, a user or an address")
	case given > 1:
		return t, apierror.New(pb.ErrorReason_ERROR_REASON_INVALID_ARGUMENT, "specify only one of client id, user and address", "argument", "client-id")
	case len(t.Name)+len(t.Mountpoint) > maxBanName:
		return t, apierror.New(pb.ErrorReason_ERROR_REASON_INVALID_ARGUMENT,
			"the client id or user name, together with the mountpoint, is longer than 65536 bytes", "argument", "client-id")
	case t.Kind != ban.ByAddress:
		return t, nil
	case t.Mountpoint != "":
		return t, apierror.New(pb.ErrorReason_ERROR_REASON_INVALID_ARGUMENT, "a mountpoint is not allowed when you ban an IP address", "argument", "mountpoint")
	}
	if t.Name, err = ban.Range(t.Name); err != nil {
		return t, apierror.New(pb.ErrorReason_ERROR_REASON_INVALID_ARGUMENT, err.Error(), "argument", "address")
	}
	return t, nil
}

func banToProto(b ban.Ban) *pb.Ban {
	out := &pb.Ban{Mountpoint: b.Mountpoint, Reason: b.Reason, CreatedAt: timestamp(time.UnixMilli(b.Created)), CreatedBy: b.CreatedBy}
	if b.Expires != 0 {
		out.ExpiresAt = timestamp(time.UnixMilli(b.Expires))
	}
	switch b.Kind {
	case ban.ByClient:
		out.ClientId = b.Name
	case ban.ByUser:
		out.User = b.Name
	case ban.ByAddress:
		out.Address = b.Name
	}
	return out
}
