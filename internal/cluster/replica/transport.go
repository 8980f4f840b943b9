package replica

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"time"

	"github.com/hashicorp/raft"

	"github.com/mqadmin/mqadmin/internal/observe/logging"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// A log travels in the requests of Raft's network transport. It has one writer for its whole life, so it needs no Raft instance, and
// its servers and its term are constants.
const (
	primaryID = "owner"
	holderID  = "holder"
	term      = 2
)

// requestTimeout limits one request to the holder. The transport extends it for a snapshot.
const requestTimeout = 10 * time.Second

// transport is one end of a log, and the raft.StreamLayer below it. Only the primary dials.
type transport struct {
	raft     *raft.NetworkTransport
	ctx      context.Context // ends with stop, and closes all connections
	cancel   context.CancelFunc
	dial     func(context.Context) (net.Conn, error)
	incoming chan net.Conn
}

func newTransport(dial func(context.Context) (net.Conn, error), logger *slog.Logger) *transport {
	t := &transport{dial: dial, incoming: make(chan net.Conn)}
	t.ctx, t.cancel = context.WithCancel(context.Background())
	t.raft = raft.NewNetworkTransportWithLogger(t, 1, requestTimeout, logging.DebugHCLog(logger))
	return t
}

func (t *transport) stop() { _ = t.raft.Close() } // calls Close, which cannot fail

func newHeader() raft.RPCHeader {
	return raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(primaryID), Addr: []byte(primaryID)}
}

// errGap means that the holder needs a snapshot.
var errGap = errors.New("the holder lacks earlier entries")

// sendEntries returns when the holder has stored the entries that follow an index.
func (t *transport) sendEntries(after uint64, list []msgstore.Changes) error {
	req := &raft.AppendEntriesRequest{RPCHeader: newHeader(), Term: term, PrevLogEntry: after, PrevLogTerm: term}
	for i, c := range list {
		req.Entries = append(req.Entries, &raft.Log{Index: after + 1 + uint64(i), Term: term, Type: raft.LogCommand, Data: c})
	}
	var resp raft.AppendEntriesResponse
	switch err := t.raft.AppendEntries(holderID, holderID, req, &resp); {
	case err != nil || resp.Success:
		return err
	case resp.LastLog < after:
		return errGap
	}
	return errors.New("the node cannot write to its disk; see its log")
}

// sendSnapshot returns when the holder has installed an archive with the entries up to index.
func (t *transport) sendSnapshot(index uint64, archive io.Reader, size, bytesPerSecond int64) error {
	// The transport allows one requestTimeout for this many bytes. It rounds down, so a quarter leaves at least twice the time needed.
	t.raft.TimeoutScale = raft.DefaultTimeoutScale
	if bytesPerSecond > 0 {
		t.raft.TimeoutScale = int(min(float64(bytesPerSecond)*requestTimeout.Seconds()/4, raft.DefaultTimeoutScale))
	}
	servers := []raft.Server{{ID: primaryID, Address: primaryID}, {ID: holderID, Address: holderID, Suffrage: raft.Nonvoter}}
	return t.raft.InstallSnapshot(holderID, holderID, &raft.InstallSnapshotRequest{
		RPCHeader: newHeader(), SnapshotVersion: raft.SnapshotVersionMax, Term: term, LastLogIndex: index, LastLogTerm: term,
		Configuration: raft.EncodeConfiguration(raft.Configuration{Servers: servers}), ConfigurationIndex: 1, Size: size,
	}, new(raft.InstallSnapshotResponse), archive)
}

// boundConn is a connection that is closed at the latest with its transport, which ends the requests on it.
type boundConn struct {
	net.Conn
	release func() bool
}

func (c boundConn) Close() error {
	c.release()
	return c.Conn.Close()
}

func (t *transport) bind(c net.Conn) net.Conn {
	return boundConn{c, context.AfterFunc(t.ctx, func() { c.Close() })}
}

// offer passes an accepted connection to the transport.
func (t *transport) offer(c net.Conn) {
	select {
	case t.incoming <- t.bind(c):
	case <-t.ctx.Done():
	}
}

func (t *transport) Accept() (net.Conn, error) {
	select {
	case c := <-t.incoming:
		return c, nil
	case <-t.ctx.Done():
		return nil, net.ErrClosed
	}
}

func (t *transport) Dial(_ raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(t.ctx, timeout)
	defer cancel()
	c, err := t.dial(ctx)
	if err != nil {
		return nil, err
	}
	return t.bind(c), nil
}

func (t *transport) Close() error {
	t.cancel()
	return nil
}

func (*transport) Addr() net.Addr { return &net.UnixAddr{Name: "replica"} }
