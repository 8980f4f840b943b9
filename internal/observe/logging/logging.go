// Package logging builds the broker's slog.Logger from the log.* settings: the console, the console file, the
// error file, the crash file and syslog, with rotation of the files. All other packages see only a
// *slog.Logger.
package logging

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/redact"
)

// Options are the log.* settings.
type Options struct {
	Console       string // off | file | console | both
	Level         slog.Level
	Stdout        io.Writer // where "console" goes; os.Stdout when nil
	ConsoleFormat string    // text | json
	ConsoleFile   File
	Error         bool
	ErrorFile     File
	Crash         bool
	CrashFile     File
	// CrashMaxMessage bounds one crash record in bytes; 64 KiB when 0.
	CrashMaxMessage int64
	Syslog          Syslog
}

// File is one log file and its rotation.
type File struct {
	Path     string
	Format   string // text | json
	Size     int64  // rotate at this size in bytes; 0 is never
	Schedule string // lager's syntax, see ParseSchedule; "" is never
	Keep     int    // rotated files kept, at least 1
	Compress bool   // gzip rotated files
	// OnRotateError hears that the file cannot be rotated, so that it grows. It is
	// called on a goroutine of its own and may log.
	OnRotateError func(error)
}

// Levels of VerneMQ that slog has no name for.
const (
	LevelNotice    = slog.LevelInfo + 2
	LevelCritical  = slog.LevelError + 4
	LevelAlert     = slog.LevelError + 8
	LevelEmergency = slog.LevelError + 12
)

var levelNames = []struct {
	name  string
	level slog.Level
}{
	{"all", slog.LevelDebug},
	{"debug", slog.LevelDebug},
	{"info", slog.LevelInfo},
	{"notice", LevelNotice},
	{"warning", slog.LevelWarn},
	{"error", slog.LevelError},
	{"critical", LevelCritical},
	{"alert", LevelAlert},
	{"emergency", LevelEmergency},
}

// ErrLevel is returned for a word that names no level.
var ErrLevel = errors.New("unknown log level")

// ParseLevel reads a level of log.console.level or log.level.
func ParseLevel(name string) (slog.Level, error) {
	for _, l := range levelNames {
		if l.name == name {
			return l.level, nil
		}
	}
	return 0, fmt.Errorf("%w %q", ErrLevel, name)
}

// LevelText returns the level in the form of a log line, which ParseLevel parses.
func LevelText(l slog.Level) string {
	for _, n := range levelNames[1:] {
		if n.level == l {
			return n.name
		}
	}
	return strings.ToLower(l.String())
}

// Logger is a slog.Logger with the files that belong to it.
type Logger struct {
	*slog.Logger
	// Level is the console's level; it may be changed while running.
	Level *slog.LevelVar

	handlers []Handler
	syslog   *syslogger
	bursts   []*burstWriter
	files    []*rotating
	crash    *rotating
	maxCrash int
	close    sync.Once
	closeErr error
}

// Handler is one of the places where records go.
type Handler struct {
	// Name is console, error, crash or syslog; the console's two are one, for
	// they share a level.
	Name string
	// Type is the target: standard output, a file or syslog.
	Type string
	// File is its path, "" for other targets.
	File  string
	level *slog.LevelVar // nil: everything
}

// Level returns the level of a handler, "" if it has none.
func (h Handler) Level() string {
	if h.level == nil {
		return ""
	}
	return LevelText(h.level.Level())
}

// Handlers lists where records go.
func (l *Logger) Handlers() []Handler { return l.handlers }

// SetLevel sets the lowest level that a logger writes.
func (l *Logger) SetLevel(name string, level slog.Level) error {
	found := false
	for _, h := range l.handlers {
		if h.Name == name && h.level != nil {
			h.level.Set(level)
			found = true
		}
	}
	if !found {
		return fmt.Errorf("%w %q", ErrLogger, name)
	}
	return nil
}

// SyslogDropped counts records that were dropped because syslog did not take
// them in time.
func (l *Logger) SyslogDropped() int64 {
	if l.syslog == nil {
		return 0
	}
	return l.syslog.dropped.Load()
}

const defaultMaxCrash = 64 << 10

// New opens the files, and fails if one cannot be written.
func New(o Options) (*Logger, error) {
	l := &Logger{Level: new(slog.LevelVar), maxCrash: defaultMaxCrash}
	l.Level.Set(o.Level)
	if o.CrashMaxMessage > 0 {
		l.maxCrash = int(min(o.CrashMaxMessage, 1<<30))
	}
	if o.Stdout == nil {
		o.Stdout = os.Stdout
	}
	var handlers []slog.Handler
	type lineKind struct {
		format string
		level  *slog.LevelVar
	}
	kinds := map[lineKind]*burstWriter{}
	add := func(t target, format string, about Handler) {
		l.handlers = append(l.handlers, about)
		kind := lineKind{format, about.level}
		b := kinds[kind]
		if b == nil {
			b = &burstWriter{}
			kinds[kind] = b
			l.bursts = append(l.bursts, b)
			handlers = append(handlers, burstHandler{handler(b, format, about.level), b})
		}
		b.targets = append(b.targets, t)
	}
	if o.Console == "console" || o.Console == "both" {
		add(target{o.Stdout, burstBytes}, o.ConsoleFormat, Handler{Name: "console", Type: "standard output", level: l.Level})
	}
	open := func(f File) (*rotating, error) {
		f.OnRotateError = l.WarnOfRotation
		r, err := openRotating(f)
		if err != nil {
			return nil, errors.Join(err, l.Close())
		}
		l.files = append(l.files, r)
		return r, nil
	}
	if o.Console == "file" || o.Console == "both" {
		r, err := open(o.ConsoleFile)
		if err != nil {
			return nil, err
		}
		add(r.target(), o.ConsoleFile.Format, Handler{Name: "console", Type: "file", File: o.ConsoleFile.Path, level: l.Level})
	}
	if o.Error {
		r, err := open(o.ErrorFile)
		if err != nil {
			return nil, err
		}
		level := new(slog.LevelVar)
		level.Set(slog.LevelError)
		add(r.target(), o.ErrorFile.Format, Handler{Name: "error", Type: "file", File: o.ErrorFile.Path, level: level})
	}
	if o.Crash {
		r, err := open(o.CrashFile)
		if err != nil {
			return nil, err
		}
		l.crash = r
		l.handlers = append(l.handlers, Handler{Name: "crash", Type: "file", File: o.CrashFile.Path})
	}
	if o.Syslog.Dial != nil {
		level := new(slog.LevelVar)
		level.Set(o.Syslog.Level)
		l.syslog = newSyslogger(o.Syslog)
		l.handlers = append(l.handlers, Handler{Name: "syslog", Type: "syslog", level: level})
		handlers = append(handlers, newSyslogHandler(l.syslog, level))
	}
	l.Logger = slog.New(slog.NewMultiHandler(handlers...))
	return l, nil
}

// WarnOfRotation logs the error of a File that cannot be rotated.
func (l *Logger) WarnOfRotation(err error) {
	l.Warn("a log file cannot be rotated and will keep growing; its directory must be writable, and the file must not be a mount point", "error", err)
}

// hideURLSecrets removes the secrets from URLs in texts and errors. Errors of HTTP clients quote their URL,
// so no part of the broker can be sure that it logs none.
func hideURLSecrets(a slog.Attr) slog.Attr {
	switch a.Value.Kind() {
	case slog.KindString:
		a.Value = slog.StringValue(redact.URLs(a.Value.String()))
	case slog.KindAny:
		if err, ok := a.Value.Any().(error); ok {
			a.Value = slog.StringValue(redact.URLs(fmt.Sprint(err))) // unlike Error, it accepts a nil pointer
		}
	default:
	}
	return a
}

func handler(w io.Writer, format string, level slog.Leveler) slog.Handler {
	o := &slog.HandlerOptions{Level: level, ReplaceAttr: func(groups []string, a slog.Attr) slog.Attr {
		if len(groups) > 0 || a.Key != slog.LevelKey { // before Any, which allocates
			return hideURLSecrets(a)
		}
		if l, ok := a.Value.Any().(slog.Level); ok {
			return slog.String(slog.LevelKey, LevelText(l))
		}
		return a
	}}
	if format == "json" {
		return flatHandler{Handler: slog.NewJSONHandler(w, o)}
	}
	return slog.NewTextHandler(w, o)
}

// Crash writes one bounded record of a panic to the crash log, and an error to the other logs. conn
// identifies the connection: a client id or an address.
func (l *Logger) Crash(conn string, value any, stack []byte) {
	reason := fmt.Sprint(value)
	if l.crash == nil {
		l.Error("panic", "connection", conn, "reason", bound(reason, l.maxCrash/2), "stack", bound(string(stack), l.maxCrash/2))
		return
	}
	l.Error("panic, see the crash log", "connection", conn, "reason", bound(reason, 256))
	record := fmt.Sprintf("%s connection=%q reason=%q\n%s", time.Now().Format(time.RFC3339Nano), conn, reason, stack)
	record = strings.TrimRight(bound(record, l.maxCrash-1), "\n") + "\n"
	if _, err := io.WriteString(l.crash, record); err != nil {
		l.Error("writing the crash log", "error", err)
	}
}

// bound cuts s to at most n bytes and says so.
func bound(s string, n int) string {
	const cut = "… (cut)"
	if len(s) <= n {
		return s
	}
	if n <= len(cut) {
		return strings.ToValidUTF8(s[:max(n, 0)], "")
	}
	return strings.ToValidUTF8(s[:n-len(cut)], "") + cut
}

// Flush writes the lines of a burst that wait, for a reader of the files.
func (l *Logger) Flush() {
	for _, b := range l.bursts {
		b.flush()
	}
}

// Reopen closes and opens every file again, after logrotate or a person moved
// them away.
func (l *Logger) Reopen() error {
	l.Flush()
	var errs []error
	for _, f := range l.files {
		errs = append(errs, f.reopen())
	}
	return errors.Join(errs...)
}

// Close closes every file; records that come later go to standard output only.
func (l *Logger) Close() error {
	l.close.Do(func() {
		for _, b := range l.bursts {
			b.close()
		}
		if l.syslog != nil {
			l.syslog.close()
		}
		var errs []error
		for _, f := range l.files {
			errs = append(errs, f.Close())
		}
		l.closeErr = errors.Join(errs...)
	})
	return l.closeErr
}
