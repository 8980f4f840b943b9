package state

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"fmt"
	"hash"
	"hash/crc32"
	"io"

	"github.com/klauspost/compress/s2"
	"google.golang.org/protobuf/proto"

	"github.com/mqadmin/mqadmin/internal/cluster/meta/metapb"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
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
