package workers

import (
	"bytes"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/test/clustertest"
)

// hardware has the times that a test adds to the link between the nodes, and to each of their syncs.
type hardware struct{ roundTrip, sync time.Duration }

func (h hardware) startNode(t *testing.T, name string) *clustertest.Node {
	t.Helper()
	cfg := configureNode(t, name)
	if h.sync > 0 {
		cfg.Bin = wrapWithSlowSyncs(t, cfg.Bin, h.sync)
	}
	if h.roundTrip > 0 {
		var err error
		cfg.Cluster, err = clustertest.FreeAddress()
		must(t, err)
		cfg.Settings = append(cfg.Settings, "cluster.announced_address = "+startRelay(t, cfg.Cluster, h.roundTrip/2))
	}
	return startNode(t, cfg)
}

// wrapWithSlowSyncs returns a directory whose broker runs under strace. With -D, the broker remains the child of the test.
func wrapWithSlowSyncs(t *testing.T, bin string, delay time.Duration) string {
	t.Helper()
	if _, err := exec.LookPath("strace"); err != nil {
		t.Skip(err)
	}
	const script = `#!/bin/sh
exec strace -Df --seccomp-bpf -o /dev/null -e trace=fsync,fdatasync -e inject=fsync,fdatasync:delay_enter=%d '%s/broker' "$@"
`
	dir := t.TempDir()
	must(t, os.WriteFile(filepath.Join(dir, "broker"), fmt.Appendf(nil, script, delay.Microseconds(), bin), 0o700))
	must(t, os.Symlink(filepath.Join(bin, "mqadmin"), filepath.Join(dir, "mqadmin")))
	return dir
}

// startRelay returns an address that leads to a node with a delay in each direction. Its connections end with that node.
func startRelay(t *testing.T, target string, delay time.Duration) string {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	var running sync.WaitGroup
	t.Cleanup(func() {
		ln.Close()
		running.Wait()
	})
	running.Go(func() {
		for {
			peer, err := ln.Accept()
			if err != nil {
				return
			}
			node, err := net.Dial("tcp", target)
			if err != nil {
				peer.Close()
				continue
			}
			running.Go(func() { forwardLater(node, peer, delay) })
			running.Go(func() { forwardLater(peer, node, delay) })
		}
	})
	return ln.Addr().String()
}

// forwardLater keeps reading while earlier data waits, so that the delay does not limit the bandwidth.
func forwardLater(to, from net.Conn, delay time.Duration) {
	defer to.Close()
	type segment struct {
		due  time.Time
		data []byte
	}
	segments := make(chan segment, 4096)
	go func() {
		defer close(segments)
		buf := make([]byte, 256<<10)
		for {
			n, err := from.Read(buf)
			if err != nil {
				return
			}
			segments <- segment{time.Now().Add(delay), bytes.Clone(buf[:n])}
		}
	}()
	for s := range segments {
		time.Sleep(time.Until(s.due))
		to.Write(s.data) // after an error, the other direction closes from
	}
}
