package logging

import (
	"context"
	"io"
	"log/slog"
	"sync"
	"time"
)

const (
	// burstPeriod is the time between two writes of a burst: the longest delay of a line.
	burstPeriod = 10 * time.Millisecond
	// burstBytes is the largest write.
	burstBytes = 32 << 10
)

// target is a destination of log lines, with the size limit of one write. A write is larger only if one line is longer.
type target struct {
	io.Writer
	maxBytes int
}

// burstWriter combines lines that follow each other quickly into one write to each target.
// Thousands of clients that connect at once cause as many lines, and a system call for each took a
// tenth of the CPU of a connect. A line after a pause is written at once.
type burstWriter struct {
	targets []target

	mu     sync.Mutex // guards the fields below, and writes
	lines  []byte
	last   time.Time   // of the latest write
	timer  *time.Timer // writes the rest of a burst; nil before the first one
	closed bool        // no line waits any more
}

// Write accepts one line. Errors of the targets are not reported, as the line may be written later.
func (b *burstWriter) Write(line []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, t := range b.targets {
		if len(b.lines)+len(line) > t.maxBytes {
			b.writeLines()
		}
	}
	waiting := len(b.lines) > 0
	b.lines = append(b.lines, line...)
	pause := burstPeriod - time.Since(b.last)
	switch {
	case waiting && !b.closed: // the timer runs
	case b.closed || pause <= 0:
		b.writeLines()
	case b.timer == nil:
		b.timer = time.AfterFunc(pause, b.flush)
	default:
		b.timer.Reset(pause)
	}
	return len(line), nil
}

// flush writes the lines that wait.
func (b *burstWriter) flush() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.writeLines()
}

// close flushes, and lets later lines be written at once.
func (b *burstWriter) close() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.closed = true
	b.writeLines()
}

// writeLines writes the lines that wait to all targets. The caller has locked b.mu.
func (b *burstWriter) writeLines() {
	if len(b.lines) == 0 {
		return
	}
	for _, t := range b.targets {
		_, _ = t.Write(b.lines) // slog could not report it either
	}
	b.lines, b.last = b.lines[:0], time.Now()
}

// burstHandler formats records for a burstWriter. Warnings and errors do not wait, nor do the lines
// before them: the process may end next.
type burstHandler struct {
	slog.Handler
	lines *burstWriter
}

func (h burstHandler) Handle(ctx context.Context, r slog.Record) error {
	err := h.Handler.Handle(ctx, r)
	if r.Level >= slog.LevelWarn {
		h.lines.flush()
	}
	return err
}

func (h burstHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return burstHandler{h.Handler.WithAttrs(attrs), h.lines}
}

func (h burstHandler) WithGroup(name string) slog.Handler {
	return burstHandler{h.Handler.WithGroup(name), h.lines}
}
