// Package pipe lets a program outlive the reader of its output, as in "mqadmin metrics show | grep -q NAME". By default SIGPIPE
// would end the program in the middle of its work, and the pipeline would fail under pipefail.
package pipe

import (
	"context"
	"io"
	"io/fs"
	"os"
	"os/signal"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
)

// pollInterval is the time between two checks for the reader of a pipe.
const pollInterval = 100 * time.Millisecond

// Writer writes to a pipe, and discards the output once the reader has exited.
type Writer struct {
	file     *os.File
	isBroken atomic.Bool
}

// Wrap returns a *Writer if f is a pipe or a socket, and otherwise f.
func Wrap(f *os.File) io.Writer {
	if info, err := f.Stat(); err != nil || info.Mode()&(fs.ModeNamedPipe|fs.ModeSocket) == 0 {
		return f
	}
	signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE) // child processes would inherit signal.Ignore
	return &Writer{file: f}
}

// Unwrap reverses Wrap.
func Unwrap(w io.Writer) io.Writer {
	if p, ok := w.(*Writer); ok {
		return p.file
	}
	return w
}

// Write implements io.Writer.
func (w *Writer) Write(p []byte) (int, error) {
	n, err := w.file.Write(p)
	if isBrokenPipe(err) {
		w.isBroken.Store(true)
		return len(p), nil
	}
	return n, err
}

// IsClosed reports whether w is a *Writer whose reader has exited.
func IsClosed(w io.Writer) bool {
	p, ok := w.(*Writer)
	return ok && (p.isBroken.Load() || hasNoReader(p.file))
}

// UntilClosed returns a context that is canceled when the reader of w has exited. w may be nil.
func UntilClosed(ctx context.Context, w *Writer) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	var watching sync.WaitGroup
	if w != nil {
		watching.Go(func() {
			defer cancel()
			for cadence.Pause(ctx, pollInterval) {
				if IsClosed(w) {
					return
				}
			}
		})
	}
	return ctx, func() {
		cancel()
		watching.Wait()
	}
}
