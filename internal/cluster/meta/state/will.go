package state

import (
	"github.com/mqadmin/mqadmin/internal/cluster/meta/metapb"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// Will is the copy of a connection's will. The node of the connection publishes the will and drops the copy. If that
// node fails, the copy becomes an orphan, which the leader publishes. Values in the state are never changed.
type Will = metapb.Will

// WillTakenOver reports that a registration with a quorum, or one on the same side of a netsplit, has replaced a
// connection with a will. The state no longer has the will.
type WillTakenOver struct {
	Will *Will
	// IsResumed: the session goes on.
	IsResumed bool
}

func willKey(w *Will) string {
	return message.SessionID{Mountpoint: w.GetMountpoint(), ClientID: w.GetClient()}.Key()
}

// Will returns the will of a session's last connection, if it has not been published or discarded.
func (v *View) Will(id message.SessionID) (*Will, bool) {
	if w, ok := v.wills.Get(id.Key()); ok {
		return w, true
	}
	return v.orphanedWills.Get(id.Key())
}

// OrphanedWills returns the wills whose node cannot publish them.
func (v *View) OrphanedWills() []*Will { return v.orphanedWills.Values() }

// setWill stores a will, and replaces the former one of its session.
func (s *State) setWill(w *Will) {
	key := willKey(w)
	if w.GetOrphaned() {
		s.wills.Delete(key)
		s.orphanedWills.Set(key, w)
	} else {
		s.orphanedWills.Delete(key)
		s.wills.Set(key, w)
	}
}

// addWill stores the will in a command for the session n, which the origin of the command owns. w may be nil.
func (s *State) addWill(n *Session, w *Will) {
	if w == nil || s.level < LevelWills {
		return
	}
	stored := &Will{
		Mountpoint: n.ID.Mountpoint, Client: n.ID.ClientID, Node: uint64(n.Owner), Incarnation: n.Incarnation,
		Token: w.GetToken(), Data: w.GetData(), Orphaned: w.GetOrphaned(),
	}
	if s.level >= LevelV06 {
		stored.Connection = n.Stamp.Time
	}
	s.setWill(stored)
}

// orphanWill makes the leader responsible for a will.
func (s *State) orphanWill(w *Will) {
	s.setWill(&Will{
		Mountpoint: w.GetMountpoint(), Client: w.GetClient(), Node: w.GetNode(), Incarnation: w.GetIncarnation(),
		Token: w.GetToken(), Data: w.GetData(), Orphaned: true, Connection: w.GetConnection(),
	})
}

// replaceWill changes the will of a session that was registered as n. An orphan is deleted without being published,
// because its client is back.
func (s *State) replaceWill(c *metapb.Command, r *metapb.Register, n *Session) {
	key := n.ID.Key()
	old, hasOld := s.wills.Get(key)
	if r.GetIfEpoch() != nil { // a node adopts the session, without a client
		if hasOld {
			s.orphanWill(old)
		}
		return
	}
	if hasOld {
		s.wills.Delete(key)
		if !s.isOverlayMerge(c) && old.GetToken() != r.GetWill().GetToken() {
			s.emit(WillTakenOver{Will: old, IsResumed: n.Present})
		}
	}
	if s.orphanedWills.Len() > 0 {
		s.orphanedWills.Delete(key)
	}
	s.addWill(n, r.GetWill())
}

// dropWill deletes a will that was published or discarded, unless a later connection has replaced it.
func (s *State) dropWill(r *metapb.DropWill) {
	id := message.SessionID{Mountpoint: r.GetMountpoint(), ClientID: r.GetClient()}
	if w, ok := s.Will(id); ok && w.GetToken() == r.GetToken() {
		s.wills.Delete(id.Key())
		s.orphanedWills.Delete(id.Key())
	}
}

// orphanWills orphans the wills of the incarnations of a node that endIncarnations ends.
func (s *State) orphanWills(node message.NodeID, inc uint32, inclusive bool) {
	for _, w := range s.wills.Copy().Scan {
		hasEnded := w.GetIncarnation() < inc || inclusive && w.GetIncarnation() == inc
		if message.NodeID(w.GetNode()) == node && hasEnded {
			s.orphanWill(w)
		}
	}
}
