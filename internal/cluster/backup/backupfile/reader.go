package backupfile

import (
	"bufio"
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"hash"
	"io"

	"github.com/klauspost/compress/zstd"
	"google.golang.org/protobuf/proto"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cluster/clusterpb"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/metapb"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// InvalidError is returned by Read if the file is not a complete and intact backup that this version can read.
type InvalidError struct{ text string }

// Error returns a sentence about the file.
func (e *InvalidError) Error() string { return e.text }

func damaged(cause string, args ...any) error {
	return &InvalidError{"the backup file is damaged: " + fmt.Sprintf(cause, args...)}
}

// Visitor receives the records of a file. Each function may be nil. An error ends Read, which returns it.
type Visitor struct {
	OnProvision func(*metapb.Provision) error
	OnRetained  func(*message.Message) error
	OnSession   func(Session) error
	// OnQueued may get the same *message.Message several times, and must not change it.
	OnQueued func(Queued) error
}

// Read reads a whole file and returns its contents. The checksum is at the end, so a caller that changes anything has to
// read the file twice.
func Read(in io.Reader, v Visitor) (*pb.BackupContents, error) {
	file := &summingReader{in: bufio.NewReaderSize(in, 64<<10), sum: sha256.New()}
	if err := file.readFormat(); err != nil {
		return nil, err
	}
	z, err := zstd.NewReader(file, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(window))
	if err != nil {
		return nil, err
	}
	defer z.Close()
	records, d := bufio.NewReader(z), decoder{format: file.format, visitor: v}
	var buffer bytes.Buffer
	for !d.hasEnded() {
		record, err := readRecord(records, &buffer)
		if err != nil {
			return nil, file.explain(err)
		}
		if err := d.decode(record); err != nil {
			return nil, err
		}
	}
	switch _, err := records.ReadByte(); {
	case err == nil:
		return nil, damaged("it has data after its last record")
	case !errors.Is(err, io.EOF) || file.failure != nil:
		return nil, file.explain(err)
	}
	if stored, _ := file.in.Peek(sha256.Size + 1); !bytes.Equal(stored, file.sum.Sum(nil)) {
		return nil, damaged("its checksum is wrong")
	}
	d.contents.FileBytes = file.size + sha256.Size
	return d.contents, nil
}

func readRecord(in *bufio.Reader, buffer *bytes.Buffer) (*clusterpb.BackupRecord, error) {
	size, err := binary.ReadUvarint(in)
	if err != nil {
		return nil, err
	}
	if size > maxRecord {
		return nil, fmt.Errorf("a record has %d bytes", size)
	}
	buffer.Reset()
	if _, err := io.CopyN(buffer, in, int64(size)); err != nil { // the buffer grows only as far as there is data
		return nil, err
	}
	record := &clusterpb.BackupRecord{}
	return record, proto.Unmarshal(buffer.Bytes(), record)
}

// summingReader reads a file up to its checksum, and computes the checksum of these bytes.
type summingReader struct {
	in      *bufio.Reader
	sum     hash.Hash
	size    uint64
	format  byte  // set by readFormat
	failure error // of the underlying reader
}

func (r *summingReader) Read(b []byte) (int, error) {
	ahead, err := r.in.Peek(min(len(b)+sha256.Size, r.in.Size()))
	if err != nil && !errors.Is(err, io.EOF) {
		r.failure = err
		return 0, err
	}
	if len(ahead) <= sha256.Size && err != nil {
		return 0, io.EOF
	}
	n := copy(b, ahead[:len(ahead)-sha256.Size])
	r.sum.Write(b[:n])
	r.size += uint64(n)
	return r.in.Discard(n)
}

// readFormat checks the first bytes, and names the usual mistakes.
func (r *summingReader) readFormat() error {
	head, err := r.in.Peek(len(magic) + 1)
	switch {
	case err != nil && !errors.Is(err, io.EOF):
		return err
	case len(head) == 0:
		return &InvalidError{"the file is empty"}
	case bytes.HasPrefix([]byte(magic), head):
		return r.explain(io.EOF)
	case bytes.HasPrefix(head, []byte("\x1f\x8b")):
		return &InvalidError{"the file is compressed with gzip; decompress it first"}
	case bytes.HasPrefix(head, []byte("\xff\xfeM\x00Q\x00")), bytes.HasPrefix(head, []byte("\xef\xbb\xbfMQ")):
		return &InvalidError{"the backup file was converted to text, probably by a redirection in PowerShell, and cannot be read"}
	case !bytes.HasPrefix(head, []byte(magic)):
		return &InvalidError{`the file is not a backup from "mqadmin backup"`}
	case head[len(magic)] == 0 || head[len(magic)] > format:
		return &InvalidError{fmt.Sprintf("the backup file has format %d, but this version reads only formats up to %d; use a newer version",
			head[len(magic)], format)}
	}
	r.format = head[len(magic)]
	if _, err := io.CopyN(io.Discard, r, int64(len(head))); err != nil {
		return r.explain(err)
	}
	return nil
}

// explain returns the error of Read for an error from the stream of records.
func (r *summingReader) explain(err error) error {
	switch {
	case r.failure != nil:
		return r.failure
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
		return &InvalidError{"the backup file is truncated"}
	}
	return damaged("%v", err)
}

// JoinParts returns a reader of a file that arrives in parts. next returns io.EOF after the last part.
func JoinParts(next func() ([]byte, error)) io.Reader { return &partReader{next: next} }

type partReader struct {
	next func() ([]byte, error)
	rest []byte
	err  error
}

func (r *partReader) Read(b []byte) (int, error) {
	for len(r.rest) == 0 {
		if r.err != nil {
			return 0, r.err
		}
		r.rest, r.err = r.next()
	}
	n := copy(b, r.rest)
	r.rest = r.rest[n:]
	return n, nil
}
