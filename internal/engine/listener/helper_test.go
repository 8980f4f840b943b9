package listener

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"sync"
	"syscall"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/mqadmin/mqadmin/internal/test/kit/machine"
	"github.com/mqadmin/mqadmin/internal/test/kit/poll"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(machine.Isolate(m)) }

// echo serves connections by returning their data, and reports each connection.
type echo struct {
	infos chan *Info
	conns chan net.Conn
}

func newEcho() *echo { return &echo{infos: make(chan *Info, 100), conns: make(chan net.Conn, 100)} }

func (e *echo) serve(c net.Conn, i *Info, ended func()) {
	e.infos <- i
	e.conns <- c
	echoes := func() {
		defer ended()
		_, _ = io.Copy(c, c)
	}
	if _, socket := c.(syscall.Conn); socket {
		go echoes()
	} else {
		echoes()
	}
}

// start returns a Manager with one listener and closes it at the end.
func start(t *testing.T, o Options, c Config) (*Manager, string) {
	t.Helper()
	if o.Listen == nil {
		o.Listen = net.Listen
	}
	m := New(o)
	if c.Network == "" {
		c.Network, c.Address = "tcp", "127.0.0.1:0"
	}
	if err := m.Start(c); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
		defer cancel()
		if err := m.Close(ctx); err != nil {
			t.Error(err)
		}
	})
	return m, bound(m, c.Key)
}

// bound returns the address of a listener.
func bound(m *Manager, k Key) string {
	m.mu.Lock()
	defer m.mu.Unlock()
	e := m.all[k]
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.bound
}

func dial(t *testing.T, network, address string) net.Conn {
	t.Helper()
	c, err := net.Dial(network, address)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	if err := c.SetDeadline(time.Now().Add(10 * time.Second)); err != nil {
		t.Fatal(err)
	}
	return c
}

// roundTrip sends a word and wants it back.
func roundTrip(t *testing.T, c io.ReadWriter) {
	t.Helper()
	if _, err := c.Write([]byte("hello")); err != nil {
		t.Fatal(err)
	}
	b := make([]byte, 5)
	if _, err := io.ReadFull(c, b); err != nil || string(b) != "hello" {
		t.Fatalf("%q, %v", b, err)
	}
}

// wantClosed waits for the other side to close.
func wantClosed(t *testing.T, c net.Conn) {
	t.Helper()
	n, err := c.Read(make([]byte, 1))
	if ne, ok := errors.AsType[net.Error](err); n != 0 || err == nil || ok && ne.Timeout() {
		t.Fatalf("the connection is open: %d bytes, %v", n, err)
	}
}

// awaitStatus polls a status that follows an event which the test has caused.
func awaitStatus(t *testing.T, m *Manager, what string, ok func(Status) bool) {
	t.Helper()
	poll.UntilNil(t, what, func() error {
		if status := m.List()[0]; !ok(status) {
			return fmt.Errorf("the status is %+v", status)
		}
		return nil
	})
}

// files is a ReadFile over memory.
type files struct {
	mu sync.Mutex
	m  map[string][]byte
}

func (f *files) set(name string, b []byte) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.m == nil {
		f.m = map[string][]byte{}
	}
	f.m[name] = b
}

func (f *files) read(name string) ([]byte, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if b, ok := f.m[name]; ok {
		return b, nil
	}
	return nil, &fs.PathError{Op: "open", Path: name, Err: fs.ErrNotExist}
}
