//go:build unix

package migratecmd

import (
	"errors"
	"net"
	"os"
	"os/exec"
	"syscall"

	"golang.org/x/sys/unix"
)

// holderScript ends at once if it gets a line. If this process dies instead, it gives VerneMQ time to finish writing.
const holderScript = "read line || sleep 5"

// holdSocket starts a process that keeps a connection open for a few seconds if this one is killed.
func holdSocket(nc net.Conn) (release func(), _ error) {
	socket, err := duplicateSocket(nc)
	if err != nil {
		return nil, err
	}
	defer socket.Close()
	cmd := exec.Command("/bin/sh", "-c", holderScript)
	cmd.ExtraFiles = []*os.File{socket}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true} // the signals of the terminal must not reach it
	input, err := cmd.StdinPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		return nil, err
	}
	return func() {
		_, _ = input.Write([]byte("\n")) // it fails only if the process has already ended
		_ = cmd.Wait()
	}, nil
}

// duplicateSocket avoids net.TCPConn.File, because passing that file to a process turns off the deadlines of the connection.
func duplicateSocket(nc net.Conn) (*os.File, error) {
	socket, ok := nc.(syscall.Conn)
	if !ok {
		return nil, errors.ErrUnsupported
	}
	raw, err := socket.SyscallConn()
	if err != nil {
		return nil, err
	}
	var duplicate int
	controlErr := raw.Control(func(fd uintptr) { duplicate, err = unix.FcntlInt(fd, unix.F_DUPFD_CLOEXEC, 0) })
	if err := errors.Join(controlErr, err); err != nil {
		return nil, err
	}
	return os.NewFile(uintptr(duplicate), "socket"), nil
}
