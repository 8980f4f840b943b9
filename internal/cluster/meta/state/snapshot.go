package state

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"

	"github.com/klauspost/compress/s2"
	"google.golang.org/protobuf/proto"

	"github.com/mqadmin/mqadmin/internal/cluster/ban"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/metapb"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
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
