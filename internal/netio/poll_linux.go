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
	sockets []*Idle    // by the descriptor of the socket, from the first Await until Forget
	closed  bool
}

// errPollClosed: the Poll was closed.
var errPollClosed = errors.New("poll is closed")

const (
	// events are those for which Resume is called, once for each Await.
	events = unix.EPOLLIN | unix.EPOLLRDHUP | unix.EPOLLET
	// endEvents remain true after a read that has returned the last data.
	endEvents = unix.EPOLLRDHUP | unix.EPOLLHUP | unix.EPOLLERR
)

// Await makes the Poll resume the reader of s when there is something to read on its socket. It
// does not wait itself. It returns false if the Poll cannot do so, for example because the socket is
// closed, and the reader was not resumed by Cancel either.
func (p *Poll) Await(s *Idle, raw syscall.RawConn) bool {
	s.waits.Store(true)
	var failed error
	err := raw.Control(func(fd uintptr) { failed = p.add(s, int(fd)) })
	return err == nil && failed == nil || !s.endWait()
}

// AwaitNew is Await without a system call, for a reader that has emptied the socket since it was resumed. If it returns
// false, the caller needs Await.
func (p *Poll) AwaitNew(s *Idle) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if s.watch != watched || p.closed {
		return false
	}
	s.waits.Store(true)
	return true
}

func (p *Poll) add(s *Idle, fd int) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if err := p.open(); err != nil {
		return err
	}
	op := unix.EPOLL_CTL_MOD
	if s.watch == unwatched {
		op = unix.EPOLL_CTL_ADD
	}
	if err := unix.EpollCtl(p.fd, op, fd, &unix.EpollEvent{Events: events, Fd: int32(fd)}); err != nil {
		return err
	}
	for len(p.sockets) <= fd {
		p.sockets = append(p.sockets, nil)
	}
	p.sockets[fd] = s
	s.fd, s.watch = int32(fd), watched
	return nil
}

// open creates the epoll instance and starts its goroutine. The caller has locked p.mu.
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
		if s := p.takeSocket(e); s != nil {
			s.Reader.Resume()
		}
	}
}

// takeSocket returns the socket of an event if its reader has to be resumed.
func (p *Poll) takeSocket(e unix.EpollEvent) *Idle {
	p.mu.Lock()
	defer p.mu.Unlock()
	s := p.sockets[e.Fd]
	switch {
	case s == nil:
	case s.endWait():
		if e.Events&endEvents != 0 && s.watch == watched {
			s.watch = missed
		}
		return s
	case s.watch == watched:
		s.watch = missed
	case s.watch == missed: // the reader is busy, and each further packet would wake the Poll for nothing
		_ = unix.EpollCtl(p.fd, unix.EPOLL_CTL_DEL, int(e.Fd), nil) // fails only if the socket has been closed
		s.watch = unwatched
	}
	return nil
}

// Cancel must be called before a socket is closed, as nothing arrives on it afterwards. It reports
// whether the socket was waiting: then the caller has to resume the reader.
func (p *Poll) Cancel(s *Idle) bool { return s.endWait() }

// Forget releases a socket whose reader has ended.
func (p *Poll) Forget(s *Idle) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if fd := int(s.fd); fd < len(p.sockets) && p.sockets[fd] == s {
		p.sockets[fd] = nil
	}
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
