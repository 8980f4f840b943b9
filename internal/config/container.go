package config

import (
	"fmt"
	"net/netip"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/mqadmin/mqadmin/internal/base/textfile"
)

const (
	// containerKey is the setting by which the image allows the behaviour of VerneMQ's image.
	containerKey = "container.vernemq_dir"
	// localFile replaces both vernemq.conf and the variables in VerneMQ's image.
	localFile = "etc/vernemq.conf.local"
	// cookieVariable is the one variable that a cluster of VerneMQ's containers needs in addition.
	cookieVariable = dockerPrefix + "DISTRIBUTED_COOKIE"
)

// generatedBlock matches the lines that the last start of VerneMQ's image has appended to vernemq.conf.
var generatedBlock = regexp.MustCompile(`(?s)#{10} Start #{10}.*?#{10} End #{10}`)

// container does what the start script of VerneMQ's image does: it derives settings from the
// variables, mounts and network of a container. It writes no file and opens no connection.
type container struct {
	*builder
	home   string
	at     Origin   // of containerKey, for messages that have no better place
	mounts []string // mount points at or below home
	// address is the IP address of the container. isPinned says that the operator has chosen it.
	address  netip.Addr
	isPinned bool
	hasLocal bool              // localFile exists
	image    map[string]string // settings of the image's own file
}

// detectContainer returns nil unless the broker runs in the image and was set up for VerneMQ.
// Variables for users do not count, because our own manifests have them.
func (b *builder) detectContainer() *container {
	e := b.c.entries[containerKey]
	if e == nil {
		return nil
	}
	k := &container{builder: b, home: e.value, at: e.at, image: map[string]string{}}
	if home, ok := b.opts.lookupEnv(envPrefix + "CONTAINER__VERNEMQ_DIR"); ok {
		k.home = home
	}
	if k.home == "" {
		return nil
	}
	k.mounts = b.opts.findMounts(k.home)
	k.hasLocal = b.opts.exists(k.path(localFile))
	isVariable := func(pair string) bool {
		return strings.HasPrefix(pair, dockerPrefix) && !strings.HasPrefix(pair, dockerUser)
	}
	hasFile := func(name string) bool { return b.opts.exists(k.path("etc/" + name)) }
	if len(k.mounts) == 0 && !k.hasLocal && !slices.ContainsFunc(b.opts.Environ, isVariable) &&
		!slices.ContainsFunc([]string{"vernemq.conf", "vm.args", "vmq.passwd"}, hasFile) {
		return nil
	}
	for key, e := range b.c.entries {
		k.image[key] = e.value
	}
	k.findAddress()
	return k
}

// path returns the path of a file of VerneMQ's installation.
func (k *container) path(name string) string { return path.Join(k.home, name) }

// readFiles reads VerneMQ's files, which override the image's own.
func (k *container) readFiles() {
	name := k.path("etc/vernemq.conf")
	if k.hasLocal {
		name = k.path(localFile)
	}
	if k.opts.exists(name) {
		r := &reader{opts: k.opts, report: k.report}
		data, err := r.read(name)
		if err != nil {
			k.report.add(k.at, "%v", err)
		}
		text := strings.ReplaceAll(string(textfile.Decode(data)), "###IPADDRESS###", k.address.String())
		if !k.hasLocal {
			text = generatedBlock.ReplaceAllStringFunc(text, func(block string) string {
				return strings.Repeat("\n", strings.Count(block, "\n")) // later lines keep their numbers
			})
		}
		k.applyStatements(r.file(name, []byte(text)))
	}
	k.readErlangFiles(k.path("etc"))
}

// ignoresVariable reports whether VerneMQ's image would ignore the variable for a setting. Applying it
// could open what the file keeps closed.
func (k *container) ignoresVariable(key string) bool {
	return k.hasLocal && !slices.Contains([]string{"nodename", CookieKey, "accept_eula"}, key)
}

// isFromVariable reports whether a variable or a flag has set key.
func (k *container) isFromVariable(key string) bool {
	e := k.c.entries[key]
	return e != nil && e.at.Kind > FromFile
}

// isChosen reports whether key has another value than the image gives it.
func (k *container) isChosen(key string) bool {
	e := k.c.entries[key]
	return e != nil && (e.at.Kind > FromFile || e.at.File != k.at.File)
}

// setDefault gives key a value that no file or variable has set.
func (k *container) setDefault(key, value string) { k.setVerbatim(key, value, Origin{}) }

// applyDefaults completes the settings once the files and variables are known.
func (k *container) applyDefaults() {
	if !k.isFromVariable("log.console") && !k.hasLocal {
		k.setDefault("log.console", "console")
	}
	k.chooseDataDir()
	k.chooseFiles()
	k.configureCluster()
	k.addListeners()
	k.warn(containerKey, k.at, `unlike VerneMQ's image, this image has no shell and no curl: health checks, probes and hooks must run a program `+
		`directly, such as ["vernemq", "ping"], or request /health on port 8888. For other differences (working directory, users from variables, loss of `+
		`the first node's volume), see docs/reference/compat.md#containers`)
	if k.opts.getenv("API_KEY") != "" {
		k.warn("API_KEY", variableOrigin("API_KEY"), "has no effect; add the key once with `vmq-admin api-key add key=...`, and the cluster will store it")
	}
}

func variableOrigin(name string) Origin { return Origin{Kind: FromEnvironment, Name: name} }

// chooseDataDir stores the data in VerneMQ's volume if one is mounted.
func (k *container) chooseDataDir() {
	volume, own := k.path("data"), k.image["data_dir"]
	isMounted := slices.Contains(k.mounts, volume) || slices.Contains(k.mounts, k.home)
	isInVolume := func(mount string) bool { return strings.HasPrefix(mount, volume+"/") }
	switch {
	case k.isChosen("data_dir"):
	case isMounted && k.opts.exists(path.Join(own, "meta")) && !k.opts.exists(path.Join(volume, ownData)):
		k.warn("data_dir", k.at, fmt.Sprintf("the volume %s is not used, because %s contains data from an earlier start; "+
			"to use the volume, move that data to %[1]s/mqadmin", volume, own))
	case isMounted:
		k.setDefault("data_dir", path.Join(volume, ownData))
	case slices.ContainsFunc(k.mounts, isInVolume):
		k.warn("data_dir", k.at, fmt.Sprintf("the volumes below %s are not used and the data is stored in %s; mount a volume at %[1]s itself", volume, own))
	}
	if k.opts.exists(path.Join(volume, "msgstore")) {
		k.warn("data_dir", k.at, "VerneMQ's data in "+volume+" is neither read nor changed; `mqadmin migrate` copies sessions and retained messages from "+
			"a running VerneMQ")
	}
	if !k.isChosen("log_dir") && slices.Contains(k.mounts, k.path("log")) {
		k.setDefault("log_dir", k.path("log"))
	}
}

// chooseFiles uses VerneMQ's password and ACL files. Users from variables stay in the image's volume
// unless VerneMQ's file exists, because the root may be read-only.
func (k *container) chooseFiles() {
	const acl, passwords = "vmq_acl.acl_file", "vmq_passwd.password_file"
	if !k.isChosen(acl) {
		k.setDefault(acl, k.path("etc/vmq.acl"))
	}
	usesVolume := len(DockerUsers(k.opts.Environ)) > 0 || k.opts.exists(k.image[passwords])
	if file := k.path("etc/vmq.passwd"); !k.isChosen(passwords) && (k.opts.exists(file) || !usesVolume) {
		k.setDefault(passwords, file)
	}
}

// OptionalPasswordFile returns the password file if the image has chosen it, and otherwise "". The image does not contain that
// file, so a container has none until it gets a user.
func (c *Config) OptionalPasswordFile() string {
	const key = "vmq_passwd.password_file"
	at := c.Origin(key)
	isFromImage := at.Kind == FromDefault || at.Kind == FromFile && at.File == c.Origin(containerKey).File
	if c.String(containerKey) == "" || !isFromImage {
		return ""
	}
	return c.String(key)
}

// addListeners opens the listeners that VerneMQ's image opens without being asked.
func (k *container) addListeners() {
	if k.hasLocal { // the file has all listeners
		for key := range k.image {
			if strings.HasPrefix(key, "listener.") && !k.isChosen(key) {
				delete(k.c.entries, key)
			}
		}
		return
	}
	k.addListener("listener.tcp.default", 1883, true)
	k.addListener("listener.ws.default", 8080, false)
	k.addListener("listener.http.metrics", 8888, false)
}

// addListener makes a listener reachable from other containers. With everywhere it takes all addresses,
// unless another listener has the port. As in VerneMQ, it overrides the address in vernemq.conf.
func (k *container) addListener(key string, port uint16, everywhere bool) {
	if k.isFromVariable(key) || k.hasLocal {
		return
	}
	former := k.c.entries[key]
	written, isWritten := parseListenerAddress(former)
	isWritten = isWritten && k.isChosen(key)
	if isWritten && written.Addr().IsUnspecified() {
		return
	}
	delete(k.c.entries, key)
	for _, e := range k.c.entries {
		if a, ok := parseListenerAddress(e); ok && a.Port() == port {
			if a.Addr().IsUnspecified() || a.Addr() == k.address {
				return
			}
			everywhere = false
		}
	}
	address := netip.AddrPortFrom(k.address, port)
	if everywhere && !k.isPinned {
		address = netip.AddrPortFrom(netip.IPv4Unspecified(), port)
	}
	k.setDefault(key, address.String())
	if isWritten && written != address {
		k.warn(key, former.at, fmt.Sprintf("%s is %s: as in VerneMQ's container image, only an environment variable can change the "+
			"address of this listener", key,
			address))
	}
}

// parseListenerAddress returns the TCP address of the listener that e defines, if it defines one.
func parseListenerAddress(e *entry) (netip.AddrPort, bool) {
	if e == nil || e.set.Type != TypeAddress {
		return netip.AddrPort{}, false
	}
	v, _ := e.set.parse(e.value) // builder.parse reports a bad value
	a, _ := v.(Address)
	address, err := netip.ParseAddrPort(a.Address)
	return address, err == nil
}
