// Package watch reloads files when they change.
package watch

import (
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/fsnotify/fsnotify"

	"github.com/mqadmin/mqadmin/internal/base/latch"
)

// Bounds of how long changes are gathered before files are read again: an
// editor or a tool that renews certificates writes several in a row.
const (
	debounceTime = 200 * time.Millisecond
	maxDebounce  = 2 * time.Second
)

// maxLinks is how many symbolic links may stand between a path and its file.
const maxLinks = 40

// Source is a group of files that one func reads.
type Source struct {
	Files  []string
	Reload func()
}

// Watcher reads files again when they change. It watches directories, because editors write a new
// file and rename it, and Kubernetes changes a symbolic link to a directory. On file systems
// without notifications, intervals and SIGHUP still work.
type Watcher struct {
	// sources returns the files to watch. It is called again after each change.
	sources  func() []Source
	log      *slog.Logger
	fs       *fsnotify.Watcher
	dirs     map[string]bool     // watched directories
	seen     map[string]fileMark // each file at the last reload of its source
	debounce time.Duration
	others   chan struct{} // signals that sources returns another list
}

// fileMark identifies the content of a file without reading it.
type fileMark struct {
	target string
	info   fs.FileInfo // nil for a file that is missing
}

// is reports whether two marks are equal. A renamed file may have the size and time of the previous
// one.
func (m fileMark) is(o fileMark) bool {
	if m.info == nil || o.info == nil {
		return m.info == nil && o.info == nil
	}
	return m.target == o.target && m.info.Size() == o.info.Size() && m.info.ModTime().Equal(o.info.ModTime()) &&
		m.info.Mode() == o.info.Mode() && os.SameFile(m.info, o.info)
}

// New notes how the files are now. Without the system's help, which it
// logs, files are read again at their intervals only.
func New(sources func() []Source, log *slog.Logger) *Watcher {
	w := &Watcher{sources: sources, log: log, dirs: map[string]bool{}, seen: map[string]fileMark{}, debounce: debounceTime, others: make(chan struct{}, 1)}
	var err error
	if w.fs, err = fsnotify.NewWatcher(); err != nil {
		w.log.Warn("cannot watch files for changes; the files are reloaded only periodically and on SIGHUP", "error", err)
		return w
	}
	w.look(nil)
	return w
}

// Run reloads changed files until ctx ends.
func (w *Watcher) Run(ctx context.Context) {
	if w.fs == nil {
		return
	}
	defer func() { _ = w.fs.Close() }()
	var reload <-chan time.Time
	var first time.Time
	for {
		select {
		case <-ctx.Done():
			return
		case _, ok := <-w.fs.Events:
			if !ok {
				return
			}
			if reload == nil {
				first = time.Now()
			}
			if wait := min(w.debounce, maxDebounce-time.Since(first)); reload == nil || wait > 0 {
				reload = time.After(wait)
			}
		case <-w.others:
			reload, first = time.After(w.debounce), time.Now()
		case err, ok := <-w.fs.Errors:
			if !ok {
				return
			}
			w.log.Warn("the file watcher may have missed changes; reloading the files", "error", err)
			reload = time.After(w.debounce)
		case <-reload:
			reload = nil
			if w.look(func(s Source) { s.Reload() }) {
				reload, first = time.After(w.debounce), time.Now()
			}
		}
	}
}

// Refresh makes the watcher ask again which files there are.
func (w *Watcher) Refresh() {
	latch.Signal(w.others)
}

// look compares all files with their marks, reloads the sources of changed ones, and watches the
// directories that now lead to them. It reports whether there was a change. The caller must then
// call it again, as a directory may have changed before it was watched.
func (w *Watcher) look(tell func(Source)) bool {
	sources := w.sources()
	again := w.watch(sources)
	seen := map[string]fileMark{}
	for _, s := range sources {
		differs := false
		for _, f := range s.Files {
			seen[f] = markOf(f)
			// One that was not watched may have changed since it was read.
			if former, known := w.seen[f]; !known || !former.is(seen[f]) {
				differs, again = true, true
			}
		}
		if differs && tell != nil {
			tell(s)
		}
	}
	w.seen = seen
	return again
}

// watch watches exactly the directories of all files. It reports whether they have changed.
func (w *Watcher) watch(sources []Source) bool {
	wanted := map[string]bool{}
	for _, s := range sources {
		for _, f := range s.Files {
			for _, dir := range leadingTo(f) {
				wanted[dir] = true
			}
		}
	}
	for _, dir := range slices.Sorted(maps.Keys(wanted)) {
		// Again even if it is watched: the directory may be another one by now.
		if err := w.fs.Add(dir); err != nil && !w.dirs[dir] && !errors.Is(err, fs.ErrNotExist) {
			w.log.Warn("cannot watch a directory for changes; the files in that directory are reloaded only periodically and on SIGHUP",
				"directory", dir, "error", err)
		}
	}
	for dir := range w.dirs {
		if !wanted[dir] {
			_ = w.fs.Remove(dir) // it may be gone
		}
	}
	changed := !maps.Equal(w.dirs, wanted)
	w.dirs = wanted
	return changed
}

// markOf looks at a file.
func markOf(path string) fileMark {
	info, err := os.Stat(path)
	if err != nil {
		return fileMark{}
	}
	target, _ := filepath.EvalSymlinks(path)
	return fileMark{target: target, info: info}
}

// leadingTo returns the directories that determine the file at path: its own, and that of each
// symbolic link on the way. If a part of the path is missing, the last existing directory is
// included.
func leadingTo(path string) []string {
	path, err := filepath.Abs(path)
	if err != nil {
		return nil
	}
	var out []string
	volume := filepath.VolumeName(path)
	at := volume + string(filepath.Separator)
	rest := strings.Split(strings.TrimPrefix(path[len(volume):], string(filepath.Separator)), string(filepath.Separator))
	for links := 0; len(rest) > 0; {
		next := filepath.Join(at, rest[0])
		info, err := os.Lstat(next)
		last := len(rest) == 1
		isLink := err == nil && info.Mode()&fs.ModeSymlink != 0
		if err != nil || last || isLink {
			out = append(out, at)
		}
		if err != nil {
			break
		}
		if !isLink {
			at, rest = next, rest[1:]
			continue
		}
		target, err := os.Readlink(next)
		if links++; err != nil || links > maxLinks {
			break
		}
		if filepath.IsAbs(target) {
			volume = filepath.VolumeName(target)
			at, target = volume+string(filepath.Separator), target[len(volume):]
		}
		rest = slices.Concat(strings.Split(strings.Trim(filepath.Clean(target), string(filepath.Separator)), string(filepath.Separator)), rest[1:])
	}
	return slices.Compact(out)
}
