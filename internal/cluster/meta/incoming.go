package meta

import (
	"errors"
	"io"
	"time"

	"github.com/hashicorp/raft"
)

// snapshotSilence is how long the sender of a snapshot may send nothing.
const snapshotSilence = 5 * time.Second

var errSilentSender = errors.New("the node that was sending a metadata snapshot stopped responding")

// A snapshot that another member sends is read by Raft on the goroutine that votes, applies and stops,
// and its transport has no deadline. So a sender that hangs would block this member too. wrapSnapshot
// lets Raft read through a pipe, which fails after snapshotSilence, and when this node is stopped.

// timedReader fires a timer during a read that takes too long.
type timedReader struct {
	io.Reader
	silence *time.Timer
}

// Read implements io.Reader.
func (t timedReader) Read(b []byte) (int, error) {
	t.silence.Reset(snapshotSilence)
	defer t.silence.Stop()
	return t.Reader.Read(b)
}

// wrapSnapshot replaces the reader of a snapshot. After the answer the transport reads the next request
// from the same connection. So the answer to an abandoned snapshot waits until its remaining bytes have
// arrived, or the connection has ended.
func (t *transport) wrapSnapshot(rpc raft.RPC) raft.RPC {
	if _, ok := rpc.Command.(*raft.InstallSnapshotRequest); !ok {
		return rpc
	}
	r, w := io.Pipe()
	from := timedReader{rpc.Reader, time.AfterFunc(snapshotSilence, func() { _ = w.CloseWithError(errSilentSender) })}
	read := make(chan struct{})
	go func() {
		defer close(read)
		_, err := io.Copy(w, from)
		_ = w.CloseWithError(err)
		_, _ = io.Copy(io.Discard, from)
	}()
	answer, waits := make(chan raft.RPCResponse, 1), rpc.RespChan
	rpc.Reader, rpc.RespChan = r, answer
	go func() {
		var a raft.RPCResponse
		select {
		case a = <-answer: // Raft does not read r any more
		case <-t.stopping:
			_ = w.CloseWithError(raft.ErrRaftShutdown)
			a = <-answer
		}
		_ = r.Close()
		<-read
		waits <- a
	}()
	return rpc
}
