package broker

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/user"
	"path/filepath"
	"slices"
	"syscall"

	"github.com/mqadmin/mqadmin/internal/config"
)

// maxSocketPath is the longest path of a unix socket on this system, in bytes.
const maxSocketPath = len(syscall.RawSockaddrUnix{}.Path) - 1

// output is a directory or file that the start creates or opens for writing.
type output struct {
	key, path string
	isDir     bool
}

// listOutputs returns the outputs of a configuration.
func listOutputs(cfg *config.Config) []output {
	var out []output
	for _, key := range []string{"data_dir", "message_store.directory", "run_dir"} {
		out = append(out, output{key: key, path: cfg.String(key), isDir: true})
	}
	out = append(out, output{key: "admin.socket", path: filepath.Dir(cfg.String("admin.socket")), isDir: true})
	console := cfg.Enum("log.console")
	_, audits := cfg.AuditFile()
	for _, log := range []struct {
		key  string
		isOn bool
	}{
		{"log.console.file", console == "file" || console == "both"},
		{"log.error.file", cfg.Flag("log.error")},
		{"log.crash.file", cfg.Flag("log.crash")},
		{"log.audit.file", audits},
	} {
		if log.isOn {
			out = append(out, output{key: log.key, path: cfg.String(log.key)})
		}
	}
	return out
}

// flagHint names the flag that sets the output, if there is one.
func (o output) flagHint() string {
	if o.key == "data_dir" {
		return " in this setting or with --data-dir"
	}
	return ""
}

// findExisting returns the path of the output or, if that does not exist yet, of its nearest parent that does.
func (o output) findExisting() (path string, isDir bool) {
	for path = o.path; ; path = filepath.Dir(path) {
		info, err := os.Stat(path)
		if err == nil || path == filepath.Dir(path) {
			return path, err != nil || info.IsDir()
		}
	}
}

// checkPaths refuses paths that no user can open.
func checkPaths(cfg *config.Config) error {
	errs := []error{checkAdminSocket(cfg.String("admin.socket"))}
	for _, l := range cfg.Listeners() {
		if key := "listener." + l.Type + "." + l.Name; l.Network == "unix" {
			errs = append(errs, checkSocketPath(key, l.Address, key))
		}
	}
	if group := cfg.String("admin.socket.group"); group != "" {
		if _, err := user.LookupGroup(group); err != nil {
			errs = append(errs, fmt.Errorf("admin.socket.group: %w; create the group or choose another one", err))
		}
	}
	for _, o := range listOutputs(cfg) {
		path, isDir := o.findExisting()
		switch wantsDir := o.isDir || path != o.path; {
		case wantsDir && !isDir:
			errs = append(errs, fmt.Errorf("%s = %s cannot be used: %s is not a directory; set another path%s", o.key, cfg.String(o.key), path, o.flagHint()))
		case !wantsDir && isDir:
			errs = append(errs, fmt.Errorf("%s = %s cannot be used: it is a directory; set it to the path of a file", o.key, path))
		}
	}
	return errors.Join(errs...)
}

// checkSocketPath names the cause that the system reports only as an invalid argument.
func checkSocketPath(key, path, remedy string) error {
	if len(path) <= maxSocketPath {
		return nil
	}
	return fmt.Errorf("%s: the path %s is too long for a unix socket: %d bytes, and the limit is %d; set a shorter %s", key, path, len(path), maxSocketPath,
		remedy)
}

// CheckMachine returns the reasons why a start by this user on this machine would fail. They need not be
// mistakes, because a file is often checked by another user or on another machine than it is meant for.
func CheckMachine(cfg *config.Config) []error {
	return append(checkWritable(cfg), checkOwnAddresses(cfg)...)
}

func checkWritable(cfg *config.Config) (errs []error) {
	var reported []string
	for _, o := range listOutputs(cfg) {
		if path, _ := o.findExisting(); !isWritable(path) && !slices.Contains(reported, path) {
			reported = append(reported, path)
			errs = append(errs, fmt.Errorf("%s = %s: %s is not writable", o.key, cfg.String(o.key), path))
		}
	}
	return errs
}

func checkOwnAddresses(cfg *config.Config) (errs []error) {
	own, err := net.InterfaceAddrs()
	if err != nil {
		return nil
	}
	checkAddress := func(key, address string) {
		a, err := netip.ParseAddrPort(address)
		ip := net.IP(a.Addr().AsSlice())
		isSame := func(o net.Addr) bool { n, ok := o.(*net.IPNet); return ok && n.IP.Equal(ip) }
		if err == nil && !ip.IsUnspecified() && !ip.IsLoopback() && !slices.ContainsFunc(own, isSame) {
			errs = append(errs, fmt.Errorf("%s = %s: no network interface has this address", key, address))
		}
	}
	for _, l := range cfg.Listeners() {
		checkAddress("listener."+l.Type+"."+l.Name, l.Address)
	}
	checkAddress("admin.listener", cfg.Address("admin.listener").Address)
	return errs
}
