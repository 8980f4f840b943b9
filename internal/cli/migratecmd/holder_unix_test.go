//go:build unix

package migratecmd

import (
	"errors"
	"io"
	"net"
	"os"
	"testing"
	"time"
)

func TestSystemHolderKeepsSocketOpen(t *testing.T) {
	if _, err := os.Stat("/bin/sh"); err != nil {
		t.Skip("needs /bin/sh")
	}
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	must(err)
	defer l.Close()
	own, err := net.Dial("tcp", l.Addr().String())
	must(err)
	peer, err := l.Accept()
	must(err)
	defer peer.Close()
	expectRead := func(c net.Conn, wait time.Duration, want error) {
		t.Helper()
		c.SetReadDeadline(time.Now().Add(wait))
		if _, err := c.Read(make([]byte, 1)); !errors.Is(err, want) {
			t.Errorf("got %v, want %v", err, want)
		}
	}
	release, err := holdSocket(own)
	must(err)
	expectRead(own, 20*time.Millisecond, os.ErrDeadlineExceeded)
	own.Close()
	expectRead(peer, 20*time.Millisecond, os.ErrDeadlineExceeded)
	release()
	expectRead(peer, time.Minute, io.EOF)
}
