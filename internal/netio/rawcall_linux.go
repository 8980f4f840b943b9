package netio

import (
	"encoding/binary"
	"net/netip"
	"os"
	"strings"
	"sync/atomic"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// This file contains all raw system calls. A raw call does not notify Go's scheduler, which is safe only because
// none of these calls blocks. Notifying the scheduler would double the cost of a call, and at low message rates it
// would wake the runtime's monitor thread for every packet.

// rawCallsOff is the switch for raw system calls. If it is true, the package uses the ordinary system calls and the
// connections of package net. It comes from the environment because it applies to the whole process.
var rawCallsOff = readSwitch(os.Getenv("MQADMIN_RAW_SYSCALLS"))

func readSwitch(value string) *atomic.Bool {
	var off atomic.Bool
	switch strings.ToLower(strings.TrimSpace(value)) {
	case "off", "false", "no", "0":
		off.Store(true)
	}
	return &off
}

// readFD makes one attempt to read a non-blocking socket. EAGAIN means that there is no data. b must not be empty.
func readFD(fd uintptr, b []byte) (int, syscall.Errno) {
	if raceEnabled || rawCallsOff.Load() {
		return attempt(syscall.Read, fd, b)
	}
	return transferRaw(unix.SYS_RECVFROM, fd, b, 0)
}

// writeFD makes one attempt to write to a non-blocking socket. b must not be empty.
func writeFD(fd uintptr, b []byte) (int, syscall.Errno) {
	if raceEnabled || rawCallsOff.Load() {
		return attempt(syscall.Write, fd, b)
	}
	return transferRaw(unix.SYS_SENDTO, fd, b, unix.MSG_NOSIGNAL)
}

// transferRaw calls recvfrom or sendto, which unlike read and write bypass the kernel's file layer.
func transferRaw(call, fd uintptr, b []byte, flags uintptr) (int, syscall.Errno) {
	for {
		n, _, e := syscall.RawSyscall6(call, fd, uintptr(unsafe.Pointer(&b[0])), uintptr(len(b)), flags, 0, 0)
		switch e {
		case 0:
			return int(n), 0
		case syscall.EINTR:
		default:
			return 0, e
		}
	}
}

// readEvents returns the events that an epoll instance has ready, without waiting.
func readEvents(fd uintptr, list []unix.EpollEvent) (n int, interrupted bool) {
	if rawCallsOff.Load() {
		n, err := unix.EpollWait(int(fd), list, 0)
		return max(n, 0), err == unix.EINTR //nolint:errorlint // system calls return it bare
	}
	r, _, e := syscall.RawSyscall6(unix.SYS_EPOLL_PWAIT, fd, uintptr(unsafe.Pointer(&list[0])), uintptr(len(list)), 0, 0, 0)
	return max(int(r), 0), e == unix.EINTR
}

// signalEvent makes an eventfd readable.
func signalEvent(fd uintptr) {
	one := [8]byte{3: 1} // any number except 0 will do, so the byte order does not matter
	if rawCallsOff.Load() {
		_, _ = unix.Write(int(fd), one[:])
		return
	}
	_, _, _ = syscall.RawSyscall(unix.SYS_WRITE, fd, uintptr(unsafe.Pointer(&one[0])), uintptr(len(one)))
}

// acceptFD makes one attempt to accept a connection. unix.Accept4 would make a second system call to find the
// protocol of the address. Only the listeners of Unpolled call it, and there are none if the switch is off.
func acceptFD(listener uintptr) (fd int32, peer netip.AddrPort, e syscall.Errno) {
	var sa unix.RawSockaddrInet6 // has room for an address of IPv4, whose port is at the same place
	size := uint32(unix.SizeofSockaddrInet6)
	r, _, e := syscall.RawSyscall6(unix.SYS_ACCEPT4, listener, uintptr(unsafe.Pointer(&sa)), uintptr(unsafe.Pointer(&size)),
		unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, 0, 0)
	if e != 0 {
		return -1, peer, e
	}
	port := binary.BigEndian.Uint16((*[2]byte)(unsafe.Pointer(&sa.Port))[:])
	if sa.Family == unix.AF_INET {
		return int32(r), netip.AddrPortFrom(netip.AddrFrom4((*unix.RawSockaddrInet4)(unsafe.Pointer(&sa)).Addr), port), 0
	}
	return int32(r), addrPortOf(&unix.SockaddrInet6{Addr: sa.Addr, Port: int(port), ZoneId: sa.Scope_id}), 0
}
