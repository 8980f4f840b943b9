package logging

import (
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"regexp"
	"runtime/debug"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/DeRuina/timberjack"
)

// rotating is a log file that is renamed away at a size or by the clock. It
// decides when; timberjack renames, compresses and deletes. (timberjack's own
// triggers know whole megabytes and hours of the day only.) The clock is looked
// at when something is written, so that an idle log needs no goroutine.
type rotating struct {
	file     File
	schedule Schedule

	mu     sync.Mutex // guards the fields below
	out    *timberjack.Logger
	size   int64
	due    time.Time // zero: never
	retry  time.Time // no rotation before, because the last one failed
	closed bool
	// takesFatalErrors is set if the Go runtime also writes to the file.
	takesFatalErrors bool
}

// rotateRetry lies between a rotation that failed and the next attempt.
const rotateRetry = time.Minute

// openRotating creates the file's directory and makes sure that the file can be
// written.
func openRotating(f File) (*rotating, error) {
	schedule, err := ParseSchedule(f.Schedule)
	if err != nil {
		return nil, fmt.Errorf("opening log file %s: %w", f.Path, err)
	}
	r := &rotating{file: f, schedule: schedule}
	if err := r.open(); err != nil {
		return nil, err
	}
	return r, nil
}

// Rotating is a file of records that is rotated like the logs.
type Rotating struct{ *rotating }

// OpenFile opens a rotated file for records of another format.
func OpenFile(f File) (Rotating, error) {
	r, err := openRotating(f)
	return Rotating{r}, err
}

// Reopen closes the file and opens the one at its path.
func (r Rotating) Reopen() error { return r.reopen() }

// Files returns the file and its existing rotated ones, newest first. Names that end in .gz are
// compressed.
func (r Rotating) Files() []string {
	path := r.file.Path
	ext := filepath.Ext(path)
	old, _ := filepath.Glob(strings.TrimSuffix(path, ext) + "-*" + ext + "*") // the pattern is good
	slices.Sort(old)                                                          // the time is in the name
	slices.Reverse(old)
	return append([]string{path}, old...)
}

func (r *rotating) open() error {
	if err := os.MkdirAll(filepath.Dir(r.file.Path), 0o750); err != nil {
		return fmt.Errorf("opening log file %s: %w", r.file.Path, err)
	}
	f, err := os.OpenFile(r.file.Path, os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o640)
	if err != nil {
		return fmt.Errorf("opening log file: %w", err)
	}
	info, err := f.Stat()
	f.Close()
	if err != nil {
		return fmt.Errorf("opening log file: %w", err)
	}
	from := time.Now()
	if info.Size() > 0 {
		from = info.ModTime()
	}
	compression := "none"
	if r.file.Compress {
		compression = "gzip"
	}
	r.size, r.due = info.Size(), r.schedule.Next(from)
	r.out = &timberjack.Logger{
		Filename: r.file.Path, MaxSize: math.MaxInt32, MaxBackups: max(r.file.Keep, 1),
		LocalTime: true, Compression: compression, FileMode: 0o640,
	}
	return nil
}

// Write appends one record, which is never split over two files. A file that cannot
// be rotated takes it all the same.
func (r *rotating) Write(p []byte) (int, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.closed {
		return 0, os.ErrClosed
	}
	now := time.Now()
	if reason := r.rotationDue(now, len(p)); reason != "" {
		r.rotate(now, reason)
	}
	n, err := r.out.Write(p)
	r.size += int64(n)
	return n, err
}

// target returns r for a burstWriter, with writes that keep a rotated file near its size.
func (r *rotating) target() target {
	maxBytes := burstBytes
	if r.file.Size > 0 {
		maxBytes = int(min(burstBytes, r.file.Size/8))
	}
	return target{r, maxBytes}
}

// rotationDue says why the file must be rotated before n more bytes, "" if it need not.
func (r *rotating) rotationDue(now time.Time, n int) string {
	late := !r.due.IsZero() && !now.Before(r.due)
	switch {
	case r.size == 0:
		if late { // an empty file has nothing to rotate
			r.due = r.schedule.Next(now)
		}
	case now.Before(r.retry):
	case r.file.Size > 0 && r.size+int64(n) > r.file.Size:
		return "size"
	case late:
		return "time"
	}
	return ""
}

func (r *rotating) rotate(now time.Time, reason string) {
	// An empty write makes timberjack open the file that it is to rename.
	_, err := r.out.Write(nil)
	if err == nil {
		r.detachRuntime()
		err = errors.Join(r.out.RotateWithReason(reason), r.attachRuntime())
	}
	if err != nil {
		r.retry = now.Add(rotateRetry)
		if r.file.OnRotateError != nil {
			go r.file.OnRotateError(fmt.Errorf("rotating %s: %w", r.file.Path, err))
		}
		return
	}
	r.size, r.due = 0, r.schedule.Next(now)
}

func (r *rotating) reopen() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.closed {
		return os.ErrClosed
	}
	if err := r.out.Close(); err != nil {
		return fmt.Errorf("closing %s: %w", r.file.Path, err)
	}
	if err := r.open(); err != nil {
		return err
	}
	return r.attachRuntime()
}

// Close waits for compression that is under way.
func (r *rotating) Close() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.closed {
		return nil
	}
	r.closed = true
	if err := r.out.Close(); err != nil {
		return fmt.Errorf("closing %s: %w", r.file.Path, err)
	}
	return nil
}

// Schedule says when a file is rotated by the clock; the zero value is never.
type Schedule struct {
	set     bool
	weekday int // -1: any
	day     int // of the month; 0: any
	hour    int // -1: any
	minute  int
}

// ErrSchedule is returned for text that is not a schedule.
var ErrSchedule = errors.New("invalid rotation schedule")

// scheduleSyntax is that of lager, which has it from newsyslog.
var scheduleSyntax = regexp.MustCompile(`^\$(?:W([0-6])|M([0-9]{1,2}))?(?:D([0-9]{1,2}))?(?:H([0-9]{1,2}))?$`)

// ParseSchedule reads $D0 (daily at hour 0), $W0D23 (Sundays at 23:00), $M1D5
// (the first of a month at 5:00), $H30 (hourly at minute 30) and combinations
// such as $D4H30 (daily at 4:30); "" and "off" are never.
func ParseSchedule(text string) (Schedule, error) {
	if text == "" || text == "off" {
		return Schedule{}, nil
	}
	m := scheduleSyntax.FindStringSubmatch(text)
	if m == nil || text == "$" {
		return Schedule{}, fmt.Errorf("%w %q", ErrSchedule, text)
	}
	s := Schedule{set: true, weekday: number(m[1], -1), day: number(m[2], 0), hour: number(m[3], -1), minute: number(m[4], 0)}
	if s.hour < 0 && (s.weekday >= 0 || m[2] != "") {
		s.hour = 0
	}
	if s.day > 31 || m[2] != "" && s.day == 0 || s.hour > 23 || s.minute > 59 {
		return Schedule{}, fmt.Errorf("%w %q", ErrSchedule, text)
	}
	return s, nil
}

func number(text string, none int) int {
	n, err := strconv.Atoi(text)
	if err != nil {
		return none
	}
	return n
}

// Next returns the first rotation after t in t's zone, zero for never. A day
// that a month does not have is its last day.
func (s Schedule) Next(t time.Time) time.Time {
	if !s.set {
		return time.Time{}
	}
	if s.hour < 0 {
		at := time.Date(t.Year(), t.Month(), t.Day(), t.Hour(), s.minute, 0, 0, t.Location())
		if !at.After(t) {
			at = at.Add(time.Hour)
		}
		return at
	}
	for offset := 0; ; offset++ {
		at := time.Date(t.Year(), t.Month(), t.Day()+offset, s.hour, s.minute, 0, 0, t.Location())
		if at.After(t) && s.falls(at) {
			return at
		}
	}
}

// falls reports whether the schedule rotates on at's day.
func (s Schedule) falls(at time.Time) bool {
	if s.weekday >= 0 {
		return int(at.Weekday()) == s.weekday
	}
	if s.day > 0 {
		last := time.Date(at.Year(), at.Month()+1, 0, 0, 0, 0, 0, at.Location()).Day()
		return at.Day() == min(s.day, last)
	}
	return true
}

// CaptureFatalErrors makes the Go runtime copy its report of a crash of this process to the crash log, if there is one.
// Otherwise the report goes only to standard error, which a broker in the background discards. The capture outlasts Close,
// because deferred calls run before a panic is reported.
func (l *Logger) CaptureFatalErrors() error {
	r := l.crash
	if r == nil {
		return nil
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	// The runtime does not rotate the file, so repeated crashes would let it grow without bound.
	now := time.Now()
	if reason := r.rotationDue(now, 0); reason != "" {
		r.rotate(now, reason)
	}
	r.takesFatalErrors = true
	return r.attachRuntime()
}

// attachRuntime points the runtime to the file that now has the path.
func (r *rotating) attachRuntime() error {
	if !r.takesFatalErrors {
		return nil
	}
	f, err := os.OpenFile(r.file.Path, os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o640)
	if err != nil {
		return err
	}
	defer f.Close() // the runtime keeps a duplicate
	return debug.SetCrashOutput(f, debug.CrashOptions{})
}

// detachRuntime makes the runtime close the file, because Windows cannot rename an open file.
func (r *rotating) detachRuntime() {
	if r.takesFatalErrors {
		_ = debug.SetCrashOutput(nil, debug.CrashOptions{}) // it fails only for a file
	}
}
