package namedpipe

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"sync"

	"github.com/Microsoft/go-winio"
	"golang.org/x/sys/windows"

	"github.com/mqadmin/mqadmin/internal/base/platform"
)

// ErrInUse means that another process serves the path.
var ErrInUse = errors.New("another process serves this path")

// namePrefix is followed by random letters and digits.
const namePrefix = `\\.\pipe\mqadmin-`

// clientAccess is the right to read and write. GENERIC_WRITE would include the right to create an instance of the pipe, with which
// a client could answer other clients.
const clientAccess = windows.FILE_GENERIC_READ | windows.FILE_WRITE_DATA

// bufferSize is the number of bytes that either side can write before the other one reads.
const bufferSize = 64 << 10

// Listen creates a pipe, and writes its name to the file at path. The members of group can connect too, unless it is empty.
// Windows refuses clients on other machines.
func Listen(path, group string) (net.Listener, error) {
	own, err := platform.DescribePrivateAccess()
	if err != nil {
		return nil, err
	}
	owner, err := chooseOwner()
	if err != nil {
		return nil, err
	}
	access := "O:" + owner.String() + own
	if group != "" {
		sid, _, _, err := windows.LookupSID("", group)
		if err != nil {
			return nil, fmt.Errorf("looking up the group %s: %w", group, err)
		}
		access += fmt.Sprintf("(A;;%#x;;;%s)", clientAccess, sid)
	}
	return listen(path, access, own+"(A;;FR;;;AU)") // any user may read the name, and is then refused by the pipe
}

// chooseOwner prefers the group of administrators to the account of this process, so that other users trust the pipe.
func chooseOwner() (*windows.SID, error) {
	administrators, err := windows.CreateWellKnownSid(windows.WinBuiltinAdministratorsSid)
	if err != nil {
		return nil, err
	}
	if isMember, err := windows.Token(0).IsMember(administrators); err == nil && isMember {
		return administrators, nil
	}
	user, err := windows.GetCurrentProcessToken().GetTokenUser()
	if err != nil {
		return nil, fmt.Errorf("reading the account of this process: %w", err)
	}
	return user.User.Sid, nil
}

// listener keeps the file open. Windows does not delete an open file, so a second broker cannot take the path.
type listener struct {
	net.Listener
	file  *os.File
	close sync.Once
}

func listen(path, pipeAccess, fileAccess string) (net.Listener, error) {
	if err := os.Remove(path); errors.Is(err, windows.ERROR_SHARING_VIOLATION) {
		return nil, ErrInUse
	} else if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	name := namePrefix + rand.Text()
	pipe, err := winio.ListenPipe(name, &winio.PipeConfig{SecurityDescriptor: pipeAccess, InputBufferSize: bufferSize, OutputBufferSize: bufferSize})
	if err != nil {
		return nil, err
	}
	useUpFirstInstance(name)
	file, err := platform.CreatePrivateFile(path, fileAccess)
	if err != nil {
		return nil, errors.Join(err, pipe.Close())
	}
	l := &listener{Listener: pipe, file: file}
	if _, err := file.WriteString(name + "\r\n"); err != nil {
		return nil, errors.Join(err, l.Close())
	}
	return l, nil
}

// useUpFirstInstance connects to the instance with which go-winio reserves the name, and which it never serves. Windows refuses
// this connection. Wine accepts one, so its first real client would wait forever.
func useUpFirstInstance(name string) {
	if h, err := windows.CreateFile(windows.StringToUTF16Ptr(name), windows.GENERIC_READ, 0, nil, windows.OPEN_EXISTING, 0, 0); err == nil {
		_ = windows.CloseHandle(h)
	}
}

// Close closes the pipe and deletes the file.
func (l *listener) Close() (err error) {
	l.close.Do(func() {
		err = errors.Join(l.Listener.Close(), l.file.Close())
		os.Remove(l.file.Name()) // fails if the next broker already has the path
	})
	return err
}
