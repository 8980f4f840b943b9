package state

import (
	"github.com/mqadmin/mqadmin/internal/cluster/ban"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/metapb"
)

// BanChanged reports that a ban was added (Old is nil), replaced, or removed (New is nil).
type BanChanged struct{ Old, New *ban.Ban }

// putBan adds a ban. existed reports whether it replaces another.
func (s *State) putBan(p *metapb.Ban) Result {
	b := banFromPB(p)
	old, had := s.bans.Set(b.Key(), b)
	s.emit(BanChanged{Old: old, New: b})
	return Result{Existed: []bool{had}}
}

// dropBan removes a ban. If the command has a time, it removes only a ban that has expired then.
func (s *State) dropBan(r *metapb.DropBan) Result {
	key := banTargetFromPB(r.GetTarget()).Key()
	old, ok := s.bans.Get(key)
	if !ok || r.GetExpiredAt() != 0 && !old.Expired(r.GetExpiredAt()) {
		return Result{Existed: []bool{false}}
	}
	s.bans.Delete(key)
	s.owners.Delete(BanEntry(old.Target))
	s.emit(BanChanged{Old: old})
	return Result{Existed: []bool{true}}
}

// BanTargetToPB returns the encoding of the target of a ban.
func BanTargetToPB(t ban.Target) *metapb.BanTarget {
	return &metapb.BanTarget{Kind: uint32(t.Kind), Mountpoint: t.Mountpoint, Name: t.Name}
}

func banTargetFromPB(p *metapb.BanTarget) ban.Target {
	return ban.Target{Kind: ban.Kind(p.GetKind()), Mountpoint: p.GetMountpoint(), Name: p.GetName()}
}

// BanToPB returns the encoding of a ban.
func BanToPB(b *ban.Ban) *metapb.Ban {
	return &metapb.Ban{Target: BanTargetToPB(b.Target), Reason: b.Reason, Expires: b.Expires, Created: b.Created, CreatedBy: b.CreatedBy}
}

func banFromPB(p *metapb.Ban) *ban.Ban {
	return &ban.Ban{
		Target: banTargetFromPB(p.GetTarget()), Reason: p.GetReason(), Expires: p.GetExpires(), Created: p.GetCreated(), CreatedBy: p.GetCreatedBy(),
	}
}

// Bans returns all bans, ordered by key. Expired bans are included until they are removed.
func (v *View) Bans() []*ban.Ban { return v.bans.Values() }
