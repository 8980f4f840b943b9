package meta

import (
	"bytes"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io/fs"
	"path/filepath"

	"github.com/mqadmin/mqadmin/internal/storage/atomicfile"
	"github.com/mqadmin/mqadmin/internal/storage/quarantine"
)

// CheckOverlay removes the damaged frames from the journal, which Open would take for its end. No other member has the journal.
func (r *Repair) CheckOverlay() error {
	disk, path := r.Disk.FS(), filepath.Join(r.Dir, journalFile)
	b, err := atomicfile.Read(disk, path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	if len(b) > len(journalStartV06) && bytes.HasPrefix(b, []byte(journalMagic)) && b[journalHeader-1] > journalFormatV06 {
		return nil // a newer version may have written it, so Open refuses it
	}
	intact, hasGap := salvageJournal(b)
	switch {
	case bytes.Equal(intact, b):
		return nil
	case hasGap:
		r.Logger.Error("some changes that this node accepted without a quorum are lost because of a damaged file; check the disk", "file", path)
		if err := r.OnLoss(); err != nil {
			return err
		}
		if atomicfile.Replace(disk, path+".damaged", b) == nil {
			_ = quarantine.Keep(disk, r.Dir, path+".damaged", journalFile, r.KeepBytes) // the repair does not depend on it
		}
	case len(intact) < len(b):
		r.Logger.Warn("the last change that this node accepted without a quorum is incomplete and is dropped; "+
			"this is harmless after a crash, and otherwise means that the file is damaged", "file", path)
	}
	return atomicfile.Replace(disk, path, intact)
}

// salvageJournal returns a journal with the intact frames of b, and whether one of them follows a damaged frame.
func salvageJournal(b []byte) (intact []byte, hasGap bool) {
	intact = []byte(findJournalStart(b))
	hasSkipped := false
	b = b[min(len(intact), len(b)):]
	for len(b) >= frameHeader {
		size := uint64(frameHeader) + uint64(binary.BigEndian.Uint32(b))
		if size > uint64(len(b)) {
			break
		}
		if size > frameHeader && crc32.Checksum(b[frameHeader:size], crc32.MakeTable(crc32.Castagnoli)) == binary.BigEndian.Uint32(b[4:]) {
			intact, hasGap = append(intact, b[:size]...), hasSkipped
		} else {
			hasSkipped = true
		}
		b = b[size:]
	}
	return intact, hasGap
}
