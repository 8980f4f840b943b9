package logging

import (
	"log/slog"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
)

// writes records the messages of each Write.
type writes []string

var message = regexp.MustCompile(`msg=(\S+)`)

func (w *writes) Write(p []byte) (int, error) {
	var words []string
	for _, m := range message.FindAllSubmatch(p, -1) {
		words = append(words, string(m[1]))
	}
	*w = append(*w, strings.Join(words, " "))
	return len(p), nil
}

func TestBurstIsWrittenTogether(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var got writes
		l, err := New(Options{Console: "console", Stdout: &got, Level: slog.LevelInfo})
		if err != nil {
			t.Fatal(err)
		}
		expect := func(step string, want ...string) {
			t.Helper()
			synctest.Wait()
			if d := cmp.Diff(want, []string(got)); d != "" {
				t.Fatal(step, d)
			}
			got = nil
		}
		l.Info("first")
		expect("after a pause", "first")
		l.Info("a")
		l.With("k", 1).Info("b")
		expect("within the period")
		time.Sleep(burstPeriod)
		expect("after the period", "a b")
		l.Info("c")
		l.WithGroup("g").Error("failed")
		expect("an error does not wait", "c failed")
		l.Info("d")
		if err := l.Close(); err != nil {
			t.Fatal(err)
		}
		expect("Close writes the rest", "d")
		l.Info("e")
		expect("after Close", "e")
	})
}

func TestBurstKeepsToTheSizeOfItsFile(t *testing.T) {
	dir := t.TempDir()
	const size = 8000
	l, err := New(Options{Console: "both", Stdout: new(writes), ConsoleFile: File{Path: filepath.Join(dir, "a.log"), Size: size, Keep: 10}})
	if err != nil {
		t.Fatal(err)
	}
	const line = 100
	for range 3 * size / line {
		l.Info(strings.Repeat("x", line))
	}
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	all := files(t, filepath.Join(dir, "*"))
	if len(all) < 4 {
		t.Error("not rotated:", all)
	}
	for _, f := range all {
		if n := len(read(t, f)); n > size {
			t.Errorf("%s has %d bytes", f, n)
		}
	}
}
