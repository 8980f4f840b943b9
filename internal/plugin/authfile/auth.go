// Package authfile authenticates and authorizes clients with two text files in the formats of VerneMQ and mosquitto:
// the password file (plugin vmq_passwd) and the ACL file (plugin vmq_acl).
//
// Each file is reloaded periodically and on Reload. A file that is missing at startup grants no access. If a file
// becomes unreadable or invalid, the last valid version remains in use. The error is logged once with file and line,
// and the gauge auth_file_error is 1 until the file is valid again.
package authfile

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/latch"
	"github.com/mqadmin/mqadmin/internal/base/textfile"
	"github.com/mqadmin/mqadmin/internal/observe/metrics"
)

// maxFileSize is the largest password or ACL file that is read, in bytes.
const maxFileSize = 256 << 20

// ErrFileSize is returned for a file of more than 256 MiB.
var ErrFileSize = errors.New("file is larger than 256 MiB")

// ParseError is an error in a line of a file. Its text does not have the line, which may contain a
// password.
type ParseError struct {
	File string
	// Line counts from 1.
	Line int
	Msg  string
}

// Error returns file:line: message.
func (e *ParseError) Error() string { return fmt.Sprintf("%s:%d: %s", e.File, e.Line, e.Msg) }

// FileOptions are the settings and collaborators of the plugins in this package.
type FileOptions struct {
	// Path of the file.
	Path string
	// OptionalPath is a path at which a missing file is not an error, until a file has been loaded. It grants no access either.
	OptionalPath string
	// ReadFile returns its content; os.ReadFile in the broker.
	ReadFile func(path string) ([]byte, error)
	// Interval between re-reads; 0 for never.
	Interval time.Duration
	Logger   *slog.Logger
	Metrics  *metrics.Registry
	// OnChanged is called when new content is in effect. It may be nil.
	OnChanged func()
	// Clients are checked again after each change of the file. It may be nil.
	Clients Clients
	// RestrictsStoredUsers keeps the lines of the ACL file that allow all clients all topics from applying to stored users.
	RestrictsStoredUsers bool
}

// file keeps the parsed content of a file up to date.
type file[T any] struct {
	plugin    string
	parse     func(path string, data []byte) (*T, error)
	read      func(path string) ([]byte, error)
	log       *slog.Logger
	onChanged func()  // may be nil
	clients   Clients // may be nil
	optional  string  // see FileOptions.OptionalPath

	good        atomic.Pointer[T] // nil until the first good load
	failed      atomic.Bool
	cause       atomic.Pointer[string] // why there is no good load; read while good is nil
	wake        chan struct{}          // signals a changed interval to Run
	wasReplaced chan struct{}          // signals a new element of replaced

	mu       sync.Mutex // guards the fields below; locked while loading
	path     string
	interval time.Duration
	sum      [sha256.Size]byte // of the content in good
	seen     sighting          // of content that is not in effect yet
	lastErr  string            // so that a lasting error is logged once
	replaced []*T              // the former versions that have not been compared with the connected clients
}

// newFile registers the gauge; the first load is the caller's.
func newFile[T any](plugin string, o FileOptions, parse func(string, []byte) (*T, error)) *file[T] {
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	f := &file[T]{
		plugin: plugin, parse: parse, read: o.ReadFile, log: o.Logger, path: o.Path, interval: o.Interval,
		wake: make(chan struct{}, 1), onChanged: o.OnChanged, optional: o.OptionalPath,
		clients: o.Clients, wasReplaced: make(chan struct{}, 1),
	}
	o.Metrics.Gauge("auth_file_error", "The value is 1 while the password file or ACL file of a plugin cannot be loaded, and 0 otherwise.", func() int64 {
		if f.failed.Load() {
			return 1
		}
		return 0
	}, metrics.Label{Name: "plugin", Value: plugin})
	return f
}

// load reads the file and replaces the content if it is good and new.
func (f *file[T]) load() error { return f.loadAt(operatorsWord) }

func (f *file[T]) loadAt(why occasion) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	data, err := f.readContent(f.path)
	if f.isOmitted(f.path, err) {
		f.cause.Store(new("the file " + f.path + " does not exist"))
		f.clearFailure()
		return nil
	}
	if err != nil {
		return f.fail(err)
	}
	sum := sha256.Sum256(data)
	if f.good.Load() != nil && sum == f.sum {
		f.seen = sighting{}
		f.clearFailure()
		return nil
	}
	v, err := f.parseContent(f.path, data)
	if err != nil {
		return f.fail(err)
	}
	if f.mustPostpone(v, sum, why) {
		f.clearFailure()
		return nil
	}
	former := f.good.Swap(v)
	f.sum, f.seen = sum, sighting{}
	if former != nil {
		f.keepReplaced(former)
	}
	if f.onChanged != nil {
		f.onChanged()
	}
	for _, warning := range f.listWarnings() {
		f.log.Warn(warning, "plugin", f.plugin, "file", f.path)
	}
	if !f.clearFailure() && former != nil {
		f.log.Info("file reloaded", "plugin", f.plugin, "file", f.path)
	}
	return nil
}

// isOmitted reports whether the error of a read only says that the optional file has not been created yet.
func (f *file[T]) isOmitted(path string, err error) bool {
	isOptional := f.optional != "" && path == f.optional
	return isOptional && errors.Is(err, fs.ErrNotExist) && f.good.Load() == nil
}

// listWarnings describes the entries of the loaded file that may not have the intended effect.
func (f *file[T]) listWarnings() []string {
	v := f.good.Load()
	if w, ok := any(v).(interface{ listWarnings() []string }); ok && v != nil {
		return w.listWarnings()
	}
	return nil
}

func (f *file[T]) readContent(path string) ([]byte, error) {
	data, err := f.read(path)
	if err == nil && len(data) > maxFileSize {
		err = ErrFileSize
	}
	if err != nil {
		return nil, fmt.Errorf("reading %s for %s: %w", path, f.plugin, err)
	}
	return data, nil
}

func (f *file[T]) parseContent(path string, data []byte) (*T, error) {
	v, err := f.parse(path, data)
	if err != nil {
		return nil, fmt.Errorf("could not read the file of the plugin %s: %w", f.plugin, err)
	}
	return v, nil
}

// check returns an error if a file cannot be used.
func (f *file[T]) check(path string) error {
	data, err := f.readContent(path)
	if f.isOmitted(path, err) {
		return nil
	}
	if err == nil {
		_, err = f.parseContent(path, data)
	}
	return err
}

// fail notes and logs an error, once for as long as it stays the same. The caller has locked f.mu.
func (f *file[T]) fail(err error) error {
	f.failed.Store(true)
	if err.Error() != f.lastErr {
		f.lastErr = err.Error()
		cause := "file cannot be used: " + err.Error()
		f.cause.Store(&cause)
		effect := "the last valid version remains in use"
		if f.good.Load() == nil {
			effect = "the plugin grants no access"
		}
		level := slog.LevelError
		if errors.Is(err, fs.ErrNotExist) {
			level = slog.LevelWarn
		}
		f.log.Log(context.Background(), level, "file cannot be used: "+effect, "plugin", f.plugin, "error", err)
	}
	return err
}

// whyNotLoaded returns the reason why no file has been loaded yet.
func (f *file[T]) whyNotLoaded() string {
	if cause := f.cause.Load(); cause != nil {
		return *cause
	}
	return "the file of " + f.plugin + " has not been loaded"
}

// clearFailure clears the error state and reports whether it was set. The caller has locked f.mu.
func (f *file[T]) clearFailure() bool {
	f.lastErr = ""
	if !f.failed.Swap(false) {
		return false
	}
	f.log.Info("file is valid again", "plugin", f.plugin, "file", f.path)
	return true
}

// configure changes path and interval at run time and loads the file.
func (f *file[T]) configure(path string, interval time.Duration) error {
	f.mu.Lock()
	f.path, f.interval = path, interval
	f.mu.Unlock()
	latch.Signal(f.wake)
	return f.load()
}

// name returns the path in use.
func (f *file[T]) name() string {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.path
}

// reloadInterval returns the current reload interval.
func (f *file[T]) reloadInterval() time.Duration {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.interval
}

// run re-reads the file at its interval until ctx ends. After each change it calls recheck; see followChanges.
func (f *file[T]) run(ctx context.Context, recheck func(context.Context, []*T)) {
	var wg sync.WaitGroup
	defer wg.Wait()
	wg.Go(func() { f.followChanges(ctx, recheck) })
	for {
		f.mu.Lock()
		interval := f.interval
		f.mu.Unlock()
		var tick <-chan time.Time
		var timer *time.Timer
		if interval > 0 {
			timer = time.NewTimer(interval)
			tick = timer.C
		}
		select {
		case <-ctx.Done():
		case <-f.wake:
		case <-tick:
			_ = f.loadAt(endOfInterval) // logged, and shown by the gauge
		}
		if timer != nil {
			timer.Stop()
		}
		if ctx.Err() != nil {
			return
		}
	}
}

// eachLine calls fn with each line, without its end, counting from 1.
func eachLine(data []byte, fn func(n int, line []byte) error) error {
	n := 0
	for line := range bytes.SplitSeq(textfile.Decode(data), []byte("\n")) {
		n++
		if err := fn(n, line); err != nil {
			return err
		}
	}
	return nil
}

// blankOrComment reports whether a line says nothing.
func blankOrComment(line []byte) bool {
	line = bytes.TrimSpace(line)
	return len(line) == 0 || line[0] == '#'
}
