package state

import (
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/mqadmin/mqadmin/internal/cluster/account"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/metapb"
)

// A node accepts bans and revocations without a quorum. The cluster may commit them days later, after other changes of the
// same entries, and they must not give back any access then.

// IsRevocation reports whether p only takes access away. A new password counts, because it revokes the former one, and
// its condition keeps it from restoring a deleted user.
func (v *View) IsRevocation(p *metapb.Provision) bool {
	addsUser := slices.ContainsFunc(p.GetPutAccounts(), func(u *metapb.Account) bool {
		return u.GetName() != p.GetIfAccount().GetName() || p.GetIfAccount().GetHash() == "" || v.replacesIDPattern(u)
	})
	addsAccess := slices.ContainsFunc(p.GetRules(), func(r *metapb.Rule) bool {
		return r.GetAccess() != 0 && v.level < LevelSeals || v.limitAccess(p, r) != r.GetAccess()
	})
	changesOthers := hasGroups(p) || ChangesQuotas(p) || len(p.GetPutOwners()) > 0
	return !addsUser && !changesOthers && !addsAccess && len(p.GetPutKeys())+len(p.GetDropBans())+proto.Size(p.GetSettings()) == 0
}

// limitAccess returns the access of r without the permissions that the stored rule lacks. A stored denial stays, unless p
// deletes its user.
func (v *View) limitAccess(p *metapb.Provision, r *metapb.Rule) uint32 {
	requested, stored := account.Access(r.GetAccess()), v.accounts.Access(r.GetUser(), r.GetTopic())
	denied := requested.Denied()
	if stored.Denied() != 0 && !slices.Contains(p.GetDropAccounts(), r.GetUser()) {
		denied |= stored.Denied()
	}
	return uint32(account.Combine(requested.Allowed()&stored.Allowed(), denied))
}

// replacesIDPattern reports whether u may allow client ids that the stored user cannot use.
func (v *View) replacesIDPattern(u *metapb.Account) bool {
	return u.ClientId != nil && v.accounts.ClientID(u.GetName()) != ""
}

// isOutdatedBan reports whether a ban from a netsplit would replace one that was made later.
func (s *State) isOutdatedBan(c *metapb.Command, b *metapb.Ban) bool {
	old, ok := s.bans.Get(banTargetFromPB(b.GetTarget()).Key())
	return ok && s.level >= LevelSeals && s.isOverlayMerge(c) && old.Created > b.GetCreated()
}

// limitProvision returns the operation of a Provision command, without the parts that later changes have overtaken.
func (s *State) limitProvision(c *metapb.Command) *metapb.Provision {
	if s.level < LevelSeals || !s.isOverlayMerge(c) {
		return c.GetProvision()
	}
	p := proto.CloneOf(c.GetProvision())
	p.IfManifests = nil // the operator was already told that the access is revoked
	for _, r := range p.GetRules() {
		r.Access = s.limitAccess(p, r)
	}
	for _, u := range p.GetPutAccounts() {
		if s.replacesIDPattern(u) {
			u.ClientId = nil
		}
	}
	p.PutBans = slices.DeleteFunc(p.PutBans, func(b *metapb.Ban) bool { return s.isOutdatedBan(c, b) })
	return p
}

// putCurrentBan is putBan for a command, which may come from a netsplit.
func (s *State) putCurrentBan(c *metapb.Command, b *metapb.Ban) Result {
	if s.isOutdatedBan(c, b) {
		return Result{Err: ErrSuperseded}
	}
	return s.putBan(b)
}
