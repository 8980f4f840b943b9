package logging

import (
	"os"
	"runtime/debug"
	"time"
)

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
