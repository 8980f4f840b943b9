package watch

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"
)

// startWatcher watches files; the channel gets the content of the first one each
// time that it is to be read again.
func startWatcher(t *testing.T, files ...string) <-chan string {
	t.Helper()
	contents := make(chan string, 100)
	w := New(func() []Source {
		return []Source{{Files: files, Reload: func() {
			b, err := os.ReadFile(files[0])
			if err != nil {
				b = []byte("missing")
			}
			contents <- string(b)
		}}}
	}, slog.New(slog.DiscardHandler))
	if w.fs == nil {
		t.Skip("this system watches no files")
	}
	w.debounce = 5 * time.Millisecond
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() { defer close(done); w.Run(ctx) }()
	t.Cleanup(func() {
		cancel()
		<-done
	})
	return contents
}

// wantContent waits until the watcher has told of a content; on a loaded machine
// one that came before it may be told, too.
func wantContent(t *testing.T, contents <-chan string, want string) {
	t.Helper()
	last := "nothing"
	late := time.After(20 * time.Second)
	for last != want {
		select {
		case last = <-contents:
		case <-late:
			t.Fatalf("%q, want %q", last, want)
		}
	}
}

func TestWatcher(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "file")
	writeFile(t, path, "one")
	contents := startWatcher(t, path)

	writeFile(t, path, "written in place")
	wantContent(t, contents, "written in place")

	// As vim does: the old file is put aside, a new one written.
	if err := os.Rename(path, path+"~"); err != nil {
		t.Fatal(err)
	}
	writeFile(t, path, "a new file")
	wantContent(t, contents, "a new file")

	// As most programs do.
	writeFile(t, path+".tmp", "renamed into place")
	if err := os.Rename(path+".tmp", path); err != nil {
		t.Fatal(err)
	}
	wantContent(t, contents, "renamed into place")
	writeFile(t, path, "and in place again")
	wantContent(t, contents, "and in place again")

	// As rsync -t does with a file that was built reproducibly.
	at := time.Now().Add(-time.Hour)
	for _, text := range []string{"same size 1", "same size 2"} {
		writeFile(t, path+".tmp", text)
		if err := errors.Join(os.Chtimes(path+".tmp", at, at), os.Rename(path+".tmp", path)); err != nil {
			t.Fatal(err)
		}
		wantContent(t, contents, text)
	}

	if err := os.Remove(path); err != nil {
		t.Fatal(err)
	}
	wantContent(t, contents, "missing")
	writeFile(t, path, "there again")
	wantContent(t, contents, "there again")
}

// A volume of Kubernetes: the file is a link to ..data/file, and ..data a link
// to a directory with a new name for each version.
func TestWatcherFollowsSwappedLinks(t *testing.T) {
	mount := filepath.Join(t.TempDir(), "mount")
	version := 0
	swap := func(text string) {
		t.Helper()
		version++
		dir := filepath.Join(mount, fmt.Sprint("..", version))
		if err := os.MkdirAll(dir, 0o755); err != nil {
			t.Fatal(err)
		}
		writeFile(t, filepath.Join(dir, "file"), text)
		if err := os.Symlink(filepath.Base(dir), filepath.Join(mount, "..data_tmp")); err != nil {
			t.Skip("no symbolic links: ", err)
		}
		if err := os.Rename(filepath.Join(mount, "..data_tmp"), filepath.Join(mount, "..data")); err != nil {
			t.Fatal(err)
		}
		if version > 1 {
			os.RemoveAll(filepath.Join(mount, fmt.Sprint("..", version-1)))
		}
	}
	swap("one")
	path := filepath.Join(mount, "file")
	if err := os.Symlink(filepath.Join("..data", "file"), path); err != nil {
		t.Fatal(err)
	}
	contents := startWatcher(t, path)
	for i := range 3 {
		swap(fmt.Sprint("swapped ", i))
		wantContent(t, contents, fmt.Sprint("swapped ", i))
	}
}

// A directory that comes later, goes, and comes again.
func TestWatcherOfAMissingDirectory(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "a", "b")
	path := filepath.Join(dir, "file")
	contents := startWatcher(t, path)
	for i := range 2 {
		if err := os.MkdirAll(dir, 0o755); err != nil {
			t.Fatal(err)
		}
		writeFile(t, path, fmt.Sprint("come ", i))
		wantContent(t, contents, fmt.Sprint("come ", i))
		if err := os.RemoveAll(filepath.Dir(dir)); err != nil {
			t.Fatal(err)
		}
		wantContent(t, contents, "missing")
	}
}

func TestLeadingTo(t *testing.T) {
	root, err := filepath.EvalSymlinks(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	at := func(parts ...string) string { return filepath.Join(append([]string{root}, parts...)...) }
	for _, dir := range []string{at("real", "deep"), at("other")} {
		if err := os.MkdirAll(dir, 0o755); err != nil {
			t.Fatal(err)
		}
	}
	writeFile(t, at("real", "deep", "file"), "x")
	for link, target := range map[string]string{
		at("current"): "real", at("other", "file"): "../current/deep/file", at("absolute"): at("real", "deep", "file"), at("loop"): "loop",
	} {
		if err := os.Symlink(target, link); err != nil {
			t.Skip("no symbolic links: ", err)
		}
	}
	for path, want := range map[string][]string{
		at("real", "deep", "file"):    {at("real", "deep")},
		at("current", "deep", "file"): {root, at("real", "deep")},
		at("other", "file"):           {at("other"), root, at("real", "deep")},
		at("absolute"):                {root, at("real", "deep")},
		at("none", "at", "all"):       {root},
		at("loop"):                    {root},
	} {
		if got := leadingTo(path); !slices.Equal(got, want) {
			t.Errorf("%s: %q, want %q", path, got, want)
		}
	}
}

func writeFile(t *testing.T, path, text string) {
	t.Helper()
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}
