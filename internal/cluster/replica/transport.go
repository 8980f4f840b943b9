package replica

import (
	"bufio"
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"slices"
	"time"

	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// A log travels on a connection that the primary dials, one request at a time.

// requestTimeout limits the first attempt at a request to the holder, other than a snapshot. It begins again whenever a part of the
// request arrives; see peer.Port.DialReplica.
const requestTimeout = 10 * time.Second

// receiver is the holder's end of a log.
type receiver interface {
	// applyEntries returns nil if the replica has the entries that follow an index, and all before them. It does not keep the list.
	applyEntries(after uint64, list []msgstore.Changes) error
	// keepDeferred keeps a deferred commit in memory.
	keepDeferred(c msgstore.Changes)
	// installSnapshot replaces the replica with an archive that has the entries up to index.
	installSnapshot(index uint64, archive *io.LimitedReader) error
}

var (
	// errGap means that the holder needs a snapshot.
	errGap = errors.New("the holder lacks earlier entries")
	// errHolderDisk stands for any other error of receiver.applyEntries.
	errHolderDisk = errors.New("the node cannot write to its disk; see its log")
)

// snapshotBytesPerTimeout returns how many bytes of a snapshot earn one requestTimeout. The number of timeouts is rounded down,
// so a quarter of the rate leaves at least twice the time needed.
func snapshotBytesPerTimeout(bytesPerSecond int64) int64 {
	const most = 256 << 10
	if bytesPerSecond == 0 {
		return most
	}
	return int64(min(float64(bytesPerSecond)*requestTimeout.Seconds()/4, most))
}

// connect returns a sender whose requests end at the latest with ctx.
func (s *stream) connect(ctx context.Context) (*frameSender, error) {
	c, err := s.dial(ctx)
	if err != nil {
		return nil, err
	}
	frames := newFrameSender(bind(ctx, c))
	frames.bodies = shortener{cache: s.primary.cfg.Bodies, holder: s.holder}
	frames.timeout = s.requestLimit.Scale(requestTimeout)
	return frames, nil
}

// dial connects to the holder. The connection begins with the id of the log, so that it cannot reach the follower of another one.
func (s *stream) dial(ctx context.Context) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	c, err := s.primary.cfg.Port.DialReplica(ctx, s.holder)
	if err != nil {
		return nil, err
	}
	if _, err := c.Write(binary.BigEndian.AppendUint64(nil, s.id)); err != nil {
		return nil, errors.Join(err, c.Close())
	}
	return c, nil
}

// boundConn is a connection that is closed at the latest when a context ends, which ends the request on it.
type boundConn struct {
	net.Conn
	release func() bool
}

func bind(ctx context.Context, c net.Conn) net.Conn {
	return boundConn{c, context.AfterFunc(ctx, func() { c.Close() })}
}

func (c boundConn) Close() error {
	c.release()
	return c.Conn.Close()
}

// A request is a header and a body. All numbers have eight bytes and are big-endian. The version is that of the cluster port.
//
//	kindEntries       the index that the entries follow, the size of the body; then each entry after its size
//	kindSnapshot      the index of the last entry in the archive, the size of the body; then the archive
//	kindDeferred      0, the size of the body; then a deferred commit. It is answered only if it fails
//	kindShortEntries  like kindEntries, for entries that may lack bodies; see bodies.go
//
// An answer is one byte, so a read that is interrupted leaves no part of it. After answerFailed, the holder
// sends the reason and closes the connection.
const (
	kindEntries      = 1
	kindSnapshot     = 2
	kindDeferred     = 3
	kindShortEntries = 4

	answerStored = 1
	answerGap    = 2
	answerFailed = 3 // alone for errHolderDisk; otherwise a text for the log follows
	answerNoBody = 4
)

const (
	numberBytes = 8
	headerBytes = 1 + 2*numberBytes
	// frameBuffer is the size of a TLS record.
	frameBuffer    = 16 << 10
	maxReasonBytes = 4 << 10
)

var errInvalidFrame = errors.New("the node has sent an invalid frame")

// frameSender is the primary's end of a log. After an error other than errGap and errNoBody it can only be closed.
type frameSender struct {
	conn    net.Conn
	w       *bufio.Writer // keeps its first error, which Flush returns
	timeout time.Duration // see requestTimeout
	bodies  shortener
	short   []shortEntry // memory for the entries of a request
}

func newFrameSender(c net.Conn) *frameSender {
	return &frameSender{conn: c, w: bufio.NewWriterSize(c, frameBuffer), timeout: requestTimeout}
}

func (s *frameSender) close() { s.conn.Close() }

// sendEntries returns when the holder has stored the entries that follow an index.
func (s *frameSender) sendEntries(after uint64, list []msgstore.Changes) error {
	s.conn.SetDeadline(time.Now().Add(s.timeout))
	if err := s.writeEntries(after, list); err != nil {
		return err
	}
	return s.readAnswer()
}

func (s *frameSender) writeEntries(after uint64, list []msgstore.Changes) error {
	if len(list) > 0 && !slices.ContainsFunc(list, func(c msgstore.Changes) bool { return !c.IsOfJournal() }) {
		return s.writeShortEntries(after, list)
	}
	var size int64
	for _, c := range list {
		size += numberBytes + int64(len(c))
	}
	s.writeHeader(kindEntries, after, size)
	for _, c := range list {
		s.writeNumber(uint64(len(c)))
		_, _ = s.w.Write(c)
	}
	return s.w.Flush()
}

func (s *frameSender) writeShortEntries(after uint64, list []msgstore.Changes) error {
	s.short = slices.Grow(s.short[:0], len(list))[:len(list)]
	var size int64
	for i, c := range list {
		s.bodies.shorten(&s.short[i], c)
		size += numberBytes + int64(s.short[i].size())
	}
	s.writeHeader(kindShortEntries, after, size)
	for _, e := range s.short {
		s.writeNumber(uint64(e.size()))
		s.writeNumber(uint64(len(e.table)))
		_, _ = s.w.Write(e.table)
		for _, part := range e.parts {
			_, _ = s.w.Write(part)
		}
		clear(e.parts) // they would keep the memory of the commit
	}
	return s.w.Flush()
}

func (s *frameSender) writeDeferred(c msgstore.Changes) error {
	s.writeHeader(kindDeferred, 0, int64(len(c)))
	_, _ = s.w.Write(c)
	return s.w.Flush()
}

// sendSnapshot returns when the holder has installed an archive with the entries up to index.
func (s *frameSender) sendSnapshot(index uint64, archive io.Reader, size, bytesPerSecond int64) error {
	timeouts := min(size/snapshotBytesPerTimeout(bytesPerSecond), int64(math.MaxInt64/s.timeout))
	s.conn.SetDeadline(time.Now().Add(s.timeout * time.Duration(max(timeouts, 1))))
	s.writeHeader(kindSnapshot, index, size)
	if _, err := io.CopyN(s.w, archive, size); err != nil {
		return err
	}
	if err := s.w.Flush(); err != nil {
		return err
	}
	return s.readAnswer()
}

func (s *frameSender) writeHeader(kind byte, index uint64, size int64) {
	_ = s.w.WriteByte(kind)
	s.writeNumber(index)
	s.writeNumber(uint64(size))
}

func (s *frameSender) writeNumber(n uint64) {
	_, _ = s.w.Write(binary.BigEndian.AppendUint64(s.w.AvailableBuffer(), n))
}

// readAnswer may be called again after os.ErrDeadlineExceeded.
func (s *frameSender) readAnswer() error {
	var answer [1]byte
	if _, err := io.ReadFull(s.conn, answer[:]); err != nil {
		return err
	}
	err := s.decodeAnswer(answer[0])
	s.bodies.recordAnswer(err)
	return err
}

func (s *frameSender) decodeAnswer(answer byte) error {
	switch answer {
	case answerStored:
		return nil
	case answerGap:
		return errGap
	case answerNoBody:
		return errNoBody
	case answerFailed:
		reason, _ := io.ReadAll(io.LimitReader(s.conn, maxReasonBytes))
		if len(reason) == 0 {
			return errHolderDisk
		}
		return errors.New(string(reason))
	}
	return errInvalidFrame
}

// frameServer is the holder's end of one connection.
type frameServer struct {
	r  *bufio.Reader
	to receiver
	// body is reused for the entries of each request.
	body   bytes.Buffer
	bodies restorer
}

// serveFrames applies and answers requests on the calling goroutine, until one of them or the connection fails.
func serveFrames(c io.ReadWriter, to receiver, bodies restorer) {
	s := frameServer{r: bufio.NewReaderSize(c, frameBuffer), to: to, bodies: bodies}
	for {
		var header [headerBytes]byte
		if _, err := io.ReadFull(s.r, header[:]); err != nil {
			return
		}
		result := s.handleRequest(header)
		if header[0] == kindDeferred && result == nil {
			continue
		}
		answer := encodeAnswer(result)
		if _, err := c.Write(answer); err != nil || answer[0] == answerFailed {
			return
		}
	}
}

func encodeAnswer(result error) []byte {
	switch {
	case result == nil:
		return []byte{answerStored}
	case errors.Is(result, errGap):
		return []byte{answerGap}
	case errors.Is(result, errNoBody):
		return []byte{answerNoBody}
	case errors.Is(result, errHolderDisk):
		return []byte{answerFailed}
	}
	return append([]byte{answerFailed}, result.Error()...)
}

func (s *frameServer) handleRequest(header [headerBytes]byte) error {
	kind, index := header[0], binary.BigEndian.Uint64(header[1:])
	size := int64(binary.BigEndian.Uint64(header[1+numberBytes:]))
	switch {
	case size < 0:
	case kind == kindEntries || kind == kindShortEntries:
		return s.receiveEntries(index, size, kind == kindShortEntries)
	case kind == kindDeferred && size <= maxLoanBytes:
		c := make(msgstore.Changes, size)
		_, err := io.ReadFull(s.r, c)
		if err == nil {
			s.to.keepDeferred(c)
		}
		return err
	case kind == kindSnapshot:
		archive := &io.LimitedReader{R: s.r, N: size}
		defer io.Copy(io.Discard, archive) //nolint:errcheck // the primary reads the answer only when it has sent everything
		return s.to.installSnapshot(index, archive)
	}
	return fmt.Errorf("invalid request of kind %d with %d bytes", kind, size)
}

func (s *frameServer) receiveEntries(after uint64, size int64, isShort bool) error {
	if size == 0 && s.body.Len() == 0 { // after two empty requests the primary is idle, so the memory of its largest one is released
		s.body, s.bodies.restored = bytes.Buffer{}, nil
	}
	s.body.Reset()
	if _, err := io.CopyN(&s.body, s.r, size); err != nil { // the buffer grows with the data, not with the header
		return err
	}
	list, err := splitEntries(s.body.Bytes())
	s.bodies.restored = s.bodies.restored[:0]
	for i := 0; isShort && i < len(list) && err == nil; i++ {
		list[i], err = s.bodies.restore(list[i])
	}
	if err != nil {
		return err
	}
	if err = s.to.applyEntries(after, list); err != nil && !errors.Is(err, errGap) {
		return errHolderDisk
	}
	return err
}

func splitEntries(body []byte) (list []msgstore.Changes, err error) {
	for len(body) >= numberBytes {
		size, rest := binary.BigEndian.Uint64(body), body[numberBytes:]
		if size > uint64(len(rest)) {
			break
		}
		list, body = append(list, rest[:size:size]), rest[size:]
	}
	if len(body) > 0 {
		return nil, errors.New("the entries of a request do not match its size")
	}
	return list, nil
}
