package meta

import (
	"errors"
	"io"
	"slices"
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

// Raft doubles the pause between two attempts to reach a member, up to ten seconds, and does not
// shorten it when the member is back. The member could serve no client in that time, because it
// lacks the latest entries. So transport delays requests to an unreachable member, and continues as
// soon as a heartbeat succeeds.

// lastMajorityContact returns the latest time at which a majority of the voters is known to have
// received a request of this node. It is now if this node is the only voter.
func (n *raftNode) lastMajorityContact(now time.Time) time.Time {
	servers := n.servers()
	n.trans.mu.Lock()
	defer n.trans.mu.Unlock()
	var times []time.Time
	for _, sv := range servers {
		switch {
		case sv.Suffrage != raft.Voter:
		case sv.ID == n.id:
			times = append(times, now)
		default:
			times = append(times, n.trans.follower(sv.ID).answeredAt)
		}
	}
	if len(times) == 0 {
		return time.Time{}
	}
	slices.SortFunc(times, func(a, b time.Time) int { return b.Compare(a) })
	return times[len(times)/2]
}

// findLastAnswer returns when this node sent the latest request that the member has answered.
func (t *transport) findLastAnswer(id raft.ServerID) time.Time {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.follower(id).answeredAt
}

// isHeartbeat reports whether a request is a heartbeat, which Raft sends apart from the log.
func isHeartbeat(req *raft.AppendEntriesRequest) bool {
	return req.PrevLogEntry == 0 && req.LeaderCommitIndex == 0 && len(req.Entries) == 0
}

// logError returns why the log cannot be written at the moment, or nil. It may be called without a node. The
// leader must then send no heartbeats, so that the other members elect another one: a change of members may
// wait for the disk on the goroutine that would step down.
func (n *raftNode) logError() error {
	if n == nil {
		return nil
	}
	return n.log.Err()
}

// contactCheck is how often awaitContact checks its conditions.
const contactCheck = 50 * time.Millisecond

// awaitContact returns when the member answers heartbeats, or when this node no longer leads it.
func (t *transport) awaitContact(id raft.ServerID) {
	for t.isUnreachable(id) && t.isLeaderOf(id) {
		select {
		case <-time.After(contactCheck):
		case <-t.stopping:
			return
		}
	}
}

// isUnreachable reports whether the member did not answer the last heartbeat.
func (t *transport) isUnreachable(id raft.ServerID) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.follower(id).unreachable
}

// isLeaderOf reports whether this node leads and has to send its log to the member.
func (t *transport) isLeaderOf(id raft.ServerID) bool {
	n := t.raftNode.Load()
	return n != nil && n.raft.State() == raft.Leader && slices.ContainsFunc(n.servers(), func(s server) bool { return s.ID == id })
}

// Raft would inform the other members of the commit index with the next entry, or after up to two
// commit timeouts. So transport sends it at once, with the same request as Raft would: an
// AppendEntries without entries, which costs no write. It learns from the requests of Raft which
// entries a member has, and mentions no entry that is still on its way.

// onAccepted records that the member has accepted the entries of a request up to last.
func (f *follower) onAccepted(req *raft.AppendEntriesRequest, last *raft.Log) {
	f.lastAccepted = raft.AppendEntriesRequest{
		RPCHeader: req.RPCHeader, Term: req.Term, PrevLogEntry: last.Index, PrevLogTerm: last.Term,
	}
	f.hasFailedTransfer = false
	f.knownCommit = max(f.knownCommit, min(req.LeaderCommitIndex, last.Index))
}

// announceCommit records the commit index and sends it to the other members.
func (t *transport) announceCommit(index uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.committed = max(t.committed, index)
	for _, f := range t.followers {
		t.notify(f)
	}
}

// notify sends the commit index to a member that does not have it. The caller holds mu.
func (t *transport) notify(f *follower) {
	if f.notifying || min(t.committed, f.lastAccepted.PrevLogEntry) <= f.knownCommit {
		return
	}
	f.notifying = true
	t.wg.Go(func() {
		t.mu.Lock()
		defer t.mu.Unlock()
		for min(t.committed, f.lastAccepted.PrevLogEntry) > f.knownCommit {
			req, at := f.lastAccepted, f.address
			req.LeaderCommitIndex = min(t.committed, req.PrevLogEntry)
			f.knownCommit = req.LeaderCommitIndex
			t.mu.Unlock()
			// The answer does not matter: the next request of Raft gets the same one.
			_ = t.preVoter.AppendEntries(f.id, at, &req, new(raft.AppendEntriesResponse))
			t.mu.Lock()
		}
		f.notifying = false
	})
}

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
