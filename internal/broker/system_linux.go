package broker

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"net"
	"os"
	"strconv"
	"strings"
	"syscall"
	"time"
)

// processIO returns the bytes that the process has read and written by system
// calls.
func processIO() (in, out int64, ok bool) {
	data, err := os.ReadFile("/proc/self/io")
	if err != nil {
		return 0, 0, false
	}
	for lines := bufio.NewScanner(bytes.NewReader(data)); lines.Scan(); {
		key, value, _ := strings.Cut(lines.Text(), ": ")
		n, _ := strconv.ParseInt(value, 10, 64)
		switch key {
		case "rchar":
			in = n
		case "wchar":
			out = n
		}
	}
	return in, out, true
}

// keepAlive are the probes of net: a dead peer is noticed after some two
// minutes.
const (
	keepAliveIdle  = 15 * time.Second
	keepAliveCount = 9
)

// acceptDelay is how long the system keeps a connection on which nothing has
// arrived, in seconds. In each of our protocols the client speaks first: so its
// first bytes are there when we hear of it, and one that says nothing costs us
// no more than a place in the system's table until then.
const acceptDelay = 1

// listenSocket is net.Listen, with the keep-alive probes set once: connections
// inherit them from the socket that accepts them, and net would make four
// system calls for each.
func listenSocket(network, address string) (net.Listener, error) {
	lc := net.ListenConfig{KeepAlive: -1}
	if network != "unix" {
		lc.Control = prepareSocket
	}
	return lc.Listen(context.Background(), network, address)
}

func prepareSocket(_, _ string, raw syscall.RawConn) (err error) {
	cerr := raw.Control(func(fd uintptr) {
		idle := int(keepAliveIdle / time.Second)
		err = errors.Join(
			syscall.SetsockoptInt(int(fd), syscall.SOL_SOCKET, syscall.SO_KEEPALIVE, 1),
			syscall.SetsockoptInt(int(fd), syscall.IPPROTO_TCP, syscall.TCP_KEEPIDLE, idle),
			syscall.SetsockoptInt(int(fd), syscall.IPPROTO_TCP, syscall.TCP_KEEPINTVL, idle),
			syscall.SetsockoptInt(int(fd), syscall.IPPROTO_TCP, syscall.TCP_KEEPCNT, keepAliveCount),
			syscall.SetsockoptInt(int(fd), syscall.IPPROTO_TCP, syscall.TCP_DEFER_ACCEPT, acceptDelay),
		)
	})
	return errors.Join(cerr, err)
}
