package netio

import (
	"os"
	"runtime"
	"sync"
	"syscall"

	"golang.org/x/sys/unix"
)

// bell wakes its own goroutine through the poller.
type bell struct {
	file *os.File // closed when it is garbage
	raw  syscall.RawConn
	rung bool
	ring func(fd uintptr) bool
}

// bells has unused bells; nil if the system has no eventfd.
var bells = sync.Pool{New: func() any { return newBell() }}

func newBell() *bell {
	fd, err := unix.Eventfd(0, unix.EFD_NONBLOCK|unix.EFD_CLOEXEC)
	if err != nil {
		return nil
	}
	b := &bell{file: os.NewFile(uintptr(fd), "eventfd")}
	if b.raw, err = b.file.SyscallConn(); err != nil {
		return nil
	}
	b.ring = func(fd uintptr) bool {
		if b.rung {
			return true
		}
		b.rung = true
		signalEvent(fd)
		return false
	}
	return b
}

// Yield lets everything run that could, readers of sockets on which something
// has arrived included. runtime.Gosched does not: as long as there are other
// goroutines to run, Go looks at its sockets every 10 ms only. It costs three
// system calls, and a switch of threads where one of them has nothing to do.
//
// Of all that has arrived when Go looks, the latest comes first, which is the bell.
// So Yield ends with runtime.Gosched, for the readers of what came before.
func Yield() {
	b, _ := bells.Get().(*bell)
	if b == nil {
		runtime.Gosched()
		return
	}
	b.rung = false
	if b.raw.Read(b.ring) != nil {
		runtime.Gosched()
		return
	}
	bells.Put(b)
	runtime.Gosched()
}
