package broker

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"unsafe"

	"github.com/cockroachdb/pebble/v2/vfs"
	"golang.org/x/sys/windows"
	"golang.org/x/sys/windows/svc/eventlog"

	"github.com/mqadmin/mqadmin/internal/base/namedpipe"
	"github.com/mqadmin/mqadmin/internal/broker/daemon"
	"github.com/mqadmin/mqadmin/internal/cluster/meta"
)

func checkAdminSocket(path string) error {
	if strings.HasPrefix(strings.ToLower(filepath.FromSlash(path)), `\\.\pipe\`) {
		return fmt.Errorf("admin.socket = %s cannot be used: the broker chooses the name of its pipe; "+
			"set the path of a file, to which it writes that name", path)
	}
	return nil
}

// listenAdmin opens a named pipe for administrators, this account and a group.
func listenAdmin(path, group string) (net.Listener, error) {
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return nil, fmt.Errorf("creating the run directory: %w", err)
	}
	ln, err := namedpipe.Listen(path, group)
	if errors.Is(err, namedpipe.ErrInUse) {
		return nil, errSocketInUse(path)
	} else if err != nil {
		return nil, fmt.Errorf("opening the named pipe for admin.socket %s: %w", path, err)
	}
	return ln, nil
}

func systemDisk() meta.Disk { return windowsDisk{meta.SystemDisk()} }

type windowsDisk struct{ meta.Disk }

// FS implements meta.Disk.
func (d windowsDisk) FS() vfs.FS { return windowsFS{d.Disk.FS()} }

// windowsFS lets the tables of a store be deleted while they are open. A checkpoint shares them with its store as hard links, and
// Windows would refuse to delete either name while the other one is open.
type windowsFS struct{ vfs.FS }

// Open implements vfs.FS.
func (fs windowsFS) Open(name string, options ...vfs.OpenOption) (vfs.File, error) {
	if extension := filepath.Ext(name); extension != ".sst" && extension != ".blob" {
		return fs.FS.Open(name, options...)
	}
	dir := filepath.Dir(name)
	opened, err := os.OpenInRoot(dir, filepath.Base(name)) // unlike os.Open, it sets FILE_SHARE_DELETE
	if err != nil {
		return nil, fmt.Errorf("in %s: %w", dir, err)
	}
	file := tableFile{opened}
	for _, o := range options {
		o.Apply(file)
	}
	return file, nil
}

// tableFile is a vfs.File that is open for reading.
type tableFile struct{ *os.File }

func (tableFile) Preallocate(int64, int64) error { return nil }
func (tableFile) Prefetch(int64, int64) error    { return nil }
func (f tableFile) SyncData() error              { return f.Sync() }
func (f tableFile) SyncTo(int64) (bool, error)   { return true, f.Sync() }

func (f tableFile) Stat() (vfs.FileInfo, error) {
	info, err := f.File.Stat()
	if err != nil {
		return nil, err
	}
	return tableInfo{info}, nil
}

type tableInfo struct{ os.FileInfo }

// DeviceID implements vfs.FileInfo. Pebble has no device numbers on Windows.
func (tableInfo) DeviceID() vfs.DeviceID { return vfs.DeviceID{} }

// readMachineMemory returns the size of the physical memory, or 0 if it is not known.
func readMachineMemory() int64 {
	var status struct { // MEMORYSTATUSEX
		length, _ uint32
		total     uint64
		_         [6]uint64
	}
	status.length = uint32(unsafe.Sizeof(status))
	_, _, _ = windows.NewLazySystemDLL("kernel32.dll").NewProc("GlobalMemoryStatusEx").Call(uintptr(unsafe.Pointer(&status)))
	return int64(status.total)
}

// dialLocalSyslog writes to the event log, the equivalent of syslog on Windows.
func dialLocalSyslog(context.Context) (net.Conn, error) {
	log, err := eventlog.Open(daemon.ServiceName)
	if err != nil {
		return nil, err
	}
	here, there := net.Pipe()
	_ = there.Close() // events go one way only
	return events{here, log}, nil
}

// events is a connection that makes an event of each message.
type events struct {
	net.Conn
	log *eventlog.Log
}

func (e events) Write(b []byte) (int, error) {
	severity, text := splitSyslog(string(b))
	var err error
	switch {
	case severity <= severityError:
		err = e.log.Error(1, text)
	case severity == severityWarning:
		err = e.log.Warning(1, text)
	default:
		err = e.log.Info(1, text)
	}
	if err != nil {
		return 0, err
	}
	return len(b), nil
}

func (e events) Close() error { return errors.Join(e.Conn.Close(), e.log.Close()) }
