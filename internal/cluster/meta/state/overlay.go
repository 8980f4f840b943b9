package state

import (
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/mqadmin/mqadmin/internal/cluster/account"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/metapb"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// Journalled is a command in the queue of a node without a quorum, as MarkSuperseded needs it.
type Journalled struct {
	Command *metapb.Command
	Outcome
	// IsPinned: the command has to stay, because a leader may have it.
	IsPinned bool
	// IsSuperseded is set by MarkSuperseded.
	IsSuperseded bool
}

// Outcome is the effect that a journalled command had on its own node. The zero value is safe for any command.
type Outcome struct {
	// Succeeded: the command had an effect, so it can overwrite another one.
	Succeeded bool
	// CreatedSession: the command registered a session that did not exist, and replaced no will.
	CreatedSession bool
	// HasNewItems: its retained message or subscriptions were created by the command, or by those that it has superseded.
	HasNewItems bool
	// IsRevived: a former process has journalled the command, and may have sent it to a leader.
	IsRevived bool
}

// ExpiryStamp is the stamp of a DeleteSession for a session that has expired on a node without a quorum. The client may have resumed the
// session on the other side of a cut, where it has to survive the merge. This stamp is older than any registration, so the command
// changes only the local state. If nobody has resumed the session, it reappears with the merge, and expires again.
const ExpiryStamp = 1

func isLocalExpiry(c *metapb.Command) bool {
	return c.GetDeleteSession() != nil && c.GetStamp() == ExpiryStamp
}

// ApplyJournalled applies a command to a local state. A registration that follows a local expiry becomes a clean start, because it
// would otherwise resume the expired session in the merge.
func (s *State) ApplyJournalled(c *metapb.Command) (Result, Outcome) {
	r, outcome, err := s.applyLocally(c)
	if err != nil {
		r.Err = err
	}
	return r, outcome
}

// ApplyRevived is ApplyJournalled for a command of a former process. Its error is that of Apply.
func (s *State) ApplyRevived(c *metapb.Command) (Outcome, error) {
	_, outcome, err := s.applyLocally(c)
	outcome.IsRevived, outcome.HasNewItems = true, false
	return outcome, err
}

func (s *State) applyLocally(c *metapb.Command) (Result, Outcome, error) {
	hadWill := false
	if reg := c.GetRegister(); reg != nil {
		id := sessionOf(reg)
		_, hadWill = s.Will(id)
		reg.CleanStart = reg.GetCleanStart() || reg.GetIfEpoch() == nil && s.hasExpiredLocally(id)
	}
	r, err := s.Apply(s.index, c)
	if err != nil || r.Err != nil {
		return r, Outcome{}, err
	}
	if isLocalExpiry(c) {
		s.addTombstone(tombExpiry, sessionOf(c.GetDeleteSession()).Key(), stampOf(c))
	}
	existed := slices.Contains(r.Existed, true)
	return r, Outcome{
		Succeeded:      existed || !isRetainedExpiry(c),
		CreatedSession: r.Registration != nil && r.Registration.Previous == 0 && !hadWill,
		HasNewItems:    len(r.Existed) > 0 && !existed && !deletesItems(c),
	}, nil
}

func (s *State) hasExpiredLocally(id message.SessionID) bool {
	_, hasExpired := s.tombstones.Get(tombExpiry + id.Key())
	_, exists := s.Session(id)
	return hasExpired && !exists
}

// ListNeedlessTombstones returns the keys of the tombstones that only superseded commands have left in the local state.
func ListNeedlessTombstones(journal []Journalled) (keys []string) {
	isNeeded := map[string]bool{}
	for _, j := range journal {
		for _, key := range listTombstones(j.Command) {
			isNeeded[key] = isNeeded[key] || !j.IsSuperseded
		}
	}
	for key, needed := range isNeeded {
		if !needed {
			keys = append(keys, key)
		}
	}
	return keys
}

// ForgetTombstones deletes the result of ListNeedlessTombstones from a local state, which no leader trims.
func (s *State) ForgetTombstones(keys []string) {
	for _, key := range keys {
		s.tombstones.Delete(key)
	}
}

// listTombstones returns the keys of the tombstones that a command can leave.
func listTombstones(c *metapb.Command) (keys []string) {
	switch op := operationOf(c).(type) {
	case *metapb.DeleteRetained:
		return []string{tombRetained + routeKey(op.GetMountpoint(), op.GetTopic())}
	case *metapb.Unsubscribe:
		for _, filter := range op.GetFilters() {
			keys = append(keys, tombSub+tombKey(sessionOf(op).Key(), filter))
		}
	case *metapb.Release:
		return []string{tombSession + sessionOf(op).Key()}
	case *metapb.DeleteSession:
		return []string{tombSession + sessionOf(op).Key(), tombExpiry + sessionOf(op).Key()}
	}
	return keys
}

// tombstone remembers a deletion, so that an older change from a netsplit does not undo it.
//
// For example, an isolated node accepts a SUBSCRIBE at 10:00, and the client unsubscribes on the other side at 10:05. When the
// netsplit ends, the subscription arrives after its own deletion. The later stamp of the tombstone keeps it out.
type tombstone struct {
	stamp  Stamp  // of the deletion
	index  uint64 // of the log entry that last wrote the tombstone; the leader trims by that
	writer writer // of a retained message
}

// Prefixes of tombstone keys.
const (
	tombSession  = "s"
	tombSub      = "u"
	tombRetained = "r"
	tombGroup    = "g"
	// tombEpoch is for sessions that were deleted in the log entry that registered them.
	tombEpoch = "e"
	// tombExpiry is for sessions that were deleted with ExpiryStamp. Only a local state has it.
	tombExpiry = "x"
)

// addTombstone records a deletion.
func (s *State) addTombstone(kind, key string, st Stamp) {
	if old, ok := s.tombstones.Set(kind+key, tombstone{stamp: st, index: s.index}); ok && old.stamp.After(st) {
		s.tombstones.Set(kind+key, tombstone{stamp: old.stamp, index: s.index})
	}
}

// isDeletedAfter reports whether there is a tombstone later than st.
func (s *State) isDeletedAfter(kind, key string, st Stamp) bool {
	t, ok := s.tombstones.Get(kind + key)
	return ok && t.stamp.After(st)
}

// trimTombstones deletes all tombstones up to an index.
func (s *State) trimTombstones(upTo uint64) {
	for k, t := range s.tombstones.Copy().Scan { // a copy, because the loop deletes some
		if t.index <= upTo {
			s.tombstones.Delete(k)
		}
	}
}

// maxTrim bounds the tombstones that one command deletes, because all other commands wait for it.
const maxTrim = 10_000

// TrimSteps returns the indexes for a sequence of TrimTombstones commands that ends at last.
func (v *View) TrimSteps(last uint64) (steps []uint64) {
	left := v.tombstoneIndexes()
	for i := maxTrim; i < len(left) && left[i] <= last; i += maxTrim {
		steps = append(steps, left[i])
	}
	return slices.Compact(append(steps, last))
}

// IndexOfOldestTombstones returns the index up to which the n oldest tombstones were created.
func (v *View) IndexOfOldestTombstones(n int) uint64 {
	left := v.tombstoneIndexes()
	return left[min(n, len(left))-1]
}

// tombstoneIndexes returns the sorted indexes at which the tombstones were created.
func (v *View) tombstoneIndexes() []uint64 {
	list := make([]uint64, 0, v.tombstones.Len())
	for _, t := range v.tombstones.Scan {
		list = append(list, t.index)
	}
	slices.Sort(list)
	return list
}

// CountTombstones returns the number of remembered deletions.
func (v *View) CountTombstones() int { return v.tombstones.Len() }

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
