package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
	"github.com/mqadmin/mqadmin/internal/cluster/ban"
	"github.com/mqadmin/mqadmin/internal/cluster/meta"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/observe/event"
)

// Bans changes the bans of the cluster. Each member disconnects banned clients by itself.
type Bans struct {
	Meta   *meta.Store
	Events *event.Log
	// Max returns the most bans that there may be (max_bans).
	Max func() int
}

// CheckLimit fails if there is no room for a ban of these clients.
func (b *Bans) CheckLimit(t ban.Target) error {
	limit, bans := b.Max(), b.List() // only a leader deletes expired bans, so they do not count
	if len(bans) >= limit && !slices.ContainsFunc(bans, func(o ban.Ban) bool { return o.Target == t }) {
		return apierror.New(pb.ErrorReason_ERROR_REASON_LIMIT_REACHED,
			fmt.Sprintf("the cluster already has %d bans, the limit set by max_bans", limit), "limit", "max_bans")
	}
	return nil
}

// Add adds a ban, or replaces that of the same clients.
func (b *Bans) Add(ctx context.Context, n ban.Ban) (replaced bool, err error) {
	if err := b.CheckLimit(n.Target); err != nil {
		return false, err
	}
	replaced, err = b.Meta.PutBan(ctx, &n)
	if err != nil {
		return false, err
	}
	b.Events.Add(banEvent(event.BanAdded, &n, n.Reason))
	return replaced, nil
}

// Delete ends a ban and reports whether there was one.
func (b *Bans) Delete(ctx context.Context, t ban.Target) (existed bool, err error) {
	existed, err = b.Meta.DropBan(ctx, t, 0)
	if errors.Is(err, meta.ErrNoQuorum) {
		existed, err = b.expireNow(ctx, t)
	}
	if err != nil {
		return false, err
	}
	if existed {
		b.Events.Add(banEvent(event.BanEnded, &ban.Ban{Target: t}, "deleted"))
	}
	return existed, nil
}

// expireNow ends a ban without a quorum. Unlike a deletion, an expired ban has a time, so it does not undo a ban that
// another node makes later.
func (b *Bans) expireNow(ctx context.Context, t ban.Target) (existed bool, err error) {
	for _, old := range b.List() {
		if old.Target == t {
			old.Expires = time.Now().UnixMilli()
			old.Created = max(old.Created, old.Expires)
			return b.Meta.PutBan(ctx, &old)
		}
	}
	return false, meta.ErrNoQuorum // another node may have such a ban
}

// List returns the bans that have not expired.
func (b *Bans) List() (out []ban.Ban) {
	now := time.Now().UnixMilli()
	for _, n := range b.Meta.View().Bans() {
		if !n.Expired(now) {
			out = append(out, *n)
		}
	}
	return out
}

func banEvent(t event.Type, n *ban.Ban, reason string) event.Event {
	e := event.Event{Type: t, Client: message.SessionID{Mountpoint: n.Mountpoint}, Reason: reason}
	switch n.Kind {
	case ban.ByClient:
		e.Client.ClientID = n.Name
	case ban.ByUser:
		e.User = n.Name
	case ban.ByAddress:
		e.Address = n.Name
	}
	return e
}

// RemoveExpired deletes the bans whose end has passed. The leader calls it.
func (b *Bans) RemoveExpired(ctx context.Context, now time.Time) error {
	var errs []error
	for _, e := range b.Meta.View().Bans() {
		if !e.Expired(now.UnixMilli()) {
			continue
		}
		existed, err := b.Meta.DropBan(ctx, e.Target, now.UnixMilli())
		errs = append(errs, err)
		if err == nil && existed {
			b.Events.Add(banEvent(event.BanEnded, e, "the ban expired"))
		}
	}
	return errors.Join(errs...)
}

// Declarations changes the declared groups of the cluster.
type Declarations struct {
	Meta *meta.Store
	// Max returns the value of max_declared_groups.
	Max func() int
}

// List returns the current declarations or, without a quorum, those that this node has.
func (g *Declarations) List(ctx context.Context) ([]*groupinfo.Declaration, error) {
	if err := g.Meta.Sync(ctx); err != nil && !errors.Is(err, meta.ErrNoQuorum) {
		return nil, err
	}
	return g.Meta.Declarations(), nil
}

// ListKnown returns the declarations that this node has, without asking another node.
func (g *Declarations) ListKnown() []*groupinfo.Declaration { return g.Meta.Declarations() }

// Find returns the declaration that this node has, or nil.
func (g *Declarations) Find(k groupinfo.Key) *groupinfo.Declaration {
	return g.Meta.View().Declaration(k)
}

// FindHistoryStart returns when a history began to collect its messages, or the zero time if that is unknown.
func (g *Declarations) FindHistoryStart(k groupinfo.Key) time.Time {
	if start := g.Meta.View().FindHistoryStart(k); start != 0 {
		return time.UnixMilli(start)
	}
	return time.Time{}
}

// ChangeTopic gives a group another filter, and retires its former declaration. It needs a quorum, also for a dry run.
func (g *Declarations) ChangeTopic(ctx context.Context, former *groupinfo.Declaration, filter string, dryRun bool) error {
	if err := g.Meta.Sync(ctx); err != nil || dryRun {
		return err
	}
	d := *former
	d.Filter = filter
	return g.Meta.ChangeGroups(ctx, append(groupinfo.RetireForTopic(g.ListKnown(), former.Key, filter), &d), nil)
}

// DeleteRetired deletes a retired declaration, unless the group has been declared again.
func (g *Declarations) DeleteRetired(ctx context.Context, d *groupinfo.Declaration) error {
	return g.Meta.ChangeGroups(ctx, nil, []*groupinfo.Declaration{d})
}

// Put replaces the declaration former, which is nil for a new group. It returns state.ErrGroupChanged if former is out of date.
func (g *Declarations) Put(ctx context.Context, former, d *groupinfo.Declaration, dryRun bool) error {
	view := g.Meta.View()
	if err := groupinfo.CheckReplacement(former, d); err != nil {
		return err
	}
	if limit := g.Max(); d.IsActive() && !former.IsActive() && len(groupinfo.KeepActive(view.Declarations())) >= limit {
		return apierror.New(pb.ErrorReason_ERROR_REASON_LIMIT_REACHED,
			fmt.Sprintf("the cluster has reached the limit of %d declared groups; raise max_declared_groups", limit), "limit", "max_declared_groups")
	}
	if dryRun {
		return nil
	}
	return g.Meta.PutGroup(ctx, former, d)
}

// Delete deletes a declaration. It needs a quorum, also for a dry run.
func (g *Declarations) Delete(ctx context.Context, k groupinfo.Key, dryRun bool) error {
	if dryRun {
		return g.Meta.Sync(ctx)
	}
	return g.Meta.DropGroup(ctx, k)
}
