package setup

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
)

// Bundle has the files of a host's folder by their names. It travels to the host as JSON.
type Bundle map[string][]byte

// maxBundleSize limits the JSON of a bundle. The broker itself reads no configuration file that is larger than 4 MiB.
const maxBundleSize = 32 << 20

// ReadBundle reads the files of a folder, without its subfolders.
func ReadBundle(folder string) (Bundle, error) {
	entries, err := os.ReadDir(folder)
	if err != nil {
		return nil, err
	}
	b := Bundle{}
	for _, e := range entries {
		if e.IsDir() {
			continue
		}
		if b[e.Name()], err = os.ReadFile(filepath.Join(folder, e.Name())); err != nil {
			return nil, err
		}
	}
	if err := b.check(); err != nil {
		return nil, fmt.Errorf("%s: %w", folder, err)
	}
	return b, nil
}

// DecodeBundle reads the JSON of a bundle.
func DecodeBundle(r io.Reader) (Bundle, error) {
	var b Bundle
	if err := json.NewDecoder(io.LimitReader(r, maxBundleSize)).Decode(&b); err != nil {
		return nil, fmt.Errorf("reading the host's files from standard input: %w", err)
	}
	return b, b.check()
}

func (b Bundle) check() error {
	for name := range b {
		if !filepath.IsLocal(name) || filepath.Base(name) != name || name == "." {
			return fmt.Errorf("%q is not the name of a file", name)
		}
	}
	if _, ok := b[CAKeyFile]; ok {
		return fmt.Errorf("%s must not be copied to a host; give the folder of one host, without that file", CAKeyFile)
	}
	for _, name := range []string{ConfFile, CookieFile, CertFile, KeyFile} {
		if len(b[name]) == 0 {
			return fmt.Errorf("the file %s is missing or empty; give a host's folder that \"broker init\" has written", name)
		}
	}
	return nil
}

// KeyPair returns the part of the bundle that a renewal changes.
func (b Bundle) KeyPair() Bundle { return Bundle{CertFile: b[CertFile], KeyFile: b[KeyFile]} }

// Cookie returns the part of the bundle that a new cookie changes.
func (b Bundle) Cookie() Bundle { return Bundle{CookieFile: b[CookieFile]} }

// WithoutCookie returns the part of the bundle that a host can take without the other hosts.
func (b Bundle) WithoutCookie() Bundle {
	rest := maps.Clone(b)
	delete(rest, CookieFile)
	return rest
}

// ListChanged returns the names of the files that dir lacks, or has with other contents.
func (b Bundle) ListChanged(dir string) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(b)), func(name string) bool {
		text, err := os.ReadFile(filepath.Join(dir, name))
		return err == nil && bytes.Equal(text, b[name])
	})
}

// NoGroup makes Install write files that only their owner can read.
const NoGroup = -1

// Install writes the changed files to dir, readable by the group with the given ID. It moves the files that they replace to
// a new folder in dir, and returns its path, or "" if it has replaced none.
func (b Bundle) Install(dir string, group int) (archive string, err error) {
	if err := os.Mkdir(dir, 0o755); err != nil && !errors.Is(err, fs.ErrExist) {
		return "", err
	}
	var c change
	archive = chooseArchive(dir)
	for _, name := range b.ListChanged(dir) {
		path := filepath.Join(dir, name)
		c.moveFile(path, filepath.Join(archive, name))
		c.createFile(path, b[name], secretMode)
		if group != NoGroup {
			c.shareFile(path, group)
		}
	}
	if err := c.finish(); err != nil || !exists(archive) {
		return "", err
	}
	return archive, nil
}
