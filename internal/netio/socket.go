// Package netio batches the reads and writes of client connections and of the links between nodes. DESIGN.md
// explains what that saves and lists the rules for callers.
package netio

import (
	"io"
	"net"
	"os"
	"syscall"
)

// unpolled is a Conn, where the system has that.
type unpolled interface {
	syscall.Conn
	isUnpolled()
}

// Raw returns the way to a plain socket: TCP or unix. It is nil for every other
// connection, such as one of TLS, and where a socket cannot be read so.
func Raw(nc net.Conn) syscall.RawConn {
	var sc syscall.Conn
	switch c := nc.(type) {
	case *net.TCPConn:
		sc = c
	case *net.UnixConn:
		sc = c
	case unpolled:
		sc = c
	default:
		return nil
	}
	if !attempts {
		return nil
	}
	raw, err := sc.SyscallConn()
	if err != nil {
		return nil
	}
	return raw
}

// resultOf interprets the result of readFD. done is false without data; err is io.EOF at the end of
// the stream.
func resultOf(n int, e syscall.Errno) (done bool, err error) {
	switch {
	case e == syscall.EAGAIN:
		return false, nil
	case e != 0:
		return true, os.NewSyscallError("read", e)
	case n == 0:
		return true, io.EOF
	}
	return true, nil
}

// ErrNoData is the result of TryRead when nothing has arrived yet. crypto/tls continues after it, as
// after each error that is temporary.
var ErrNoData net.Error = noData{}

type noData struct{}

func (noData) Error() string   { return "no data yet" }
func (noData) Timeout() bool   { return true }
func (noData) Temporary() bool { return true }

// TryRead reads the available data without waiting.
func TryRead(raw syscall.RawConn, b []byte) (n int, err error) {
	done := false
	if e := raw.Read(func(fd uintptr) bool {
		var errno syscall.Errno
		n, errno = readFD(fd, b)
		done, err = resultOf(n, errno)
		return true
	}); e != nil {
		return 0, e
	}
	if !done {
		return 0, ErrNoData
	}
	return n, err
}
