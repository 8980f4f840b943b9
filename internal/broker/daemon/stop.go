package daemon

import (
	"context"
	"fmt"
	"os"
	"os/signal"
	"syscall"
	"time"
)

// pollInterval is how often Stop looks whether the process has ended; a
// process that is not a child cannot be awaited.
const pollInterval = 20 * time.Millisecond

// Stop asks the process of pidfile to end (SIGTERM) and waits for it at most
// timeout (ErrTimeout). ErrNotRunning if there is none.
func Stop(ctx context.Context, pidfile string, timeout time.Duration) error {
	return StopWith(ctx, pidfile, timeout, terminate)
}

// StopWith is Stop with another way to ask the process, for a system without signals.
func StopWith(ctx context.Context, pidfile string, timeout time.Duration, ask func(pid int) error) error {
	pid, err := Ping(pidfile)
	if err != nil {
		return err
	}
	if err := ask(pid); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	t := time.NewTicker(pollInterval)
	defer t.Stop()
	for processExists(pid) {
		// A zombie counts as ended, as its lock is free.
		if now, alive, err := ReadPID(pidfile); err == nil && (!alive || now != pid) {
			return nil
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("%w: process %d after %s", ErrTimeout, pid, timeout)
		case <-t.C:
		}
	}
	return nil
}

// Catcher holds the signals that arrive from Catch on.
type Catcher struct{ ch chan os.Signal }

// CatchReloads takes SIGHUP for the rest of the process's life. One signal waits in the channel until it is read.
func CatchReloads() <-chan os.Signal {
	ch := make(chan os.Signal, 1)
	signal.Notify(ch, syscall.SIGHUP)
	return ch
}

// Catch takes SIGTERM and SIGINT from now on, so that none ends the process
// between its start and Run. Call it before Notifier.Ready.
func Catch() *Catcher {
	c := &Catcher{ch: make(chan os.Signal, 8)}
	signal.Notify(c.ch, os.Interrupt, syscall.SIGTERM)
	return c
}

// Run calls stop on the first SIGTERM or SIGINT, and kill on every further one,
// until ctx ends; then the signals have their
// ordinary effect again. Callbacks run on the calling goroutine, one at a
// time; stop should only start the shutdown.
func (c *Catcher) Run(ctx context.Context, stop, kill func(os.Signal)) {
	defer signal.Stop(c.ch)
	isStopping := false
	for {
		select {
		case <-ctx.Done():
			return
		case s := <-c.ch:
			if isStopping {
				kill(s)
			} else {
				isStopping = true
				stop(s)
			}
		}
	}
}
