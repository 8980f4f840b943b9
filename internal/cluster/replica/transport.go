package replica

import (
	"context"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"time"

	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// A log travels on a connection that the primary dials, one request at a time. The requests are those of frame.go.

// requestTimeout limits the first attempt at a request to the holder, other than a snapshot. It begins again whenever a part of the
// request arrives; see peer.Port.DialReplica.
const requestTimeout = 10 * time.Second

// receiver is the holder's end of a log.
type receiver interface {
	// applyEntries returns nil if the replica has the entries that follow an index, and all before them. It does not keep the list.
	applyEntries(after uint64, list []msgstore.Changes) error
	// keepDeferred keeps a deferred group in memory.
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
