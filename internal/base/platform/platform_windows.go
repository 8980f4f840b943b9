package platform

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"unsafe"

	"golang.org/x/sys/windows"
)

// ConfigFile returns the file that the broker reads without --config. It is not in ProgramData, where any user could create it.
func ConfigFile() string {
	return filepath.Join(findFolder(windows.FOLDERID_ProgramFiles, `C:\Program Files`), "mqadmin", "broker.conf")
}

// DataDir returns the directory for metadata and messages.
func DataDir() string { return joinProgramData("data") }

// LogDir returns the directory for log files.
func LogDir() string { return joinProgramData("log") }

// RunDir returns the directory for the admin socket and the pid file.
func RunDir() string { return joinProgramData("run") }

func joinProgramData(name string) string {
	return filepath.Join(findFolder(windows.FOLDERID_ProgramData, `C:\ProgramData`), "mqadmin", name)
}

// findFolder does not read the environment, which can differ between the service and a console.
func findFolder(id *windows.KNOWNFOLDERID, usual string) string {
	path, err := windows.KnownFolderPath(id, windows.KF_FLAG_DEFAULT)
	if err != nil {
		return usual
	}
	return path
}

// The errors of sockets. Package syscall has constants such as ECONNREFUSED on Windows too, but Windows never returns them.
const (
	ErrRefused          = windows.WSAECONNREFUSED
	ErrReset            = windows.WSAECONNRESET
	ErrAddressInUse     = windows.WSAEADDRINUSE
	ErrAddressNotOnHost = windows.WSAEADDRNOTAVAIL
	ErrMessageTooLong   = windows.WSAEMSGSIZE
)

// DescribePrivateAccess returns the access list of a private object, in the security descriptor definition language (SDDL).
// Windows ignores the mode of a new file, and by default lets every user read it. A private file therefore gets an access list
// with only the system, administrators and the account of this process.
func DescribePrivateAccess() (string, error) { return describeAccess("") }

func describeAccess(inheritance string) (string, error) {
	user, err := windows.GetCurrentProcessToken().GetTokenUser()
	if err != nil {
		return "", fmt.Errorf("reading the account of this process: %w", err)
	}
	return fmt.Sprintf("D:P(A;%[1]s;FA;;;SY)(A;%[1]s;FA;;;BA)(A;%[1]s;FA;;;%[2]s)", inheritance, user.User.Sid), nil
}

// MkdirPrivate is like os.Mkdir. The files and directories in the new directory inherit its access list.
func MkdirPrivate(path string, _ fs.FileMode) error {
	access, err := describeAccess("OICI")
	if err != nil {
		return err
	}
	return create(path, access, windows.CreateDirectory)
}

// CreatePrivateTemp is like os.CreateTemp, for a pattern with one asterisk.
func CreatePrivateTemp(dir, pattern string) (*os.File, error) {
	access, err := DescribePrivateAccess()
	if err != nil {
		return nil, err
	}
	return CreatePrivateFile(filepath.Join(dir, strings.Replace(pattern, "*", rand.Text(), 1)), access)
}

// CreatePrivateFile creates a file with a security descriptor in SDDL. The file must not exist. While it is open, nobody can change or delete it.
func CreatePrivateFile(path, access string) (*os.File, error) {
	var h windows.Handle
	err := create(path, access, func(name *uint16, attributes *windows.SecurityAttributes) (err error) {
		h, err = windows.CreateFile(name, windows.GENERIC_READ|windows.GENERIC_WRITE, windows.FILE_SHARE_READ, attributes,
			windows.CREATE_NEW, windows.FILE_ATTRIBUTE_NORMAL, 0)
		return err
	})
	if err != nil {
		return nil, err
	}
	return os.NewFile(uintptr(h), path), nil
}

// create passes the access list to the call that creates a file or directory. If the list were set afterwards, another user
// could open the file first, and would keep that access.
func create(path, access string, call func(*uint16, *windows.SecurityAttributes) error) error {
	descriptor, err := windows.SecurityDescriptorFromString(access)
	if err != nil {
		return fmt.Errorf("parsing the access list %s: %w", access, err)
	}
	attributes := &windows.SecurityAttributes{SecurityDescriptor: descriptor}
	attributes.Length = uint32(unsafe.Sizeof(*attributes))
	name, err := windows.UTF16PtrFromString(path)
	if err == nil {
		err = call(name, attributes)
	}
	if err != nil {
		return &fs.PathError{Op: "create", Path: path, Err: err}
	}
	return nil
}

// maxConfig is the documented size limit of the result of QueryServiceConfig, in bytes.
const maxConfig = 8 << 10

// QueryService returns the registration of the service. It does not use package mgr, which asks for the rights of an administrator.
func QueryService() (Service, error) {
	manager, err := windows.OpenSCManager(nil, nil, windows.SC_MANAGER_CONNECT)
	if err != nil {
		return Service{}, fmt.Errorf("connecting to the Windows service manager: %w", err)
	}
	defer func() { _ = windows.CloseServiceHandle(manager) }()
	service, err := windows.OpenService(manager, windows.StringToUTF16Ptr(ServiceName), windows.SERVICE_QUERY_CONFIG)
	if errors.Is(err, windows.ERROR_SERVICE_DOES_NOT_EXIST) {
		return Service{}, ErrNoService
	} else if err != nil {
		return Service{}, fmt.Errorf("opening the service %s: %w", ServiceName, err)
	}
	defer func() { _ = windows.CloseServiceHandle(service) }()

	buffer := make([]byte, maxConfig)
	config := (*windows.QUERY_SERVICE_CONFIG)(unsafe.Pointer(&buffer[0]))
	if err := windows.QueryServiceConfig(service, config, maxConfig, new(uint32)); err != nil {
		return Service{}, fmt.Errorf("reading the configuration of the service %s: %w", ServiceName, err)
	}
	words, err := windows.DecomposeCommandLine(windows.UTF16PtrToString(config.BinaryPathName))
	if err != nil {
		return Service{}, fmt.Errorf("reading the command line of the service %s: %w", ServiceName, err)
	}
	return Service{Args: words[min(1, len(words)):], Account: windows.UTF16PtrToString(config.ServiceStartName)}, nil
}
