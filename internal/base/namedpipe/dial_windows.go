package namedpipe

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"regexp"
	"strings"

	"github.com/Microsoft/go-winio"
	"golang.org/x/sys/windows"

	"github.com/mqadmin/mqadmin/internal/base/platform"
)

var (
	errNoName = errors.New("this is not the file in which a broker has written the name of its pipe")
	errExited = errors.New("the broker that wrote this file has exited")
)

// validName keeps a forged file from sending the client to another machine, or to the pipe of another program.
var validName = regexp.MustCompile(`^` + regexp.QuoteMeta(namePrefix) + `[A-Z0-9]+$`)

// maxFileSize is more than the longest name of a pipe.
const maxFileSize = 512

// Dial connects to the pipe that the file at path names. It refuses a pipe of another user.
func Dial(ctx context.Context, path string) (net.Conn, error) {
	name, err := readName(path)
	if err != nil {
		return nil, err
	}
	conn, err := winio.DialPipeAccessImpLevel(ctx, name, clientAccess, winio.PipeImpLevelIdentification)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, errExited
	} else if err != nil {
		return nil, err
	}
	if err := checkOwner(conn); err != nil {
		conn.Close()
		return nil, err
	}
	return conn, nil
}

func readName(path string) (string, error) {
	name, err := windows.UTF16PtrFromString(path)
	if err != nil {
		return "", err
	}
	const sharing = windows.FILE_SHARE_READ | windows.FILE_SHARE_WRITE | windows.FILE_SHARE_DELETE
	const anonymous = windows.SECURITY_SQOS_PRESENT | windows.SECURITY_ANONYMOUS // the path may lead to a pipe
	h, err := windows.CreateFile(name, windows.GENERIC_READ, sharing, nil, windows.OPEN_EXISTING, anonymous, 0)
	if err != nil {
		return "", err
	}
	file := os.NewFile(uintptr(h), path)
	defer file.Close()
	if kind, err := windows.GetFileType(h); err != nil || kind != windows.FILE_TYPE_DISK {
		return "", errNoName
	}
	content, err := io.ReadAll(io.LimitReader(file, maxFileSize))
	if err != nil {
		return "", err
	}
	if pipe := strings.TrimSpace(string(content)); validName.MatchString(pipe) {
		return pipe, nil
	}
	return "", errNoName
}

// checkOwner relies on the rule that a process can make only its own account, or its group of administrators, the owner of an object.
func checkOwner(conn net.Conn) error {
	h, err := findHandle(conn)
	if err != nil {
		return err
	}
	descriptor, err := windows.GetSecurityInfo(h, windows.SE_KERNEL_OBJECT, windows.OWNER_SECURITY_INFORMATION)
	if err != nil {
		return fmt.Errorf("reading the owner of the pipe: %w", err)
	}
	owner, _, err := descriptor.Owner()
	if err != nil || owner == nil {
		return errors.Join(errors.New("the pipe has no owner"), err)
	}
	if !isTrusted(owner) {
		return fmt.Errorf("its pipe belongs to another user, %s, who could read your commands", describeAccount(owner))
	}
	return nil
}

// isTrusted reports whether an account is the caller's, has all rights on this machine, or was chosen by an administrator for the service.
func isTrusted(account *windows.SID) bool {
	if account.IsWellKnown(windows.WinBuiltinAdministratorsSid) || account.IsWellKnown(windows.WinLocalSystemSid) {
		return true
	}
	if caller, err := windows.GetCurrentProcessToken().GetTokenUser(); err == nil && account.Equals(caller.User.Sid) {
		return true
	}
	service, err := platform.QueryService()
	if err != nil {
		return false
	}
	sid, _, _, err := windows.LookupSID("", strings.TrimPrefix(service.Account, `.\`)) // the prefix stands for this machine
	return err == nil && account.Equals(sid)
}

func findHandle(conn net.Conn) (windows.Handle, error) {
	pipe, ok := conn.(interface{ Fd() uintptr })
	if !ok {
		return 0, errors.New("the connection is not a named pipe")
	}
	return windows.Handle(pipe.Fd()), nil
}
