package namedpipe

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"sync"
	"unsafe"

	"github.com/Microsoft/go-winio"
	"golang.org/x/sys/windows"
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
	own, err := describeOwnAccess()
	if err != nil {
		return nil, err
	}
	access := own
	if group != "" {
		sid, _, _, err := windows.LookupSID("", group)
		if err != nil {
			return nil, fmt.Errorf("looking up the group %s: %w", group, err)
		}
		access += fmt.Sprintf("(A;;%#x;;;%s)", clientAccess, sid)
	}
	return listen(path, access, own+"(A;;FR;;;AU)") // any user may read the name, and is then refused by the pipe
}

// describeOwnAccess returns a security descriptor in SDDL that gives all rights to the system, to administrators and to this account.
func describeOwnAccess() (string, error) {
	user, err := windows.GetCurrentProcessToken().GetTokenUser()
	if err != nil {
		return "", fmt.Errorf("reading the account of this process: %w", err)
	}
	owner := user.User.Sid.String()
	if isAdministrator() {
		owner = "BA" // so that other administrators trust the pipe
	}
	return fmt.Sprintf("O:%sD:P(A;;FA;;;SY)(A;;FA;;;BA)(A;;FA;;;%s)", owner, user.User.Sid), nil
}

func isAdministrator() bool {
	administrators, err := windows.CreateWellKnownSid(windows.WinBuiltinAdministratorsSid)
	if err != nil {
		return false
	}
	isMember, err := windows.Token(0).IsMember(administrators)
	return err == nil && isMember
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
	file, err := createFile(path, fileAccess)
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

func createFile(path, access string) (*os.File, error) {
	descriptor, err := windows.SecurityDescriptorFromString(access)
	if err != nil {
		return nil, err
	}
	attributes := &windows.SecurityAttributes{SecurityDescriptor: descriptor}
	attributes.Length = uint32(unsafe.Sizeof(*attributes))
	name, err := windows.UTF16PtrFromString(path)
	if err != nil {
		return nil, err
	}
	h, err := windows.CreateFile(name, windows.GENERIC_WRITE, windows.FILE_SHARE_READ, attributes, windows.CREATE_NEW, windows.FILE_ATTRIBUTE_NORMAL, 0)
	if err != nil {
		return nil, &fs.PathError{Op: "create", Path: path, Err: err}
	}
	return os.NewFile(uintptr(h), path), nil
}

// Close closes the pipe and deletes the file.
func (l *listener) Close() (err error) {
	l.close.Do(func() {
		err = errors.Join(l.Listener.Close(), l.file.Close())
		os.Remove(l.file.Name()) // fails if the next broker already has the path
	})
	return err
}
