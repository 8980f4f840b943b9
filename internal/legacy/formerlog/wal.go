package formerlog

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/hashicorp/raft"
	"go.etcd.io/bbolt"

	"github.com/mqadmin/mqadmin/internal/base/fields"
)

// raft-wal keeps a list of segments in a bbolt file, and each segment in a file of a
// header and frames. A frame is a header, the content, and zeros up to a multiple of
// eight bytes. A commit frame ends each write and has its checksum; it counts only
// if that is right.
const (
	segmentMagic  = 0x58eb6b0d
	segmentHeader = 32
	frameHeader   = 8

	frameEntry  = 1
	frameIndex  = 2
	frameCommit = 3
)

// walSegment is what the list says of one file.
type walSegment struct {
	ID, BaseIndex, MinIndex, MaxIndex uint64
	SealTime                          time.Time
}

// openWAL reads the list of segments.
func openWAL(dir string, db *bbolt.DB) (*Log, error) {
	stable, err := readStable(db)
	if err != nil {
		return nil, err
	}
	for _, k := range []string{"CurrentTerm", "LastVoteTerm"} { // raft-wal has numbers in little endian
		slices.Reverse(stable[k])
	}
	var list struct{ Segments []walSegment }
	err = db.View(func(tx *bbolt.Tx) error {
		if b := tx.Bucket([]byte("wal-meta")); b != nil && b.Get([]byte("m")) != nil {
			return json.Unmarshal(b.Get([]byte("m")), &list)
		}
		return nil
	})
	return &Log{Stable: stable, Entries: func(fn func(*raft.Log) error) error {
		for i, s := range list.Segments {
			if err := s.read(dir, i == len(list.Segments)-1, fn); err != nil {
				return err
			}
		}
		return nil
	}}, err
}

// read calls fn for each entry of a segment that still counts.
func (s *walSegment) read(dir string, tail bool, fn func(*raft.Log) error) error {
	path := filepath.Join(dir, fmt.Sprintf("%020d-%016x.wal", s.BaseIndex, s.ID))
	b, err := os.ReadFile(path)
	if tail && errors.Is(err, os.ErrNotExist) {
		return nil // it was about to be made
	}
	if err != nil {
		return err
	}
	next := s.BaseIndex
	for _, payload := range committed(b) {
		e, err := walEntry(payload)
		if err != nil || e.Index != next {
			return fmt.Errorf("%s: entry %d: %w", path, next, errors.Join(ErrCorrupt, err))
		}
		next++
		if e.Index < s.MinIndex || s.MaxIndex != 0 && e.Index > s.MaxIndex {
			continue // cut off
		}
		if err := fn(e); err != nil {
			return err
		}
	}
	if s.MaxIndex != 0 && next <= s.MaxIndex {
		return fmt.Errorf("%s: could not read the entries from %d to %d: %w", path, next, s.MaxIndex, ErrCorrupt)
	}
	return nil
}

// committed returns the content of the entries up to the last commit that is whole.
func committed(b []byte) (entries [][]byte) {
	if len(b) < segmentHeader || binary.LittleEndian.Uint32(b) != segmentMagic {
		return nil
	}
	crcs := crc32.MakeTable(crc32.Castagnoli)
	var open [][]byte // since the last commit
	from := 0         // where the next one begins; the first covers the header
	for at := segmentHeader; at+frameHeader <= len(b); {
		length := uint64(binary.LittleEndian.Uint32(b[at+4:]))
		switch b[at] {
		case frameCommit:
			if uint64(crc32.Checksum(b[from:at], crcs)) != length {
				return entries
			}
			entries, open = append(entries, open...), nil
			at += frameHeader
			from = at
			continue
		case frameEntry, frameIndex:
		default:
			return entries
		}
		if uint64(len(b)-at-frameHeader) < length {
			return entries
		}
		begin := at + frameHeader
		if b[at] == frameEntry {
			open = append(open, b[begin:begin+int(length)])
		}
		at = begin + int(length+7)&^7
	}
	return entries
}

// walEntry decodes an entry: index, term, type, data and extensions as variable
// integers and counted bytes, then the time.
func walEntry(b []byte) (*raft.Log, error) {
	r := fields.Reader{Rest: b}
	counted := func() []byte { return append([]byte(nil), r.Text()...) } // nil if it is empty
	e := &raft.Log{Index: r.Number(), Term: r.Number(), Type: raft.LogType(r.Number()), Data: counted(), Extensions: counted()}
	if r.Err != nil {
		return nil, ErrCorrupt
	}
	return e, e.AppendedAt.UnmarshalBinary(r.Rest)
}
