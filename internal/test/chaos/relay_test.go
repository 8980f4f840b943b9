package chaos

import (
	"context"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/test/clustertest"
	"github.com/mqadmin/mqadmin/internal/test/kit/machine"
)

// relay forwards the connections to the cluster port of one node, which announces the relay's address. It lets a test cut or
// slow down links without root.
type relay struct {
	target string
	// cut is locked while nothing passes. The connections stay open and silent, as they do when packets are dropped.
	cut sync.RWMutex
	// answerRate limits the bytes per second from the node on each connection; 0 for no limit.
	answerRate atomic.Int64
	// bytes counts what has passed in both directions.
	bytes atomic.Int64
}

// newRelayedRing is newRing with a relay in front of each node. The relays are in the order of the nodes.
func newRelayedRing(ctx context.Context, t *testing.T, seed uint64, nodes int, settings ...string) (*ring, []*relay) {
	t.Helper()
	var configs []clustertest.Config
	var relays []*relay
	for i := range nodes {
		r := &relay{target: freeAddress(t)}
		ln, err := new(net.ListenConfig).Listen(ctx, "tcp", freeAddress(t))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { ln.Close() })
		go r.serve(ctx, ln)
		relays = append(relays, r)
		configs = append(configs, clustertest.Config{
			Bin: clustertest.Bin(), Name: fmt.Sprintf("n%d@127.0.0.1", i+1), Cluster: r.target,
			Settings: append([]string{"cluster.announced_address = " + ln.Addr().String()}, settings...),
		})
	}
	return formRing(ctx, t, seed, configs), relays
}

func freeAddress(t *testing.T) string {
	t.Helper()
	addr, err := machine.FreeAddress()
	if err != nil {
		t.Fatal(err)
	}
	return addr
}

// serve returns when ln is closed. The connections end with the brokers.
func (r *relay) serve(ctx context.Context, ln net.Listener) {
	for {
		peer, err := ln.Accept()
		if err != nil {
			return
		}
		go func() {
			r.awaitUncut()
			node, err := new(net.Dialer).DialContext(ctx, "tcp", r.target)
			if err != nil {
				peer.Close()
				return
			}
			go r.forward(node, peer, func() int64 { return 0 })
			r.forward(peer, node, r.answerRate.Load)
		}()
	}
}

func (r *relay) forward(to, from net.Conn, rate func() int64) {
	defer to.Close()
	buf := make([]byte, 16<<10)
	for {
		n, err := from.Read(buf)
		if limit := rate(); limit > 0 {
			time.Sleep(time.Duration(n) * time.Second / time.Duration(limit))
		}
		r.awaitUncut()
		r.bytes.Add(int64(n))
		if _, writeErr := to.Write(buf[:n]); err != nil || writeErr != nil {
			return
		}
	}
}

func (r *relay) awaitUncut() {
	r.cut.RLock()
	defer r.cut.RUnlock()
}

// cutAll cuts all links until the first call of restore.
func (r *ring) cutAll(relays []*relay) (restore func()) {
	endDisturbance := disturb(r.nodes...)
	for _, each := range relays {
		each.cut.Lock()
	}
	return sync.OnceFunc(func() {
		for _, each := range relays {
			each.cut.Unlock()
		}
		endDisturbance()
	})
}
