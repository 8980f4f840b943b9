package netio

import (
	"errors"
	"os"
	"sync"
	"syscall"

	"golang.org/x/sys/unix"
)

// Poll waits for data on idle sockets. All of them share one goroutine, whereas one that waits in
// Read has a goroutine of its own, which costs 2.5 KiB. The zero value is ready to use.
type Poll struct {
	mu      sync.Mutex // guards the fields below
	file    *os.File   // epoll instance; nil before the first Await
	fd      int        // of file
	waiting []*Idle    // by the descriptor of the socket; nil for one that does not wait
	closed  bool
}

// errPollClosed: the Poll was closed.
var errPollClosed = errors.New("poll is closed")

// events are those for which Resume is called, once for each Await.
const events = unix.EPOLLIN | unix.EPOLLRDHUP | unix.EPOLLONESHOT

// Await makes the Poll resume the reader of s when there is something to read on its socket. It
// does not wait itself. It returns false if the Poll cannot do so, for example because the socket is
// closed, and the reader was not resumed by Cancel either.
func (p *Poll) Await(s *Idle, raw syscall.RawConn) bool {
	s.waits.Store(true)
	var failed error
	err := raw.Control(func(fd uintptr) { failed = p.add(s, int(fd)) })
	return err == nil && failed == nil || !s.claim()
}

func (p *Poll) add(s *Idle, fd int) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if err := p.open(); err != nil {
		return err
	}
	for len(p.waiting) <= fd {
		p.waiting = append(p.waiting, nil)
	}
	p.waiting[fd] = s
	op := unix.EPOLL_CTL_MOD
	if s.fd == 0 {
		op = unix.EPOLL_CTL_ADD
	}
	s.fd = int32(fd)
	err := unix.EpollCtl(p.fd, op, fd, &unix.EpollEvent{Events: events, Fd: int32(fd)})
	if err != nil {
		p.waiting[fd] = nil
	}
	return err
}

// open creates the epoll instance and starts its goroutine. p.mu is held.
func (p *Poll) open() error {
	if p.file != nil || p.closed {
		if p.closed {
			return errPollClosed
		}
		return nil
	}
	fd, err := unix.EpollCreate1(unix.EPOLL_CLOEXEC)
	if err != nil {
		return err
	}
	if err := unix.SetNonblock(fd, true); err != nil { // makes os.File wait for it in Go's own poller
		_ = unix.Close(fd)
		return err
	}
	f := os.NewFile(uintptr(fd), "epoll")
	raw, err := f.SyscallConn()
	if err != nil {
		f.Close()
		return err
	}
	p.file, p.fd = f, fd
	go p.run(raw)
	return nil
}

// run resumes the readers of sockets with data, until the Poll is closed.
func (p *Poll) run(raw syscall.RawConn) {
	list := make([]unix.EpollEvent, 64)
	_ = raw.Read(func(fd uintptr) bool { // fails when the Poll is closed
		for {
			n, interrupted := readEvents(fd, list)
			if interrupted {
				continue
			}
			p.resume(list[:n])
			if n < len(list) {
				return false // Read calls this function again after the next event
			}
		}
	})
}

func (p *Poll) resume(list []unix.EpollEvent) {
	for _, e := range list {
		p.mu.Lock()
		s := p.waiting[e.Fd]
		p.waiting[e.Fd] = nil
		p.mu.Unlock()
		if s != nil && s.claim() { // else Cancel has come before
			s.Reader.Resume()
		}
	}
}

// Cancel must be called before a socket is closed, as nothing arrives on it afterwards. It reports
// whether the socket was waiting: then the caller has to resume the reader.
func (p *Poll) Cancel(s *Idle) bool {
	if !s.claim() {
		return false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if fd := int(s.fd); fd < len(p.waiting) && p.waiting[fd] == s {
		p.waiting[fd] = nil
	}
	return true
}

// Close ends the goroutine. Sockets that still wait are not resumed any more.
func (p *Poll) Close() {
	p.mu.Lock()
	p.closed = true
	f := p.file
	p.mu.Unlock()
	if f != nil {
		f.Close() // waits for resume, which needs the lock
	}
}
