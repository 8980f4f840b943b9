package journal

import (
	"errors"
	"syscall"
	"unsafe"

	"github.com/cockroachdb/pebble/v2/vfs"
)

const (
	// blockBytes is the alignment that direct writes need, for their memory, offset and size.
	blockBytes  = 4 << 10
	bufferBytes = 512 << 10
	// A write below smallWrite that makes the file grow is followed by up to maxGrowth zeros. The sync of a file with a constant
	// size does not wait for the journal of the file system, which takes most of the time of a small write.
	smallWrite = 16 << 10
	maxGrowth  = 256 << 10
)

// writer appends to a file in whole blocks, as direct I/O requires. It fills the last block with zeros, and the next write repeats that
// block with the new bytes added. For example, after 5,000 bytes the file has two blocks of 4,096, and the buffer keeps the 904 bytes of
// the second.
type writer struct {
	file     vfs.File // nil between two segments
	isDirect bool
	// buffer has the content of the file from offset on, including the bytes that have not been written yet. Its memory is aligned to a
	// block, and its capacity is always bufferBytes.
	buffer []byte
	// offset is always a multiple of blockBytes.
	offset int64
	// written is the number of bytes at the start of buffer that are in the file already. It is less than blockBytes.
	written int
	// fileBytes is the size of the file. It includes the zeros or the old content that follow the last frame.
	fileBytes int64
}

// open makes the writer begin at the start of a file. fileBytes is 0 for a new file, and otherwise the size of the reused one.
func (w *writer) open(o Options, path string, fileBytes int64) error {
	file, err := o.FS.OpenReadWrite(path, vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	if w.buffer == nil {
		w.buffer = makeAligned(bufferBytes)
	}
	*w = writer{file: file, isDirect: o.IsDirect && setDirect(file, true), buffer: w.buffer[:0], fileBytes: fileBytes}
	return nil
}

func makeAligned(size int) []byte {
	b := make([]byte, size+blockBytes)
	skipped := -int(uintptr(unsafe.Pointer(&b[0]))) & (blockBytes - 1)
	return b[skipped : skipped : skipped+size]
}

// add copies bytes to the buffer, and writes it whenever it is full.
func (w *writer) add(parts ...[]byte) error {
	for _, p := range parts {
		for len(p) > 0 {
			n := min(len(p), cap(w.buffer)-len(w.buffer))
			w.buffer, p = append(w.buffer, p[:n]...), p[n:]
			if len(w.buffer) < cap(w.buffer) {
				continue
			}
			if err := w.flush(); err != nil {
				return err
			}
		}
	}
	return nil
}

func (w *writer) flush() error {
	used := len(w.buffer)
	if used == w.written {
		return nil
	}
	size := (used + blockBytes - 1) &^ (blockBytes - 1)
	if size <= smallWrite && w.offset+int64(size) > w.fileBytes {
		size += int(min(w.offset, maxGrowth))
	}
	clear(w.buffer[used:size])
	if err := w.writeBlocks(w.buffer[:size]); err != nil {
		return err
	}
	w.fileBytes = max(w.fileBytes, w.offset+int64(size))
	full := used &^ (blockBytes - 1)
	w.offset += int64(full)
	w.buffer = append(w.buffer[:0], w.buffer[full:used]...)
	w.written = len(w.buffer)
	return nil
}

func (w *writer) writeBlocks(b []byte) error {
	_, err := w.file.WriteAt(b, w.offset)
	if w.isDirect && errors.Is(err, syscall.EINVAL) && setDirect(w.file, false) { // the file system needs a larger alignment
		w.isDirect = false
		_, err = w.file.WriteAt(b, w.offset)
	}
	return err
}

// sync writes the buffer and waits for the disk. A direct write needs that too, because the disk has a cache of its own.
func (w *writer) sync() error {
	if err := w.flush(); err != nil {
		return err
	}
	return w.file.SyncData()
}

func (w *writer) close() (err error) {
	if w.file != nil {
		err, w.file = w.file.Close(), nil
	}
	return err
}
