package pebbledb

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"os"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
)

// This file reads the format of Pebble's logs and manifests. Pebble's own reader cannot continue behind a bad chunk.
//
// A file consists of blocks. A record is split into chunks, none of which crosses a block boundary. The header of a chunk has a
// checksum, a length and a type. In a log it also has the log's number, because the files are reused.
const (
	logBlock       = 32 << 10
	manifestHeader = 7
	logHeader      = 11
)

// The type of a chunk, minus one and modulo 4.
const (
	chunkFull = iota
	chunkFirst
	_
	chunkLast
)

// logScanner reads one log or manifest.
type logScanner struct {
	// number is that of the log, or 0 for a manifest.
	number uint32
	// onRecord, if set, gets each complete record, also those behind a bad chunk. It must not keep the bytes.
	onRecord func([]byte) error

	// intact is the offset of the first bad chunk, and end the offset behind the last valid one.
	intact, end int64
	// hasSkipped is set when a valid chunk follows a bad one. onRecord may clear it.
	hasSkipped bool
	// isClosed: the log ends with the chunk that Pebble writes when it closes one.
	isClosed bool

	offset     int64 // of the next block
	isInRecord bool
	record     []byte
}

// scan reads a file. A missing one counts as empty.
func (s *logScanner) scan(fs vfs.FS, path string) error {
	f, err := fs.Open(path)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	defer f.Close()
	block := make([]byte, logBlock)
	for n := logBlock; n == logBlock && !s.isClosed && (s.intact == s.offset || s.onRecord != nil); {
		if n, err = io.ReadFull(f, block); err != nil && !errors.Is(err, io.EOF) && !errors.Is(err, io.ErrUnexpectedEOF) {
			return err
		}
		if err := s.scanBlock(block[:n]); err != nil {
			return err
		}
	}
	return nil
}

// scanBlock skips a bad chunk by its length. It does not search for the next header, because a payload may look like one.
func (s *logScanner) scanBlock(b []byte) error {
	header, at, isWhole := manifestHeader, s.offset, len(b) == logBlock
	if s.number != 0 {
		header = logHeader
	}
	for s.offset += int64(len(b)); len(b) >= header; {
		size := header + int(binary.LittleEndian.Uint16(b[4:]))
		switch {
		case size > len(b) || b[6] == 0:
			return nil
		case s.number != 0 && size == header && binary.LittleEndian.Uint32(b[7:]) == s.number+1:
			s.acceptBytes(at, size)
			s.isClosed = true
			return nil
		case s.isValid(b[:size]):
			s.acceptBytes(at, size)
			if err := s.addChunk((b[6]-1)%4, b[header:size]); err != nil {
				return err
			}
		}
		b, at = b[size:], at+int64(size)
	}
	if isWhole && at == s.end {
		s.acceptBytes(at, len(b)) // padding
	}
	return nil
}

// acceptBytes records that the file is valid for size bytes from the offset at.
func (s *logScanner) acceptBytes(at int64, size int) {
	if at != s.end {
		s.hasSkipped, s.isInRecord = true, false
	}
	if s.end = at + int64(size); s.intact == at {
		s.intact = s.end
	}
}

func (s *logScanner) isValid(chunk []byte) bool {
	if s.number != 0 && binary.LittleEndian.Uint32(chunk[7:]) != s.number {
		return false
	}
	sum := crc32.Checksum(chunk[6:], crc32.MakeTable(crc32.Castagnoli))
	return (sum>>15|sum<<17)+0xa282ead8 == binary.LittleEndian.Uint32(chunk)
}

func (s *logScanner) addChunk(kind byte, data []byte) error {
	if kind == chunkFull || kind == chunkFirst {
		s.record, s.isInRecord = s.record[:0], s.onRecord != nil
	}
	if !s.isInRecord {
		return nil
	}
	s.record = append(s.record, data...)
	if kind != chunkFull && kind != chunkLast {
		return nil
	}
	s.isInRecord = false
	return s.onRecord(s.record)
}

// checkLength returns ErrDamaged if less than the synced part of the scanned file is intact.
func (s *logScanner) checkLength(path string, synced int64) error {
	if s.intact < synced {
		return fmt.Errorf("%w: only the first %d of the %d bytes written to %s are intact", ErrDamaged, s.intact, synced, path)
	}
	return nil
}

// checkManifest returns the number of the first log whose content is not in tables. With ErrDamaged it is a lower bound.
func checkManifest(fs vfs.FS, dir string, synced syncedSizes) (firstLog uint64, err error) {
	desc, err := pebble.Peek(dir, fs)
	switch {
	case err != nil:
		return 0, err
	case !desc.Exists && synced.Logs[0].Number != 0:
		return 0, fmt.Errorf("%w: the file marker.manifest.* is missing in %s", ErrDamaged, dir)
	case !desc.Exists:
		return 0, nil
	}
	s := logScanner{onRecord: func(edit []byte) error {
		firstLog = max(firstLog, parseFirstLog(edit))
		return nil
	}}
	if err := s.scan(fs, desc.ManifestFilename); err != nil {
		return 0, err
	}
	return firstLog, s.checkLength(desc.ManifestFilename, findSize(synced.Manifests[:], parseNumber(fs.PathBase(desc.ManifestFilename))))
}

// parseFirstLog returns the field MinUnflushedLogNum of a record in a manifest, or 0. Only the comparer's name can precede it.
func parseFirstLog(edit []byte) uint64 {
	const tagComparer, tagLogNumber = 1, 2
	if len(edit) > 1 && edit[0] == tagComparer {
		edit = edit[min(2+int(edit[1]), len(edit)):]
	}
	if len(edit) == 0 || edit[0] != tagLogNumber {
		return 0
	}
	n, _ := binary.Uvarint(edit[1:])
	return n
}

func logPath(fs vfs.FS, dir string, number uint64) string {
	return fs.PathJoin(dir, fmt.Sprintf("%06d.log", number))
}

// checkLogs returns ErrDamaged if the manifest or a log that is still needed lacks something that was synced.
func checkLogs(fs vfs.FS, dir string, synced syncedSizes) error {
	if synced == (syncedSizes{}) {
		return nil
	}
	first, err := checkManifest(fs, dir, synced)
	for _, log := range synced.Logs {
		if err == nil && log.Number >= max(first, 1) {
			s, path := logScanner{number: uint32(log.Number)}, logPath(fs, dir, log.Number)
			if err = s.scan(fs, path); err == nil {
				err = s.checkLength(path, log.Size)
			}
		}
	}
	return err
}
