package meta

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"
	"google.golang.org/protobuf/proto"

	"github.com/mqadmin/mqadmin/internal/cluster/meta/metapb"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/storage/atomicfile"
	"github.com/mqadmin/mqadmin/internal/storage/quarantine"
)

// The overlay journal begins with the magic and a format byte. Frames follow: length and CRC-32C,
// four bytes each, big endian, and an encoded Command.
const (
	journalMagic  = "MQOVLY"
	journalHeader = len(journalMagic) + 1
	frameHeader   = 8
	// maxFrame bounds one command, as maxRecord does in a snapshot.
	maxFrame = 257 << 20
)

// Both formats have the same frames. A node uses the second one while its cluster has state.LevelV06, to keep release 0.5.0 from
// starting. As a single node, that release notices the level only after it has deleted the queues of all newer sessions. It would
// repair a file that ends with the format byte, so an empty frame follows.
const (
	journalFormatV06 = 2
	journalStart     = journalMagic + "\x01"
	journalStartV06  = journalMagic + "\x02\x00\x00\x00\x00\x00\x00\x00\x00"
)

// findJournalStart returns the bytes that should precede the commands in a file.
func findJournalStart(b []byte) string {
	if len(b) >= journalHeader && b[journalHeader-1] == journalFormatV06 {
		return journalStartV06
	}
	return journalStart
}

var errJournal = errors.New("the file that holds the changes made during a netsplit has an unknown format")

// journal is the file of the overlay. It keeps the commands that were answered without a quorum until a quorum has committed them, so
// that they survive a restart. Store.applyMu guards it. It is unrelated to the journal of the message store.
type journal struct {
	fs    vfs.FS
	path  string
	start string // journalStart or journalStartV06
	// file is nil if it is longer than size, or if its content may not be on disk. Then its valid part is
	// written anew before anything is appended.
	file vfs.File
	size int64 // of the valid part
	// unwritten is the valid part after a rewrite has failed. The file then has either that or its former content.
	unwritten     []byte
	compactedSize int64 // size after the last compaction
}

// openJournal opens or creates the journal and returns its commands. It cuts off an incomplete
// frame at the end, whose command was never answered.
func openJournal(fs vfs.FS, path string) (*journal, []*metapb.Command, error) {
	b, err := atomicfile.Read(fs, path)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, nil, fmt.Errorf("opening overlay journal: %w", err)
	}
	commands, good, err := decodeJournal(b)
	if err != nil {
		return nil, nil, fmt.Errorf("opening overlay journal: %w", err)
	}
	j := &journal{fs: fs, path: path, start: findJournalStart(b)}
	if good == 0 {
		return j, nil, j.rewrite([]byte(j.start))
	}
	return j, commands, j.rewrite(b[:good])
}

// decodeJournal decodes the file and returns the length of its valid part.
func decodeJournal(b []byte) (commands []*metapb.Command, good int, err error) {
	header := []byte(findJournalStart(b))
	if len(b) < len(header) && bytes.HasPrefix(header, b) {
		return nil, 0, nil // the header is incomplete
	}
	if !bytes.HasPrefix(b, header) {
		return nil, 0, errJournal
	}
	good = len(header)
	for {
		rest := b[good:]
		if len(rest) < frameHeader {
			return commands, good, nil
		}
		n := binary.BigEndian.Uint32(rest)
		if n > maxFrame || uint64(len(rest)-frameHeader) < uint64(n) {
			return commands, good, nil
		}
		body := rest[frameHeader : frameHeader+int(n)]
		if crc32.Checksum(body, crc32.MakeTable(crc32.Castagnoli)) != binary.BigEndian.Uint32(rest[4:]) {
			return commands, good, nil
		}
		c, err := state.DecodeCommand(body)
		if err != nil {
			return nil, 0, err
		}
		commands = append(commands, c)
		good += frameHeader + int(n)
	}
}

// appendFrames appends the encoding of commands to out.
func appendFrames(out []byte, commands []*metapb.Command) ([]byte, error) {
	size := 0
	for _, c := range commands {
		size += frameHeader + proto.Size(c)
	}
	out = slices.Grow(out, size) // growing in steps would hold a large journal twice
	for _, c := range commands {
		b, err := proto.Marshal(c)
		if err != nil {
			return nil, fmt.Errorf("writing overlay journal: %w", err)
		}
		out = binary.BigEndian.AppendUint32(out, uint32(len(b)))
		out = binary.BigEndian.AppendUint32(out, crc32.Checksum(b, crc32.MakeTable(crc32.Castagnoli)))
		out = append(out, b...)
	}
	return out, nil
}

// append writes commands to disk.
func (j *journal) append(commands []*metapb.Command) error {
	out, err := appendFrames(nil, commands)
	if len(out) == 0 {
		return err
	}
	if err := j.repair(); err != nil {
		return err
	}
	_, err = j.file.WriteAt(out, j.size)
	if err == nil {
		err = j.file.Sync()
	}
	if err != nil {
		return fmt.Errorf("writing overlay journal: %w", errors.Join(err, j.close()))
	}
	j.size += int64(len(out))
	return nil
}

// repair writes the valid part again if a write has failed.
func (j *journal) repair() error {
	switch {
	case j.file != nil:
		return nil
	case j.unwritten != nil:
		return j.rewrite(j.unwritten)
	}
	b, err := atomicfile.Read(j.fs, j.path)
	if err != nil {
		return err
	}
	return j.rewrite(b[:min(int64(len(b)), j.size)])
}

// replace makes commands the only ones in the file.
func (j *journal) replace(commands []*metapb.Command) error {
	content, err := appendFrames([]byte(j.start), commands)
	if err != nil {
		return err
	}
	j.compactedSize = int64(len(content))
	return j.rewrite(content)
}

// clear deletes all commands, and takes the format for a level. If it fails, the remaining commands do no harm, because the cluster
// has them.
func (j *journal) clear(level uint32) error {
	start := journalStart
	if level >= state.LevelV06 {
		start = journalStartV06
	}
	if j.start == start && j.size == int64(len(start)) && j.unwritten == nil {
		return nil
	}
	j.start = start
	return j.replace(nil)
}

// rewrite replaces the content of the file.
func (j *journal) rewrite(content []byte) error {
	j.size, j.unwritten = int64(len(content)), content
	err := errors.Join(j.close(), atomicfile.Replace(j.fs, j.path, content))
	if err == nil {
		j.file, err = j.fs.OpenReadWrite(j.path, vfs.WriteCategoryUnspecified)
	}
	if err != nil {
		return fmt.Errorf("rewriting overlay journal: %w", err)
	}
	j.unwritten = nil
	return nil
}

func (j *journal) close() error {
	f := j.file
	j.file = nil
	if f == nil {
		return nil
	}
	return f.Close()
}

// reviveJournal returns ops for the journal of a former process. Each registration that is still open also gets a command
// that ends it, because its connection ended with that process.
func reviveJournal(commands []*metapb.Command, wall int64) []*op {
	var out []*op
	for _, c := range commands {
		if w := c.GetRegister().GetWill(); w != nil {
			w.Orphaned = true
		}
		out = append(out, &op{cmd: c, withoutQuorum: true, journalled: true})
	}
	ended, released := map[message.SessionID]bool{}, map[uint64]bool{}
	for _, c := range slices.Backward(commands) { // the last registration of each session counts
		released[c.GetRelease().GetEpoch().GetIndex()] = true
		r := c.GetRegister()
		id := message.SessionID{Mountpoint: r.GetMountpoint(), ClientID: r.GetClient()}
		if r == nil || ended[id] {
			continue
		}
		ended[id] = true
		if released[state.OverlayIndex(c.GetStamp())] { // a second end would restart the expiry
			continue
		}
		end := state.NewCommand(&metapb.Release{
			Mountpoint: id.Mountpoint, Client: id.ClientID, Epoch: &metapb.Epoch{Index: state.OverlayIndex(c.GetStamp())},
			Durable: r.GetDurable(), Expiry: r.GetExpiry(), At: wall,
		})
		end.Origin = c.GetOrigin()
		end.Stamp = c.GetStamp() + 1
		end.Wall = wall
		end.Overlay = true
		out = append(out, &op{withoutQuorum: true, journalled: true, cmd: end})
	}
	return out
}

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
