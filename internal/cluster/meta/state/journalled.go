package state

import (
	"slices"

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
