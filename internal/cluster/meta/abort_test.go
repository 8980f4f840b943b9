package meta

import (
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/raft"
)

// replaceableInbox lets a test hold requests that a running Raft instance does not see.
type replaceableInbox struct {
	*raft.InmemTransport
	inbox *atomic.Pointer[chan raft.RPC]
}

// Consumer implements raft.Transport.
func (r replaceableInbox) Consumer() <-chan raft.RPC { return *r.inbox.Load() }

// A request of the other cluster's leader can be waiting in the transport while an aborted join restores the node's own
// log, which contradicts it.
func TestAbortedJoinRefusesWaitingRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var inbox atomic.Pointer[chan raft.RPC]
		inbox.Store(new(make(chan raft.RPC)))
		tn := cluster(t, 1, func(c *Config) { c.Transport = replaceableInbox{c.Transport.(*raft.InmemTransport), &inbox} })[0]
		if err := tn.store.beginAndPrepareJoin(t.Context()); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		waiting, answer := make(chan raft.RPC, 1), make(chan raft.RPCResponse, 1)
		waiting <- raft.RPC{RespChan: answer, Command: &raft.AppendEntriesRequest{
			Term: 9, Entries: []*raft.Log{{Index: 1, Term: 1, Data: []byte("of another cluster")}},
		}}
		inbox.Store(&waiting)
		if err := tn.store.AbortJoin(t.Context()); err != nil {
			t.Fatal(err)
		}
		if a := <-answer; a.Error == nil {
			t.Errorf("the request was answered with %+v", a.Response)
		}
		if synctest.Wait(); len(tn.fatal) > 0 {
			t.Errorf("the node has stopped: %v", <-tn.fatal)
		}
	})
}
