package diversity

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/mqadmin/mqadmin/internal/config"
	"github.com/mqadmin/mqadmin/internal/plugin/lua"
)

// scriptConfig reads the settings.
func scriptConfig(c *config.Config) lua.Config {
	return lua.Config{
		Folder: c.String("vmq_diversity.script_dir"), States: c.Int("vmq_diversity.nr_lua_states"), KeepState: c.Flag("vmq_diversity.keep_state"),
		Timeout: c.Duration("vmq_diversity.call_timeout"), Waiting: c.Int("vmq_diversity.max_waiting_calls"),
		Memory: c.Bytes("vmq_diversity.max_state_memory"), BcryptCost: c.Int("vmq_bcrypt.default_log_rounds"),
	}
}

// scriptPaths returns the configured scripts in the order in which they are called.
func scriptPaths(c *config.Config) []string {
	folder := c.String("vmq_diversity.script_dir")
	out, err := lua.FolderScripts(folder)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		out = []string{folder} // it may have scripts, so it fails to load in their place
	}
	for _, name := range c.Names("vmq_diversity") {
		key := "vmq_diversity." + name + ".file"
		if s, ok := config.Lookup(key); ok && s.Key == "vmq_diversity.$script.file" && c.IsSet(key) {
			out = append(out, c.String(key))
		}
	}
	for _, database := range LoginKinds() {
		if c.Flag("vmq_diversity.auth_" + database + ".enabled") {
			if path := loginScript(c, database); path != "" {
				out = append(out, path)
			}
		}
	}
	unique := out[:0]
	for _, path := range out {
		if !slices.Contains(unique, path) {
			unique = append(unique, path)
		}
	}
	return unique
}

// loginScript returns the script that checks the users of a database, "" if the broker does that itself. People edit
// VerneMQ's login scripts in place, so such a file is used wherever VerneMQ would have it.
func loginScript(c *config.Config, database string) string {
	key, file := "vmq_diversity.auth_"+database+".script", filepath.Join("auth", database+".lua")
	path := c.String(key)
	if inFolder := filepath.Join(c.String("vmq_diversity.script_dir"), file); !c.IsSet(key) && mayExist(inFolder) {
		return inFolder
	}
	if !mayExist(path) && strings.HasSuffix(string(filepath.Separator)+filepath.Clean(path), string(filepath.Separator)+file) {
		return ""
	}
	return path
}

// mayExist is also true for a file that cannot be examined, so that a script is never skipped for lack of permission.
func mayExist(path string) bool {
	_, err := os.Stat(path)
	return !errors.Is(err, fs.ErrNotExist)
}

// checkLoginModules returns an error for each module of VerneMQ's login scripts that has no effect on a login, because
// the broker checks the users of that database itself.
func checkLoginModules(c *config.Config) error {
	var errs []error
	folder := filepath.Join(c.String("vmq_diversity.script_dir"), "auth")
	for _, database := range LoginKinds() {
		if !c.Flag("vmq_diversity.auth_"+database+".enabled") || loginScript(c, database) != "" {
			continue
		}
		modules := []string{"auth_commons.lua"}
		if database == "postgres" || database == "cockroachdb" {
			modules = append(modules, "postgres_cockroach_commons.lua")
		}
		for _, name := range modules {
			if path := filepath.Join(folder, name); mayExist(path) {
				errs = append(errs, fmt.Errorf("the Lua module %s has no effect on the built-in login for %s; to use the module, copy VerneMQ's %s.lua to %s",
					path, database,
					database, folder))
			}
		}
	}
	return errors.Join(errs...)
}

// checkScripts returns the errors of scripts that cannot be read or have a syntax error. The broker starts with them,
// but refuses the clients that reach them.
func checkScripts(c *config.Config) error {
	var errs []error
	for _, path := range scriptPaths(c) {
		if err := lua.Check(path); err != nil {
			errs = append(errs, config.MarkInvalid(fmt.Errorf("a Lua script failed to load, so the broker would refuse clients: %w", err)))
		}
	}
	return errors.Join(errs...)
}
