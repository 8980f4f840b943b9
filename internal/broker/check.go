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
	"github.com/mqadmin/mqadmin/internal/engine/listener"
	"github.com/mqadmin/mqadmin/internal/observe/logging"
	"github.com/mqadmin/mqadmin/internal/plugin"
)

// CheckConfig refuses every configuration with which New or Run would fail for any user, whatever
// else runs on the machine; CheckMachine has the rest. It opens no socket and writes nothing.
func CheckConfig(cfg *config.Config) error { return checkSettings(cfg, checkPaths(cfg)) }

// CheckStart is CheckConfig for a start. An unusable path is an ordinary failure there, not a fault of the
// configuration: the file system may change, so a service manager should try again.
func CheckStart(cfg *config.Config) error {
	if err := checkSettings(cfg, nil); err != nil {
		return err
	}
	return checkPaths(cfg)
}

// checkSettings returns the faults of the settings, together with pathErr.
func checkSettings(cfg *config.Config, pathErr error) error {
	errs := []error{checkClusterPorts(cfg), syslogDial(cfg, &logging.Syslog{}), checkPluginSettings(cfg), pathErr}
	if set := cfg.String("cluster.announced_address"); set != "" {
		errs = append(errs, checkAnnounced(set))
	}
	for _, l := range cfg.Listeners() {
		switch {
		case l.MQTT() && cfg.IsWitness(): // it is not opened
		case !l.Cluster():
			c := listenerConfig(cfg, l)
			errs = append(errs, c.Check(os.ReadFile), checkChains(c))
		case l.TLS != nil:
			_, err := listener.OpenSecrets("listener."+l.Type+"."+l.Name, peerFiles(l), os.ReadFile)
			errs = append(errs, err)
		}
	}
	if cfg.Address("admin.listener").Address != "" {
		_, err := listener.OpenSecrets("admin", adminFiles(cfg), os.ReadFile)
		errs = append(errs, err)
	}
	if err := errors.Join(errs...); err != nil {
		return config.MarkInvalid(err)
	}
	return nil
}

// checkClusterPorts refuses a cluster port that other machines reach and nothing
// protects.
func checkClusterPorts(cfg *config.Config) error {
	secured := cfg.String("distributed_cookie") != ""
	for _, l := range cfg.Listeners() {
		secured = secured || l.Cluster() && l.TLS != nil
		if l.Cluster() && !l.Loopback() && !secured {
			return fmt.Errorf("listener.%s.%s = %s is reachable from other machines but not protected: "+
				"set distributed_cookie to the same secret on every node (in a container: DOCKER_VERNEMQ_DISTRIBUTED_COOKIE), or configure certificates "+
				"for listener.vmqs", l.Type, l.Name, l.Address)
		}
	}
	return nil
}

// enabledKinds returns the plugins that a broker with these settings opens.
func enabledKinds(cfg *config.Config) []plugin.Kind {
	return slices.DeleteFunc(pluginKinds(pluginDeps{}), func(k plugin.Kind) bool {
		return cfg.LocalOnly() || !cfg.Flag("plugins."+k.Name) || !canRunPlugin(cfg, k.Name)
	})
}

// checkPluginSettings returns the errors with which plugins cannot be opened.
func checkPluginSettings(cfg *config.Config) error {
	var errs []error
	for _, k := range enabledKinds(cfg) {
		if k.CheckSettings == nil {
			continue
		}
		if err := k.CheckSettings(cfg); err != nil {
			errs = append(errs, fmt.Errorf("plugin %s: %w", k.Name, err))
		}
	}
	return errors.Join(errs...)
}

// checkChains refuses a listener that asks a plugin without hooks about its clients.
func checkChains(c listener.Config) error {
	for _, name := range slices.Concat(c.AuthPlugins, c.AuthzPlugins) {
		if k, ok := findKind(pluginKinds(pluginDeps{}), name); ok && k.Hooks == nil {
			return fmt.Errorf("%s: the plugin %s does not authenticate or authorize clients; remove it from auth_plugins and authz_plugins", c.Key, name)
		}
	}
	return nil
}

// CheckPlugins returns the errors in the files of plugins. The broker starts nevertheless, and
// reads the files again when they change.
func CheckPlugins(cfg *config.Config) []error {
	var errs []error
	for _, k := range enabledKinds(cfg) {
		if k.CheckFiles == nil {
			continue
		}
		if err := k.CheckFiles(cfg); err != nil {
			errs = append(errs, err)
		}
	}
	return errs
}

// ListPluginWarnings describes the valid entries in the files of plugins that may not have the intended effect.
func ListPluginWarnings(cfg *config.Config) (warnings []string) {
	for _, k := range enabledKinds(cfg) {
		if k.ListWarnings == nil {
			continue
		}
		for _, text := range k.ListWarnings(cfg) {
			warnings = append(warnings, k.Name+": "+text)
		}
	}
	return warnings
}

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
