package state

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"slices"
	"strings"

	"github.com/klauspost/compress/s2"
	"google.golang.org/protobuf/proto"

	"github.com/mqadmin/mqadmin/internal/cluster/ban"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/metapb"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/topic"
)

// A snapshot begins with the magic and a format byte. The rest is compressed with s2: a
// SnapshotHeader, the records, and a CRC-32C of the uncompressed bytes before it. All messages are
// length-prefixed. An empty record ends them.
const (
	snapshotMagic  = "MQMETA"
	snapshotFormat = 1
	// maxRecord bounds one record: a retained message may have 256 MiB, the limit of MQTT, and its
	// topic.
	maxRecord     = 257 << 20
	snapshotBlock = 256 << 10
)

var errSnapshot = errors.New("snapshot is damaged")

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// WriteSnapshot writes the state. It calls sent after each record with the size before compression;
// sent may delay the next record.
func (v *View) WriteSnapshot(w io.Writer, sent func(n int) error) error {
	if _, err := w.Write(append([]byte(snapshotMagic), snapshotFormat)); err != nil {
		return fmt.Errorf("writing snapshot: %w", err)
	}
	zw := s2.NewWriter(w, s2.WriterConcurrency(1), s2.WriterBlockSize(snapshotBlock))
	sum := crc32.New(castagnoli)
	out := recordWriter{w: io.MultiWriter(zw, sum), sent: sent}
	out.put(v.snapshotHeader())
	v.writeRecords(&out)
	out.put(&metapb.SnapshotRecord{})
	if out.err == nil {
		_, out.err = zw.Write(binary.BigEndian.AppendUint32(nil, sum.Sum32()))
	}
	if err := zw.Close(); out.err == nil {
		out.err = err
	}
	if out.err != nil {
		return fmt.Errorf("writing snapshot: %w", out.err)
	}
	return nil
}

// recordWriter writes the messages of a snapshot. After the first error it writes nothing.
type recordWriter struct {
	w    io.Writer
	sent func(n int) error
	buf  []byte
	err  error
}

// put writes one message and reports whether there was no error yet.
func (w *recordWriter) put(m proto.Message) (isIntact bool) {
	if w.err == nil {
		length := binary.AppendUvarint(w.buf[:0], uint64(proto.Size(m)))
		w.buf, w.err = proto.MarshalOptions{UseCachedSize: true}.MarshalAppend(length, m)
	}
	if w.err == nil {
		_, w.err = w.w.Write(w.buf)
	}
	if w.err == nil {
		w.err = w.sent(len(w.buf))
	}
	return w.err == nil
}

func (v *View) snapshotHeader() *metapb.SnapshotHeader {
	return &metapb.SnapshotHeader{
		Index: v.index, Cluster: uint64(v.cluster), Generation: v.generation.Number, GenerationId: v.generation.Random,
		Stamp: v.stamp, Level: v.level, Ended: true, Partings: v.generationEnds, Restore: v.restore, RestoredFile: v.restoredFile,
		FirstLevel: v.firstLevel, StopHolder: uint64(v.stopHolder), Manifests: v.manifests,
	}
}

// cleanNodes returns the nodes that have announced a route for their clean sessions.
func cleanNodes(r route) []uint64 {
	var out []uint64
	for _, n := range r.nodes {
		if n.clean {
			out = append(out, uint64(n.node))
		}
	}
	return out
}

// writeRetained writes the retained messages. There may be millions, so it uses one record for all.
func (v *View) writeRetained(w *recordWriter) {
	r := &metapb.RetainedRecord{}
	record := &metapb.SnapshotRecord{Value: &metapb.SnapshotRecord_Retained{Retained: r}}
	for e := range v.retained.Scan {
		if w.err == nil {
			r.Message, w.err = e.Message.AppendBinary(r.GetMessage()[:0])
		}
		r.Stamp, r.StampNode = e.Stamp.Time, uint64(e.Stamp.Node)
		r.Client, r.Connection = e.writer.client, e.writer.connection
		if !w.put(record) {
			return
		}
	}
}

// writeRecords writes the records of a snapshot. Sessions come before the records that refer to them.
func (v *View) writeRecords(w *recordWriter) {
	v.members.Scan(func(_ message.NodeID, m *Member) bool {
		return w.put(&metapb.SnapshotRecord{Value: &metapb.SnapshotRecord_Member{Member: MemberToPB(m)}})
	})
	v.sessions.Scan(func(_ string, e *Session) bool {
		return w.put(&metapb.SnapshotRecord{Value: &metapb.SnapshotRecord_Session{Session: SessionToPB(e)}})
	})
	v.writeSubscriptions(w)
	v.eachMembership(func(m *SharedMember) bool {
		return w.put(&metapb.SnapshotRecord{Value: &metapb.SnapshotRecord_Shared{Shared: &metapb.SharedRecord{
			Mountpoint: m.Session.Mountpoint, Client: m.Session.ClientID, Node: uint64(m.Node), Subscription: SubToPB(m.Subscription),
		}}})
	})
	v.writeRetained(w)
	v.tombstones.Scan(func(k string, t tombstone) bool {
		return w.put(&metapb.SnapshotRecord{Value: &metapb.SnapshotRecord_Tombstone{Tombstone: &metapb.Tombstone{
			Key: []byte(k), Stamp: t.stamp.Time, StampNode: uint64(t.stamp.Node), Index: t.index,
			Client: t.writer.client, Connection: t.writer.connection,
		}}})
	})
	v.origins.Scan(func(n message.NodeID, o Origin) bool {
		return w.put(&metapb.SnapshotRecord{Value: &metapb.SnapshotRecord_Origin{Origin: &metapb.Origin{
			Node: uint64(n), Incarnation: o.Incarnation, Sequence: o.Sequence, Fenced: o.Fenced, RemovedName: o.RemovedName,
		}}})
	})
	v.keys.Scan(func(_ string, k *Key) bool {
		return w.put(&metapb.SnapshotRecord{Value: &metapb.SnapshotRecord_Key{Key: k}})
	})
	v.settings.Scan(func(k, v string) bool {
		return w.put(&metapb.SnapshotRecord{Value: &metapb.SnapshotRecord_Setting{Setting: &metapb.Setting{Key: k, Value: v}}})
	})
	putWill := func(_ string, will *Will) bool {
		return w.put(&metapb.SnapshotRecord{Value: &metapb.SnapshotRecord_Will{Will: will}})
	}
	v.wills.Scan(putWill)
	v.orphanedWills.Scan(putWill)
	v.bans.Scan(func(_ string, b *ban.Ban) bool {
		return w.put(&metapb.SnapshotRecord{Value: &metapb.SnapshotRecord_Ban{Ban: BanToPB(b)}})
	})
	v.replicas.Scan(func(_ message.NodeID, r Replica) bool {
		return w.put(&metapb.SnapshotRecord{Value: &metapb.SnapshotRecord_Replica{Replica: ReplicaToPB(r)}})
	})
	v.writeAccounts(w)
	v.writeDeclarations(w)
	v.owners.Scan(func(e Entry, owner string) bool {
		return w.put(&metapb.SnapshotRecord{Value: &metapb.SnapshotRecord_Ownership{Ownership: &metapb.Ownership{Entry: []byte(e), Owner: owner}}})
	})
}

func subRecord(e subEntry) *metapb.SnapshotRecord {
	id, _ := message.ParseKey(e.session)
	return &metapb.SnapshotRecord{Value: &metapb.SnapshotRecord_Subscription{Subscription: &metapb.SubscriptionRecord{
		Mountpoint: id.Mountpoint, Client: id.ClientID, Subscription: SubToPB(e.sub), Stamp: e.stamp.Time,
		StampNode: uint64(e.stamp.Node),
	}}}
}

const (
	// packedPerRecord is how many routes, or subscriptions, share a record.
	packedPerRecord = 1024
	// nodesPerRoute is the initial capacity for nodes of each route while a snapshot is loaded.
	nodesPerRoute = 4
)

// writeSubscriptions writes the records of routes and subscriptions, in the order in which they are
// loaded. Each filter is written once, however many sessions subscribe to it. That reads five times
// as fast as one record for each subscription.
func (v *View) writeSubscriptions(w *recordWriter) {
	v.packSubscriptions(w, v.packRoutes(w))
	for e := range v.subs.scan {
		if topic.IsShared(e.sub.Filter) && !w.put(subRecord(e)) {
			return
		}
	}
}

// packRoutes writes the records of routes, and returns the number of each route by its key.
func (v *View) packRoutes(w *recordWriter) map[string]uint32 {
	numbers := make(map[string]uint32, v.routes.Len())
	var p metapb.PackedRoutes
	for key, r := range v.routes.Scan {
		number := uint32(len(numbers))
		numbers[key] = number
		p.Keys = append(p.Keys, key)
		for _, n := range cleanNodes(r) {
			p.Clean, p.CleanNodes = append(p.Clean, number), append(p.CleanNodes, n)
		}
		if len(p.Keys) == packedPerRecord || len(numbers) == v.routes.Len() {
			if !w.put(&metapb.SnapshotRecord{Value: &metapb.SnapshotRecord_PackedRoutes{PackedRoutes: &p}}) {
				break
			}
			p.Keys = p.Keys[:0]
			p.Clean = p.Clean[:0]
			p.CleanNodes = p.CleanNodes[:0]
		}
	}
	return numbers
}

// packSubscriptions writes the records of subscriptions, which refer to their routes by number.
func (v *View) packSubscriptions(w *recordWriter, numbers map[string]uint32) {
	var p metapb.PackedSubscriptions
	flush := func() bool {
		ok := w.put(&metapb.SnapshotRecord{Value: &metapb.SnapshotRecord_PackedSubscriptions{PackedSubscriptions: &p}})
		p.Counts = p.Counts[:0]
		p.Routes = p.Routes[:0]
		p.Options = p.Options[:0]
		p.Identifiers = p.Identifiers[:0]
		p.Stamps, p.StampNodes = p.Stamps[:0], p.StampNodes[:0]
		return ok
	}
	var key []byte
	for session, owner := range v.sessions.Scan {
		before := len(p.Routes)
		for run := range v.subs.runsOf(session) {
			for _, h := range run {
				if topic.IsShared(h.sub.Filter) {
					continue
				}
				key = append(append(append(key[:0], owner.ID.Mountpoint...), 0), h.sub.Filter...)
				number, ok := numbers[string(key)]
				if !ok {
					w.err = cmp.Or(w.err, fmt.Errorf("the subscription of session %s to %q has no entry in the routing table", owner.ID, h.sub.Filter))
					return
				}
				p.Routes, p.Options = append(p.Routes, number), append(p.Options, uint32(h.sub.Options()))
				p.Identifiers = append(p.Identifiers, h.sub.Identifier)
				p.Stamps, p.StampNodes = append(p.Stamps, h.stamp.Time), append(p.StampNodes, uint64(h.stamp.Node))
			}
		}
		p.Counts = append(p.Counts, uint32(len(p.Routes)-before))
		if max(len(p.Routes), len(p.Counts)) >= packedPerRecord && !flush() {
			return
		}
	}
	if len(p.Counts) > 0 {
		flush()
	}
}

// loadPackedRoutes collects routes; subscriptions refer to them by number.
func (l *loader) loadPackedRoutes(p *metapb.PackedRoutes) error {
	routes, room := make([]route, len(p.GetKeys())), make([]routeNode, nodesPerRoute*len(p.GetKeys()))
	for i, key := range p.GetKeys() {
		if n := len(l.gathered); strings.IndexByte(key, 0) < 0 || n > 0 && l.gathered[n-1].key >= key {
			return fmt.Errorf("route %q: %w", key, errSnapshot)
		}
		routes[i] = route{key, room[i*nodesPerRoute : i*nodesPerRoute : (i+1)*nodesPerRoute]}
		l.gathered = append(l.gathered, &routes[i])
	}
	if len(p.GetClean()) != len(p.GetCleanNodes()) {
		return fmt.Errorf("could not read the routing table entries of clean sessions: %w", errSnapshot)
	}
	for i, number := range p.GetClean() {
		if int(number) >= len(l.gathered) {
			return fmt.Errorf("route %d: %w", number, errSnapshot)
		}
		l.gathered[number].nodeEntry(message.NodeID(p.GetCleanNodes()[i])).clean = true
	}
	return nil
}

// loadPackedSubscriptions adds the subscriptions of the next sessions.
func (l *loader) loadPackedSubscriptions(p *metapb.PackedSubscriptions) error {
	n := len(p.GetRoutes())
	if len(p.GetOptions()) != n || len(p.GetIdentifiers()) != n || len(p.GetStamps()) != n || len(p.GetStampNodes()) != n || len(p.GetCounts()) > len(l.unpacked) {
		return fmt.Errorf("packed subscriptions: %w", errSnapshot)
	}
	first := 0           // the index of a session's first subscription
	var all []stampedSub // of one session
	for _, count := range p.GetCounts() {
		owner := l.unpacked[0]
		l.unpacked = l.unpacked[1:]
		if int(count) > n-first {
			return fmt.Errorf("subscriptions of %s: %w", owner.ID, errSnapshot)
		}
		all, owner.Large = all[:0], count > largeFrom
		for i := first; i < first+int(count); i++ {
			number := int(p.GetRoutes()[i])
			if number >= len(l.gathered) || l.gathered[number].mountpoint() != owner.ID.Mountpoint {
				return fmt.Errorf("a subscription of session %s refers to the invalid routing table entry %d: %w", owner.ID, number, errSnapshot)
			}
			r := l.gathered[number]
			sub := message.NewSubscription(r.filter(), byte(p.GetOptions()[i]), p.GetIdentifiers()[i])
			if len(all) > 0 && all[len(all)-1].sub.Filter >= sub.Filter {
				return fmt.Errorf("the subscriptions of session %s are not sorted: %w", owner.ID, errSnapshot)
			}
			r.nodeEntry(routeNodeOf(owner.Session)).durable++
			all = append(all, stampedSub{sub, Stamp{Time: p.GetStamps()[i], Node: message.NodeID(p.GetStampNodes()[i])}})
		}
		l.subs.appendSession(owner.key, all)
		first += int(count)
	}
	return nil
}

// nodeEntry returns the entry of a node in a route that is being loaded, and adds it if necessary.
func (r *route) nodeEntry(node message.NodeID) *routeNode {
	i := 0
	for i < len(r.nodes) && r.nodes[i].node < node {
		i++
	}
	if i == len(r.nodes) || r.nodes[i].node != node {
		r.nodes = slices.Insert(r.nodes, i, routeNode{node: node})
	}
	return &r.nodes[i]
}
