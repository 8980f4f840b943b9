package config

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"sort"
	"strings"

	"github.com/mqadmin/mqadmin/internal/base/platform"
	"github.com/mqadmin/mqadmin/internal/base/redact"
	"github.com/mqadmin/mqadmin/internal/base/textfile"
)

// Limits of the files. A configuration is written by hand.
const (
	maxFile     = 4 << 20
	maxIncludes = 16  // nested
	maxFiles    = 256 // in all
	maxValue    = 64 << 10
)

// Options say where the parser reads from besides the file itself. The zero
// value reads the real file system and no environment.
type Options struct {
	// ReadFile reads includes, $(<file) and files that must exist;
	// os.ReadFile when nil.
	ReadFile func(name string) ([]byte, error)
	// Glob expands include patterns; filepath.Glob when nil.
	Glob func(pattern string) ([]string, error)
	// Stat finds files, and returns the permissions of those with secrets; nil for os.Stat.
	Stat func(name string) (fs.FileInfo, error)
	// Addresses returns the addresses of a network interface, or of all for ""; nil asks the system.
	Addresses func(device string) ([]net.Addr, error)
	// Environ holds NAME=value pairs; BROKER_LISTENER__TCP__DEFAULT=… sets
	// listener.tcp.default. Usually os.Environ().
	Environ []string
	// Flags are settings given on the command line, by key (data_dir, …);
	// they win over the environment, which wins over the file.
	Flags map[string]string
}

func (o *Options) defaults() {
	if o.ReadFile == nil {
		o.ReadFile = os.ReadFile
	}
	if o.Glob == nil {
		o.Glob = filepath.Glob
	}
	if o.Stat == nil {
		o.Stat = os.Stat
	}
	if o.Addresses == nil {
		o.Addresses = deviceAddresses
	}
}

// exists reports whether there is such a file.
func (o *Options) exists(path string) bool {
	_, err := o.Stat(path)
	return err == nil
}

// getenv returns the value of a variable of the environment, "" if it is not set.
func (o *Options) getenv(name string) string {
	value, _ := o.lookupEnv(name)
	return value
}

func (o *Options) lookupEnv(name string) (string, bool) {
	for _, pair := range o.Environ {
		if value, ok := strings.CutPrefix(pair, name+"="); ok {
			return value, true
		}
	}
	return "", false
}

// reader expands includes into one list of statements.
type reader struct {
	opts   *Options
	report *report
	files  int
	open   []string // files being read, outermost first
}

func (r *reader) file(name string, text []byte) []statement {
	r.files++
	r.open = append(r.open, filepath.Clean(name))
	defer func() { r.open = r.open[:len(r.open)-1] }()
	var out []statement
	for _, s := range lex(name, text, r.report) {
		if s.include {
			out = append(out, r.include(name, s)...)
			continue
		}
		out = append(out, s)
	}
	return out
}

// include reads the files of an include line, in its place.
func (r *reader) include(from string, s statement) []statement {
	path := s.value
	if !filepath.IsAbs(path) {
		path = filepath.Join(filepath.Dir(from), path)
	}
	names := []string{path}
	pattern := strings.ContainsAny(s.value, "*?[")
	if pattern {
		var err error
		if names, err = r.opts.Glob(path); err != nil {
			r.report.add(s.valueAt, "include %s: %v", s.value, err)
			return nil
		}
		sort.Strings(names)
	}
	var out []statement
	for _, name := range names {
		if slices.Contains(r.open, filepath.Clean(name)) {
			r.report.add(s.valueAt, "include %s: file includes itself", name)
			continue
		}
		if len(r.open) >= maxIncludes || r.files >= maxFiles {
			r.report.add(s.valueAt, "include %s: too many includes; the limits are %d levels and %d files", name, maxIncludes, maxFiles)
			return out
		}
		text, err := r.read(name)
		if err != nil {
			r.report.add(s.valueAt, "include %s: %v", s.value, err)
			continue
		}
		out = append(out, r.file(name, text)...)
	}
	return out
}

func (r *reader) read(name string) ([]byte, error) {
	text, err := r.opts.ReadFile(name)
	if err != nil {
		return nil, describeRead(name, err)
	}
	if len(text) > maxFile {
		return nil, errors.New("file " + name + " is larger than 4 MiB")
	}
	return text, nil
}

// describeRead returns the error of reading a file, in words for the operator.
func describeRead(name string, err error) error {
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return errors.New("no such file: " + name)
	case errors.Is(err, fs.ErrPermission):
		return errors.New("no permission to read " + name)
	default:
		return err
	}
}

// substitution replaces $(key) and $(<file) in values.
type substitution struct {
	reader *reader
	raw    map[string]*entry // by canonical key
	active []string          // keys being expanded
}

// expand returns the value of e with references replaced; false after an error.
func (s *substitution) expand(e *entry) (string, bool) {
	if e.expanded {
		return e.value, !e.bad
	}
	e.expanded = true
	if e.at.Kind != FromFile || !strings.Contains(e.value, "$(") {
		return e.value, true
	}
	var b strings.Builder
	rest := e.value
	for {
		i := strings.Index(rest, "$(")
		if i < 0 {
			break
		}
		b.WriteString(rest[:i])
		end := strings.IndexByte(rest[i:], ')')
		if end < 0 {
			s.reader.report.add(e.valueAt, "%s: $( is not closed; expected $(key) or $(<file)", e.key)
			e.bad = true
			return "", false
		}
		text, ok := s.reference(e, rest[i+2:i+end])
		if !ok || b.Len()+len(text) > maxValue {
			if ok {
				s.reader.report.add(e.valueAt, "%s: the value is larger than 64 KiB after substitution", e.key)
			}
			e.bad = true
			return "", false
		}
		b.WriteString(text)
		rest = rest[i+end+1:]
	}
	b.WriteString(rest)
	e.value = b.String()
	return e.value, true
}

func (s *substitution) reference(e *entry, ref string) (string, bool) {
	if path, ok := strings.CutPrefix(ref, "<"); ok {
		path = strings.TrimSpace(path)
		if !filepath.IsAbs(path) && e.valueAt.File != "" {
			path = filepath.Join(filepath.Dir(e.valueAt.File), path)
		}
		text, err := s.reader.read(path)
		if err != nil {
			s.reader.report.add(e.valueAt, "%s: $(<%s): %v", e.key, path, err)
			return "", false
		}
		e.secret, e.readFrom = true, path
		return strings.TrimRight(string(textfile.Decode(text)), "\n"), true
	}
	key := canonicalKey(strings.TrimSpace(ref))
	if slices.Contains(s.active, key) || key == e.key {
		s.reader.report.add(e.valueAt, "%s: $(%s) refers to itself", e.key, ref)
		return "", false
	}
	target, ok := s.raw[key]
	if !ok {
		set, known := lookup(key)
		if !known {
			s.reader.report.add(e.valueAt, "%s: %s: unknown setting%s", e.key, e.describeReference(ref), didYouMean(key))
			return "", false
		}
		if set.Default == "" {
			s.reader.report.add(e.valueAt, "%s: $(%s): the setting has no value", e.key, ref)
			return "", false
		}
		return set.Default, true
	}
	s.active = append(s.active, e.key)
	defer func() { s.active = s.active[:len(s.active)-1] }()
	text, ok := s.expand(target)
	e.secret = e.secret || target.secret || target.set.Secret
	return text, ok
}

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

// warnOfExposedFiles warns about each file with a secret or a private key that every user of
// the machine can read: with the cookie, any of them can join the cluster and
// rule it.
func (b *builder) warnOfExposedFiles() {
	if runtime.GOOS == "windows" {
		return // modes say nothing there
	}
	var told []string
	for _, key := range sorted(maps.Keys(b.c.entries)) {
		e := b.c.entries[key]
		file := e.secretFile()
		if file == "" || slices.Contains(told, file) {
			continue
		}
		told = append(told, file)
		info, err := b.opts.Stat(file)
		if err != nil || info.Mode().Perm()&0o004 == 0 {
			continue
		}
		b.warn(key, e.at, fmt.Sprintf("all users of this machine can read %s, which contains %s (mode %04o); run: chmod o= %s",
			file, secretName(e), info.Mode().Perm(), file))
	}
}

// secretFile returns the file that holds the secret of a setting, "" if none does.
func (e *entry) secretFile() string {
	switch {
	case e.bad || e.value == "":
		return ""
	case e.set.Type == TypeFile && (strings.HasSuffix(e.key, "keyfile") || strings.HasSuffix(e.key, "secret_file")):
		path, _ := e.parsed.(string)
		return path
	case !e.set.Secret && redact.URL(e.value) == e.value:
		return ""
	case e.readFrom != "":
		return e.readFrom
	}
	return e.valueAt.File
}

func secretName(e *entry) string {
	switch {
	case e.set.Secret:
		return e.key
	case strings.HasSuffix(e.key, "keyfile"):
		return "a private key"
	case e.set.Type == TypeFile:
		return "the secrets of " + e.key
	}
	return "the credentials or query in the URL of " + e.key
}
