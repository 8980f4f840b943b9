package meta

import (
	"errors"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/mqadmin/mqadmin/internal/base/latch"
)

// preVoter is a transport that supports pre-votes, as both transports of the Raft library do.
type preVoter interface {
	raft.Transport
	raft.WithPreVote
}

// transport connects the caller's transport to one Raft instance. The caller's transport outlives
// the instance, which would otherwise close it. transport also accepts requests from this node
// itself, delays requests to unreachable members (awaitContact), and informs the others of the commit
// index (announceCommit).
type transport struct {
	preVoter
	raftNode atomic.Pointer[raftNode] // set once Raft runs
	rpcs     chan raft.RPC
	stopping chan struct{} // closed when Raft is about to be stopped
	wg       latch.Tasks
	// witnessStood is woken when a witness that would vote for this node asks for a pre-vote.
	witnessStood latch.Changes

	mu        sync.Mutex // guards the fields below
	committed uint64     // index
	followers map[raft.ServerID]*follower
}

// follower is what the transport of a leader has learned about another member from the requests that Raft sends to it.
type follower struct {
	id      raft.ServerID
	address raft.ServerAddress
	// answeredAt is when the latest answered request was sent.
	answeredAt time.Time
	// unreachable: the member did not answer the last heartbeat.
	unreachable bool
	// hasFailedTransfer: the member did not take over the leadership, and has accepted no entry since.
	hasFailedTransfer bool
	// lastAccepted refers to the last entry that the member has accepted: the next request would
	// start behind it.
	lastAccepted raft.AppendEntriesRequest
	// knownCommit is the commit index that the member has received.
	knownCommit uint64
	notifying   bool // a goroutine of notify is sending the commit index
}

// follower returns the record of a member. The caller holds mu.
func (t *transport) follower(id raft.ServerID) *follower {
	f := t.followers[id]
	if f == nil {
		f = &follower{id: id}
		t.followers[id] = f
	}
	return f
}

func newTransport(t raft.Transport) (*transport, error) {
	p, ok := t.(preVoter)
	if !ok {
		return nil, errors.New("raft transport does not support pre-vote")
	}
	l := &transport{preVoter: p, rpcs: make(chan raft.RPC), stopping: make(chan struct{}), followers: map[raft.ServerID]*follower{}}
	return l, nil
}

// attach passes requests to a running Raft instance from now on.
func (t *transport) attach(n *raftNode) {
	t.raftNode.Store(n)
	t.wg.Go(t.forwardRPCs)
}

// forwardRPCs passes requests of other members to Raft.
func (t *transport) forwardRPCs() {
	for {
		select {
		case rpc := <-t.preVoter.Consumer():
			if err := t.checkRequest(rpc); err != nil {
				rpc.Respond(nil, err)
				continue
			}
			if t.raftNode.Load().standInsteadOfWitness(rpc) {
				continue
			}
			rpc = t.wrapSnapshot(rpc)
			select {
			case t.rpcs <- rpc:
			case <-t.stopping:
				rpc.Respond(nil, raft.ErrRaftShutdown)
				return
			}
		case <-t.stopping:
			return
		}
	}
}

// refuseWaitingRequests refuses the requests that have arrived since the last Raft instance stopped.
func refuseWaitingRequests(t raft.Transport) {
	for {
		select {
		case rpc := <-t.Consumer():
			rpc.Respond(nil, raft.ErrRaftShutdown)
		default:
			return
		}
	}
}

// checkRequest ends the process if a leader contradicts the log of this node.
func (t *transport) checkRequest(rpc raft.RPC) error {
	req, ok := rpc.Command.(*raft.AppendEntriesRequest)
	if !ok {
		return nil
	}
	n := t.raftNode.Load()
	err := n.checkHistory(req)
	if err != nil {
		n.store.fatal(err)
	}
	return err
}

// Consumer implements raft.Transport.
func (t *transport) Consumer() <-chan raft.RPC { return t.rpcs }

// AppendEntries implements raft.Transport.
func (t *transport) AppendEntries(id raft.ServerID, at raft.ServerAddress, req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	if err := t.raftNode.Load().logError(); err != nil {
		return err
	}
	if err := t.raftNode.Load().completeRequest(req); err != nil {
		return err
	}
	sent := time.Now()
	err := t.preVoter.AppendEntries(id, at, req, resp)
	t.mu.Lock()
	f := t.follower(id)
	if err == nil && sent.After(f.answeredAt) {
		f.answeredAt = sent
	}
	if isHeartbeat(req) {
		f.unreachable = err != nil
	} else if n := len(req.Entries); err == nil && resp.Success && n > 0 {
		f.address = at
		f.onAccepted(req, req.Entries[n-1])
		t.notify(f)
	}
	t.mu.Unlock()
	switch {
	case isHeartbeat(req):
	case err != nil:
		t.awaitContact(id)
	case !resp.Success && !resp.NoRetryBackoff && resp.Term == req.Term:
		t.replaceBackoff(resp)
	}
	return err
}

// storeRetry is the pause after a follower could not store an entry.
const storeRetry = 500 * time.Millisecond

// replaceBackoff pauses in place of Raft, whose pause would grow to ten seconds and outlast the follower's full disk.
func (t *transport) replaceBackoff(resp *raft.AppendEntriesResponse) {
	select {
	case <-time.After(storeRetry):
		resp.NoRetryBackoff = true
	case <-t.stopping:
	}
}

// InstallSnapshot implements raft.Transport.
func (t *transport) InstallSnapshot(
	id raft.ServerID, at raft.ServerAddress, req *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse, data io.Reader,
) error {
	err := t.preVoter.InstallSnapshot(id, at, req, resp, data)
	if err != nil {
		t.awaitContact(id)
	}
	return err
}

// AppendEntriesPipeline implements raft.Transport. It disables pipelining, with which a follower
// that refuses one entry may get none until the leader restarts, although its heartbeats succeed
// (hashicorp/raft 612). Pipelining would gain nothing, because entries are batches.
func (t *transport) AppendEntriesPipeline(raft.ServerID, raft.ServerAddress) (raft.AppendPipeline, error) {
	return nil, raft.ErrPipelineReplicationNotSupported
}

// elect makes the Raft instance stand for election at once. An only voter need not wait for another
// leader. It does nothing if Raft is busy until giveUp, which may be nil.
func (t *transport) elect(id raft.ServerID, giveUp <-chan time.Time) {
	rpc := raft.RPC{
		Command:  &raft.TimeoutNowRequest{RPCHeader: t.newHeader(id)},
		RespChan: make(chan raft.RPCResponse, 1),
	}
	select {
	case t.rpcs <- rpc:
	case <-giveUp:
	case <-t.stopping:
	}
}

func (t *transport) newHeader(id raft.ServerID) raft.RPCHeader {
	return raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(id), Addr: []byte(t.LocalAddr())}
}
