package client

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"

	"go.yaml.in/yaml/v4"
)

// Contexts is the content of the file in which mqadmin saves connection settings by name.
type Contexts struct {
	Current  string            `yaml:"current,omitempty"`
	Contexts map[string]Config `yaml:"contexts,omitempty"`
}

// LoadContext returns the saved context with the given name. For an empty name it returns the context
// named by the environment variable MQADMIN_CONTEXT, or else the current one.
func LoadContext(name string) (Config, error) {
	path, err := ContextsPath(os.Getenv)
	if err != nil {
		return Config{}, err
	}
	all, err := ReadContexts(path)
	if err != nil {
		return Config{}, err
	}
	if name = cmp.Or(name, os.Getenv("MQADMIN_CONTEXT"), all.Current); name == "" {
		return Config{}, fmt.Errorf("%s has no current context; add one with: mqadmin context add", path)
	}
	c, ok := all.Contexts[name]
	if !ok {
		return Config{}, fmt.Errorf("there is no context %q in %s", name, path)
	}
	return c, nil
}

// ContextsPath returns the path of the file of contexts. getenv is usually os.Getenv.
func ContextsPath(getenv func(string) string) (string, error) {
	dir := getenv("XDG_CONFIG_HOME")
	if dir == "" {
		home := cmp.Or(getenv("HOME"), getenv("USERPROFILE"))
		if home == "" {
			return "", errors.New("cannot locate the file of contexts: neither XDG_CONFIG_HOME nor HOME is set")
		}
		dir = filepath.Join(home, ".config")
	}
	return filepath.Join(dir, "mqadmin", "config.yaml"), nil
}

// ReadContexts reads a file of contexts; a missing file has none. It refuses a file that other users can write,
// because they could redirect the credentials to their own server.
func ReadContexts(path string) (*Contexts, error) {
	all := &Contexts{}
	info, err := os.Stat(path)
	if err == nil && info.Mode().Perm()&0o022 != 0 && runtime.GOOS != "windows" {
		return nil, fmt.Errorf("%s is writable by other users; to fix that, run: chmod 600 %[1]s", path)
	}
	b, err := os.ReadFile(path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("reading contexts: %w", err)
	}
	d := yaml.NewDecoder(bytes.NewReader(b))
	d.KnownFields(true)
	if err := d.Decode(all); err != nil && !errors.Is(err, io.EOF) {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	if all.Contexts == nil {
		all.Contexts = map[string]Config{}
	}
	return all, nil
}
