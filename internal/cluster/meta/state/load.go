package state

import (
	"fmt"
	"slices"

	"github.com/mqadmin/mqadmin/internal/cluster/meta/metapb"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/topic"
)

// loader fills a state from the records of a snapshot. Routes are collected first and inserted in
// order. To insert them one by one would take several times as long, and a restarting node serves
// no client in that time.
type loader struct {
	*State
	// sharing are the sessions with subscription records. The last one is that of the last record.
	sharing []keyedSession
	// unpacked are the sessions whose packed subscriptions are still to come.
	unpacked []keyedSession
	// gathered are the collected routes. They arrive in order, and records refer to them by their
	// position.
	gathered []*route
}

// keyedSession is a session with its key.
type keyedSession struct {
	key string
	*Session
}

// loadRecord adds one record to the state.
func (l *loader) loadRecord(rec *metapb.SnapshotRecord) error {
	switch v := rec.GetValue().(type) {
	case *metapb.SnapshotRecord_Member:
		m := MemberFromPB(v.Member)
		l.members.Set(m.ID, m)
	case *metapb.SnapshotRecord_Session:
		e := sessionFromPB(v.Session)
		key := e.ID.Key()
		l.sessions.Load(key, e)
		l.countSession(e, 1)
		l.unpacked = append(l.unpacked, keyedSession{key, e})
	case *metapb.SnapshotRecord_Subscription:
		return l.loadSubscription(v.Subscription)
	case *metapb.SnapshotRecord_PackedRoutes:
		return l.loadPackedRoutes(v.PackedRoutes)
	case *metapb.SnapshotRecord_PackedSubscriptions:
		return l.loadPackedSubscriptions(v.PackedSubscriptions)
	case *metapb.SnapshotRecord_Shared:
		p := v.Shared
		id := message.SessionID{Mountpoint: p.GetMountpoint(), ClientID: p.GetClient()}
		m, _ := newSharedMember(id, message.NodeID(p.GetNode()), subFromPB(p.GetSubscription()))
		l.setMembership(&m)
	case *metapb.SnapshotRecord_Retained:
		m, err := message.Decode(v.Retained.GetMessage())
		if err != nil {
			return err
		}
		st := Stamp{Time: v.Retained.GetStamp(), Node: message.NodeID(v.Retained.GetStampNode())}
		l.retained.Set(l.packRetained(m, st, writer{v.Retained.GetClient(), v.Retained.GetConnection()}))
	case *metapb.SnapshotRecord_Tombstone:
		p := v.Tombstone
		st := Stamp{Time: p.GetStamp(), Node: message.NodeID(p.GetStampNode())}
		l.tombstones.Set(string(p.GetKey()), tombstone{stamp: st, index: p.GetIndex(), writer: writer{p.GetClient(), p.GetConnection()}})
	case *metapb.SnapshotRecord_Origin:
		p := v.Origin
		l.origins.Set(message.NodeID(p.GetNode()), Origin{
			Incarnation: p.GetIncarnation(), Sequence: p.GetSequence(), Fenced: p.GetFenced(), RemovedName: p.GetRemovedName(),
		})
	case *metapb.SnapshotRecord_Key:
		l.keys.Set(keyOf(v.Key.GetHash(), v.Key.GetScope()), v.Key)
	case *metapb.SnapshotRecord_Setting:
		l.settings.Set(v.Setting.GetKey(), v.Setting.GetValue())
	case *metapb.SnapshotRecord_Will:
		l.setWill(v.Will)
	case *metapb.SnapshotRecord_Ban:
		b := banFromPB(v.Ban)
		l.bans.Set(b.Key(), b)
	case *metapb.SnapshotRecord_Account:
		l.accounts.SetUser(accountFromPB(v.Account))
	case *metapb.SnapshotRecord_Rule:
		l.accounts.SetRule(ruleFromPB(v.Rule))
	case *metapb.SnapshotRecord_Group:
		d := DeclarationFromPB(v.Group.GetGroup())
		stamp := Stamp{Time: v.Group.GetStamp(), Node: message.NodeID(v.Group.GetStampNode())}
		l.declared.Set(declarationKey(d.Key), declared{group: d, stamp: stamp, historyStart: v.Group.GetHistoryStart()})
	case *metapb.SnapshotRecord_Ownership:
		l.owners.Set(Entry(v.Ownership.GetEntry()), v.Ownership.GetOwner())
	case *metapb.SnapshotRecord_Replica:
		r := replicaFromPB(v.Replica)
		l.replicas.Set(r.Node, r)
	default:
		return fmt.Errorf("record: %w", ErrUnknownCommand)
	}
	return nil
}

// loadSubscription adds one subscription to a shared group.
func (l *loader) loadSubscription(p *metapb.SubscriptionRecord) error {
	id := message.SessionID{Mountpoint: p.GetMountpoint(), ClientID: p.GetClient()}
	if n := len(l.sharing); n == 0 || l.sharing[n-1].ID != id {
		owner, ok := l.sessions.Get(id.Key())
		if !ok {
			return fmt.Errorf("subscription without session: %w", errSnapshot)
		}
		l.sharing = append(l.sharing, keyedSession{id.Key(), owner})
	}
	owner, sub := l.sharing[len(l.sharing)-1], subFromPB(p.GetSubscription())
	if !topic.IsShared(sub.Filter) {
		return fmt.Errorf("a subscription of session %s has no entry in the routing table: %w", id, errSnapshot)
	}
	if _, twice := l.subs.set(owner.key, stampedSub{sub, Stamp{Time: p.GetStamp(), Node: message.NodeID(p.GetStampNode())}}); twice {
		return fmt.Errorf("duplicate subscription of %s: %w", id, errSnapshot)
	}
	return nil
}

// insertRoutes inserts the collected routes into the state.
func (l *loader) insertRoutes() {
	for _, r := range l.gathered {
		if len(r.nodes) > 0 {
			l.routes.Load(r.key, route{r.key, slices.Clone(r.nodes)}) // without spare capacity
		}
	}
	for _, s := range l.sharing {
		l.enlargeIfNeeded(s.Session, 0)
	}
	l.events = nil
}
