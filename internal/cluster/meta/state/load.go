package state

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"fmt"
	"hash"
	"hash/crc32"
	"io"
	"slices"

	"github.com/klauspost/compress/s2"
	"google.golang.org/protobuf/proto"

	"github.com/mqadmin/mqadmin/internal/cluster/meta/metapb"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/topic"
)

// snapshotBatch is how many bytes of records are decoded before they are loaded.
const snapshotBatch = 64 << 10

// SnapshotReader reads a snapshot into a new state. Load may run beside Decode, in another
// goroutine.
type SnapshotReader struct {
	in     recordReader
	loader *loader
}

// OpenSnapshot reads the header of a snapshot. See New for payloads.
func OpenSnapshot(r io.Reader, payloads message.PayloadStore) (*SnapshotReader, error) {
	head := make([]byte, len(snapshotMagic)+1)
	if _, err := io.ReadFull(r, head); err != nil {
		return nil, err
	}
	if string(head[:len(snapshotMagic)]) != snapshotMagic {
		return nil, errSnapshot
	}
	if head[len(snapshotMagic)] != snapshotFormat {
		return nil, fmt.Errorf("format %d: %w", head[len(snapshotMagic)], ErrUnknownCommand)
	}
	out := &SnapshotReader{in: recordReader{
		r: bufio.NewReaderSize(s2.NewReader(r, s2.ReaderMaxBlockSize(4*snapshotBlock)), 64<<10), sum: crc32.New(castagnoli),
	}}
	h := new(metapb.SnapshotHeader)
	if err := out.in.readRecord(h); err != nil {
		return nil, err
	}
	if !h.GetEnded() {
		return nil, fmt.Errorf("the metadata snapshot was written by a development version that is older than the first release: %w", ErrUnknownCommand)
	}
	s := New(payloads)
	s.index = h.GetIndex()
	s.cluster = message.ClusterID(h.GetCluster())
	s.stamp = h.GetStamp()
	s.level = h.GetLevel()
	if s.level > Level {
		return nil, fmt.Errorf("level %d: %w", s.level, ErrUnknownCommand)
	}
	s.generation = message.Generation{Number: h.GetGeneration(), Random: h.GetGenerationId()}
	s.generationEnds = h.GetPartings()
	s.restore = h.GetRestore()
	s.restoredFile = h.GetRestoredFile()
	s.firstLevel = h.GetFirstLevel()
	s.stopHolder = message.NodeID(h.GetStopHolder())
	s.manifests = h.GetManifests()
	out.loader = &loader{State: s}
	return out, nil
}

// ShareWith is State.ShareWith until Finish.
func (r *SnapshotReader) ShareWith(sibling *View) { r.loader.ShareWith(sibling) }

// Decode calls out with the records of the snapshot, in batches. It checks the checksum before the
// last batch.
func (r *SnapshotReader) Decode(out func([]*metapb.SnapshotRecord)) error {
	var batch []*metapb.SnapshotRecord
	size := 0
	for {
		rec := new(metapb.SnapshotRecord)
		if err := r.in.readRecord(rec); err != nil {
			return err
		}
		if rec.GetValue() == nil && len(rec.ProtoReflect().GetUnknown()) == 0 {
			break
		}
		batch, size = append(batch, rec), size+r.in.buf.Len()
		if size >= snapshotBatch {
			out(batch)
			batch, size = nil, 0
		}
	}
	if err := r.in.verify(); err != nil {
		return err
	}
	out(batch)
	return nil
}

// Load adds records to the state, in the order of Decode.
func (r *SnapshotReader) Load(batch []*metapb.SnapshotRecord) error {
	for _, rec := range batch {
		if err := r.loader.loadRecord(rec); err != nil {
			return err
		}
	}
	return nil
}

// Finish returns the state after all records were loaded.
func (r *SnapshotReader) Finish() *State {
	r.loader.insertRoutes()
	r.loader.ShareWith(nil)
	return r.loader.State
}

// recordReader reads length-prefixed messages and computes their checksum.
type recordReader struct {
	r   *bufio.Reader
	sum hash.Hash32
	buf bytes.Buffer
}

// verify reads the checksum of all bytes before it.
func (s *recordReader) verify() error {
	want := s.sum.Sum32()
	var tail [4]byte
	if _, err := io.ReadFull(s.r, tail[:]); err != nil {
		return err
	}
	if binary.BigEndian.Uint32(tail[:]) != want {
		return fmt.Errorf("checksum: %w", errSnapshot)
	}
	return nil
}

// readRecord reads one message. It allocates memory only for bytes that exist, not for the length
// that a damaged record states.
func (s *recordReader) readRecord(m proto.Message) error {
	n, err := binary.ReadUvarint(s.r)
	if err != nil {
		return err
	}
	if n > maxRecord {
		return fmt.Errorf("record of %d bytes: %w", n, errSnapshot)
	}
	s.buf.Reset()
	if _, err := io.CopyN(&s.buf, s.r, int64(n)); err != nil {
		return err
	}
	s.sum.Write(binary.AppendUvarint(nil, n))
	s.sum.Write(s.buf.Bytes())
	return proto.Unmarshal(s.buf.Bytes(), m)
}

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
