package clustertest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/mqadmin/mqadmin/internal/test/kit/machine"
)

// DelaySyncs makes the broker run under strace, which adds a delay to each sync. With -D, the broker remains a child of this process.
func (c *Config) DelaySyncs(delay time.Duration) error {
	const script = `#!/bin/sh
exec strace -Df --seccomp-bpf -qq -o /dev/null -e trace=fsync,fdatasync -e inject=fsync,fdatasync:delay_enter=%d "$0.real" "$@"
`
	programs, err := filepath.Abs(c.Bin)
	if err != nil {
		return err
	}
	c.Bin = filepath.Join(c.Dir, "slow-syncs")
	return errors.Join(
		os.MkdirAll(c.Bin, 0o700),
		os.WriteFile(filepath.Join(c.Bin, "broker"), fmt.Appendf(nil, script, delay.Microseconds()), 0o700),
		os.Symlink(filepath.Join(programs, "broker"), filepath.Join(c.Bin, "broker.real")),
		os.Symlink(filepath.Join(programs, "mqadmin"), filepath.Join(c.Bin, "mqadmin")),
	)
}

// DelayLinks makes the other nodes reach this one through a relay with the given round trip, because many kernels lack netem.
func (c *Config) DelayLinks(ctx context.Context, roundTrip time.Duration) error {
	return c.RelayLinks(ctx, roundTrip, new(sync.RWMutex))
}

// RelayLinks is DelayLinks for a line that passes no data while cut is locked. The relay listens until ctx ends, and its connections
// end with the node.
func (c *Config) RelayLinks(ctx context.Context, roundTrip time.Duration, cut *sync.RWMutex) error {
	target, err := machine.FreeAddress()
	if err != nil {
		return err
	}
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	context.AfterFunc(ctx, func() { ln.Close() })
	c.Cluster, c.Settings = target, append(c.Settings, "cluster.announced_address = "+ln.Addr().String())
	go func() {
		for peer, err := ln.Accept(); err == nil; peer, err = ln.Accept() {
			node, err := net.Dial("tcp", target)
			if err != nil {
				peer.Close()
				continue
			}
			go forwardLater(node, peer, roundTrip/2, cut)
			go forwardLater(peer, node, roundTrip/2, cut)
		}
	}()
	return nil
}

// forwardLater keeps reading while earlier data waits, so that the delay does not limit the bandwidth.
func forwardLater(to, from net.Conn, delay time.Duration, cut *sync.RWMutex) {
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
		cut.RLock()
		cut.RUnlock()           //nolint:staticcheck,gocritic // it only waits for the end of a cut
		_, _ = to.Write(s.data) // after an error, the other direction closes from
	}
}
