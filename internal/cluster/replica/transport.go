package replica

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
	"google.golang.org/grpc/status"

	"github.com/mqadmin/mqadmin/internal/base/backoff"
	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/cluster/clusterpb"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// The pauses between two attempts to reach the holder.
const (
	minRetry = 50 * time.Millisecond
	maxRetry = 2 * time.Second
)

// callTimeout limits a call to another node.
const callTimeout = time.Second

// transport is the raft.Transport of the owner. Raft commits an entry as soon as its only voter has it, so the transport
// tells the gate what the holder has accepted.
type transport struct {
	*raft.NetworkTransport
	s        *stream
	requests chan raft.RPC
	// isHeld: the holder has agreed to follow the log, and no request has failed since.
	isHeld atomic.Bool
	// pause is the time.Duration before the next attempt.
	pause atomic.Int64
}

// Consumer implements raft.Transport.
func (t *transport) Consumer() <-chan raft.RPC { return t.requests }

// requestElection makes Raft elect the owner as soon as it runs.
func (t *transport) requestElection() {
	header := raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(ownerID), Addr: []byte(ownerID)}
	t.requests <- raft.RPC{Command: &raft.TimeoutNowRequest{RPCHeader: header}, RespChan: make(chan raft.RPCResponse, 1)}
}

// AppendEntries implements raft.Transport.
func (t *transport) AppendEntries(id raft.ServerID, at raft.ServerAddress, req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	if isHeartbeat := req.PrevLogEntry == 0 && len(req.Entries) == 0; isHeartbeat { // a non-voter needs none
		resp.Term, resp.Success = term, true
		return nil
	}
	if err := t.s.log.loadRequest(req); err != nil { // Raft then misses the entry too, and sends a snapshot
		return err
	}
	err := t.send(func() error { return t.NetworkTransport.AppendEntries(id, at, req, resp) })
	if err != nil || !resp.Success {
		if err == nil && resp.LastLog >= req.PrevLogEntry {
			t.fail(errors.New("the node cannot write to its disk; see its log"))
		}
		return err
	}
	t.s.log.trim(req.PrevLogEntry + uint64(len(req.Entries)))
	for _, e := range slices.Backward(req.Entries) {
		if e.Type == raft.LogCommand {
			t.s.gate.accept(msgstore.Changes(e.Data).Position())
			break
		}
	}
	t.succeed()
	if !t.s.hasSnapshot.Swap(true) { // the replica was at the seal
		t.s.gate.wake()
	}
	return nil
}

// InstallSnapshot implements raft.Transport.
func (t *transport) InstallSnapshot(id raft.ServerID, at raft.ServerAddress, req *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse, data io.Reader) error {
	t.TimeoutScale = chooseTimeoutScale(t.s.cfg.Settings().Rate) // only InstallSnapshot reads it
	err := t.NetworkTransport.InstallSnapshot(id, at, req, resp, data)
	if a, ok := data.(archive); ok && err == nil && resp.Success {
		t.s.hasSnapshot.Store(true)
		t.s.onSnapshot()
		t.s.gate.accept(a.position)
		t.succeed()
		t.s.gate.wake()
		return nil
	}
	t.fail(fmt.Errorf("the node did not receive the message store: %w", err))
	return err
}

// chooseTimeoutScale returns the number of bytes of a snapshot for which Raft allows one requestTimeout. With Raft's default,
// a snapshot at a low rate would always time out. Raft rounds down, so a quarter leaves at least twice the time needed.
func chooseTimeoutScale(bytesPerSecond int64) int {
	if bytesPerSecond == 0 {
		return raft.DefaultTimeoutScale
	}
	return int(min(float64(bytesPerSecond)*requestTimeout.Seconds()/4, raft.DefaultTimeoutScale))
}

// send makes a request until the holder answers or the stream stops. After errors Raft would pause for up to ten seconds, even if
// the holder were back.
func (t *transport) send(request func() error) error {
	for {
		if err := t.awaitHolder(); err != nil {
			return err
		}
		err := request()
		if err == nil {
			return nil
		}
		t.fail(err)
	}
}

func (t *transport) fail(err error) {
	t.isHeld.Store(false)
	t.pause.Store(int64(backoff.Next(time.Duration(t.pause.Load()), minRetry, maxRetry)))
	t.s.setFailure(err)
}

func (t *transport) succeed() {
	t.pause.Store(0)
	t.s.setFailure(nil)
}

// awaitHolder returns when the holder has agreed to follow the log. It fails only when the stream stops.
func (t *transport) awaitHolder() error {
	s, ctx := t.s, t.s.layer.ctx
	for !t.isHeld.Load() && ctx.Err() == nil {
		select {
		case <-s.begun.Done():
		case <-ctx.Done():
		}
		cadence.Pause(ctx, time.Duration(t.pause.Load()))
		if !cadence.Await(ctx, 2*minRetry, func() bool { return s.cfg.Port.IsUp(s.holder) && s.isRecorded.Load() && !s.hasEnded.Load() }) {
			break
		}
		t.CloseStreams() // they may lead to a former process of the holder
		resp, err := s.callHold(ctx)
		s.fences.record(resp.GetFence())
		switch {
		case err != nil:
			t.fail(errors.New(status.Convert(err).Message()))
		case isOutdated(s.cfg.Store, resp):
			s.isOutdated.Store(true)
			s.end()
		case resp.GetLogEnded():
			s.fences.record(cmp.Or(resp.GetFence(), &clusterpb.Fence{Log: s.id})) // an older holder names no position
			s.end()
		case resp.GetRequired() == 0: // otherwise the request was overtaken by the log
			t.isHeld.Store(true)
		}
	}
	return ctx.Err()
}

// isOutdated reports whether the replica has messages that the store has lost.
func isOutdated(store *msgstore.Store, resp *clusterpb.HoldResponse) bool {
	return uint64(store.Lineage().Copied) < resp.GetRequired()
}

// callHold asks the holder to compare the store with its replica, and to follow the log.
func (s *stream) callHold(ctx context.Context) (*clusterpb.HoldResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	conn, err := s.cfg.Port.Conn(ctx, s.holder)
	if err != nil {
		return nil, err
	}
	l := s.cfg.Store.Lineage()
	return clusterpb.NewReplicaServiceClient(conn).Hold(ctx, &clusterpb.HoldRequest{Store: uint64(l.Store), Copied: uint64(l.Copied), Log: s.id, Seal: uint64(s.seal)})
}
