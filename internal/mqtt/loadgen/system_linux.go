package loadgen

import (
	"encoding/binary"
	"errors"
	"io"
	"net"
	"time"

	"golang.org/x/sys/unix"
)

// timeArrivals makes fill note when its data reached the socket, which the kernel knows, instead of when
// this process came to read it.
func (c *Conn) timeArrivals() error {
	raw, err := c.Conn.(*net.TCPConn).SyscallConn()
	if err != nil {
		return err
	}
	var failed error
	if err := raw.Control(func(fd uintptr) {
		failed = unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_TIMESTAMPNS_NEW, 1)
	}); err != nil || failed != nil {
		return errors.Join(err, failed)
	}
	control := make([]byte, 128)
	c.read = func(b []byte) (n int, err error) {
		var k int
		var failed error
		err = raw.Read(func(fd uintptr) bool {
			n, k, _, _, failed = unix.Recvmsg(int(fd), b, control, 0)
			return !errors.Is(failed, unix.EAGAIN)
		})
		if err = errors.Join(err, failed); err != nil {
			return 0, err
		}
		if n == 0 {
			return 0, io.EOF
		}
		c.arrived, err = arrival(control[:k])
		return n, err
	}
	return nil
}

// arrival finds the time among the control messages of a read.
func arrival(control []byte) (time.Time, error) {
	all, err := unix.ParseSocketControlMessage(control)
	if err != nil {
		return time.Time{}, err
	}
	for _, m := range all {
		if m.Header.Level == unix.SOL_SOCKET && m.Header.Type == unix.SO_TIMESTAMPNS_NEW && len(m.Data) >= 16 {
			return time.Unix(int64(binary.NativeEndian.Uint64(m.Data)), int64(binary.NativeEndian.Uint64(m.Data[8:]))), nil
		}
	}
	return time.Time{}, errors.New("the kernel did not say when data arrived")
}

// sleepUntil is more exact than time.Sleep, which wakes at whole milliseconds.
func sleepUntil(t time.Time) {
	for {
		d := time.Until(t)
		if d <= 0 {
			return
		}
		ts := unix.NsecToTimespec(int64(d))
		_ = unix.Nanosleep(&ts, nil) // a signal wakes early: look again
	}
}
