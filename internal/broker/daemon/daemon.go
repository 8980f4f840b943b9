// Package daemon provides what a program needs to run as a service: a lock file and a pid file, starting in the
// background, stopping another process, systemd notifications, the open file limit, and signal handling.
package daemon

import "errors"

var (
	// ErrLocked is returned for a data directory that another process uses.
	ErrLocked = errors.New("data directory is in use")
	// ErrRunning is returned for a pid file of a living process.
	ErrRunning = errors.New("already running")
	// ErrNotRunning is returned when there is no process to stop or ping.
	ErrNotRunning = errors.New("not running")
	// ErrNotReady is returned by Start for a child that ended, or took too
	// long, before it said that it serves.
	ErrNotReady = errors.New("did not start")
	// ErrTimeout is returned by Stop for a process that does not end in time.
	ErrTimeout = errors.New("still running")
	// ErrUnsupported is the error of operations that the operating system does not support.
	ErrUnsupported = errors.New("not supported on this operating system; run the broker in the foreground with \"broker console\"")
)
