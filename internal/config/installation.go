package config

import (
	"fmt"
	"path/filepath"
	"strings"

	"github.com/mqadmin/mqadmin/internal/base/platform"
)

// findInstallation returns DIR for a configuration file DIR/etc/vernemq.conf, and "" for any other.
// VerneMQ's start script changes into that directory.
func findInstallation(file string) string {
	if filepath.Base(file) != "vernemq.conf" {
		return ""
	}
	etc, err := filepath.Abs(filepath.Dir(file))
	if err != nil {
		return ""
	}
	if filepath.Base(etc) != "etc" { // /etc/vernemq is often a link to it
		if etc, err = filepath.EvalSymlinks(etc); err != nil || filepath.Base(etc) != "etc" {
			return ""
		}
	}
	return filepath.Dir(etc)
}

// ownData is the directory of our data inside VerneMQ's data directory, which has a meta of its own.
const ownData = "mqadmin"

// defaultDataDir returns data_dir for a file that does not set it. In an installation of VerneMQ that is
// below its data directory, which may be the only one that is kept, unless an earlier start has used the usual one.
func (b *builder) defaultDataDir() string {
	usual := platform.DataDir()
	if usual != platform.UnixDataDir && !b.opts.exists(usual) && b.opts.exists(platform.UnixDataDir+"/meta") {
		usual = platform.UnixDataDir
	}
	home := b.c.home
	data := filepath.Join(home, "data")
	own := filepath.Join(data, ownData)
	if home == "" || home == filepath.Dir(home) || !b.opts.exists(data) || b.opts.exists(usual+"/meta") && !b.opts.exists(own) {
		return usual
	}
	return own
}

// resolvePath makes a relative path refer to VerneMQ's installation, unless it works in the working
// directory, where earlier releases have looked for it.
func (b *builder) resolvePath(e *entry, path string) string {
	isOurs := e.at.Kind == FromFlag || strings.HasPrefix(e.at.Name, envPrefix) || e.key == "run_dir" || e.key == "admin.socket"
	if b.c.home == "" || isOurs || e.set.Status != Works || path == "" || path[0] == '<' || filepath.IsAbs(path) {
		return path
	}
	installed := filepath.Join(b.c.home, path)
	local, err := filepath.Abs(path)
	if err != nil || local == installed {
		return path
	}
	isLocal, isInstalled := b.opts.exists(path), b.opts.exists(installed)
	switch {
	case isLocal && isInstalled:
		b.warn(e.key, e.at, fmt.Sprintf("%s refers to %s here, but to %s in VerneMQ; both exist, so use an absolute path", e.key, local, installed))
		return path
	case isLocal:
		return path
	case !isInstalled && b.opts.exists(filepath.Dir(path)) && !b.opts.exists(filepath.Dir(installed)):
		return path // a file that the broker creates
	}
	return installed
}
