package command

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/mqadmin/mqadmin/internal/base/platform"
)

// places are the paths at which a broker on this host can be found.
type places struct {
	config    string // exists where a broker is installed
	installed string // the socket of that broker
	local     string // the socket of a broker that was started in this directory
}

// defaultPlaces are the paths that the broker program uses without flags.
var defaultPlaces = places{config: platform.ConfigFile(), installed: filepath.Join(platform.RunDir(), "admin.sock"), local: "./data/run/admin.sock"}

// socket returns the default socket. If a broker is installed, that is its socket. Otherwise it prefers a broker that
// was started in this directory. That socket must belong to the caller or to root, because its owner sees the commands.
func (p places) socket() (string, error) {
	if exists(p.config) {
		if exists(p.installed) {
			return p.installed, nil
		}
		return "", unreachable("the broker configured in "+p.config+" is not running: there is no socket "+p.installed,
			"start it with "+quoteStartCommand(os.DirFS("/")), p.installed)
	}
	foreign := false
	if info, err := os.Stat(p.local); err == nil {
		if isOwn(info) {
			return p.local, nil
		}
		foreign = true
	}
	switch {
	case exists(p.installed):
		return p.installed, nil
	case foreign:
		return "", unreachable(p.local+" belongs to another user, who could read your commands", "start your own broker with \"broker console\"")
	}
	return "", unreachable("no broker is running on this host: found no socket at "+p.local+" or "+p.installed,
		"start a broker with \"broker console\", connect to another host with \"mqadmin context add\"", p.local, p.installed)
}

// quoteStartCommand returns the command that starts the broker on the host with this file system. Where systemd has the
// packaged service, "broker start" would run a broker outside it.
func quoteStartCommand(root fs.FS) string {
	for _, path := range []string{"run/systemd/system", "usr/lib/systemd/system/mqadmin.service"} {
		if _, err := fs.Stat(root, path); err != nil {
			return `"broker start"`
		}
	}
	return `"systemctl start mqadmin"`
}

// exists reports whether there is such a file, perhaps one that cannot be seen.
func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil || errors.Is(err, fs.ErrPermission)
}

// unreachable returns the error for a broker that has none of the missing sockets.
func unreachable(message, hint string, missing ...string) error {
	return &Failure{
		Code: ExitUnreachable, Reason: "UNREACHABLE", Message: message, isStopped: slices.ContainsFunc(missing, platform.HasStopMark),
		Hint: hint + ", or select a socket with --socket PATH or " + SocketEnv,
	}
}
