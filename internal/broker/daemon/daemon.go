// Package daemon provides what a program needs to run as a service: a lock file and a pid file, starting in the
// background, stopping another process, systemd notifications, the open file limit, and signal handling.
package daemon

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"
)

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

// The environment variables with the descriptors of the waiting parent. They do not begin with
// BROKER_, which is the prefix of settings.
const (
	envReadyFD = "MQADMIN_READY_FD"
	envOutput  = "MQADMIN_START_OUTPUT"
)

// StartOptions describe the child that Start detaches.
type StartOptions struct {
	Path    string   // executable; this one when empty
	Args    []string // arguments without the program's name
	Env     []string // nil: os.Environ()
	Dir     string   // working directory; "": this one
	Output  string   // file for stdout and stderr once it serves; "": /dev/null
	Timeout time.Duration
	// Kill ends a child that did not become ready in time; otherwise it is
	// left to go on starting.
	Kill bool
}

// outcome is written into the pipe by the child, as JSON, once.
type outcome struct {
	Ready   bool   `json:"ready"`
	Message string `json:"message"`
}

// maxOutcome limits the data that is read from the pipe and from the output of a failed child.
const maxOutcome = 64 << 10

// Start runs a detached child and waits until it calls Notifier.Ready or Failed, ends, or o.Timeout
// (30 s when 0) has passed. message is the argument of Ready. A failure returns ErrNotReady with
// the reason, which may be the child's output to standard error.
func Start(ctx context.Context, o StartOptions) (pid int, message string, err error) {
	if o.Timeout <= 0 {
		o.Timeout = 30 * time.Second
	}
	cmd, pipes, err := o.command()
	if err != nil {
		return 0, "", err
	}
	defer pipes.close()
	if err := cmd.Start(); err != nil {
		return 0, "", fmt.Errorf("starting %s: %w", cmd.Path, err)
	}
	pipes.closeChild()
	ctx, cancel := context.WithTimeout(ctx, o.Timeout)
	defer cancel()

	result := make(chan outcome, 1) // the goroutine ends when the pipe does
	go func() {
		var r outcome
		b, _ := io.ReadAll(io.LimitReader(pipes.ready, maxOutcome))
		if json.Unmarshal(b, &r) != nil {
			r = outcome{Message: "the process exited without reporting an error"}
			if text := pipes.lastWords(); text != "" {
				r.Message = text
			}
		}
		result <- r
	}()
	select {
	case r := <-result:
		if r.Ready {
			pid = cmd.Process.Pid
			return pid, r.Message, cmd.Process.Release()
		}
		_ = cmd.Wait()
		return 0, "", fmt.Errorf("%w: %s", ErrNotReady, r.Message)
	case <-ctx.Done():
		pid = cmd.Process.Pid
		if !o.Kill {
			pipes.close()
			return pid, "", fmt.Errorf("%w within %s; process %d is still starting", ErrNotReady, o.Timeout, pid)
		}
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
		return 0, "", fmt.Errorf("%w within %s and was terminated", ErrNotReady, o.Timeout)
	}
}

// pipes connect Start with its child.
type pipes struct {
	ready, readyW *os.File
	words         *os.File // temporary file: the child's stderr until it serves
	null          *os.File
}

func (p *pipes) close() {
	p.closeChild()
	p.ready.Close()
	p.words.Close()
}

func (p *pipes) closeChild() {
	p.readyW.Close()
	p.null.Close()
}

// lastWords returns the output of a failed child to its standard error.
func (p *pipes) lastWords() string {
	b, err := io.ReadAll(io.NewSectionReader(p.words, 0, maxOutcome))
	if err != nil {
		return ""
	}
	return strings.TrimSpace(string(b))
}

func (o StartOptions) command() (*exec.Cmd, *pipes, error) {
	path := o.Path
	if path == "" {
		var err error
		if path, err = os.Executable(); err != nil {
			return nil, nil, fmt.Errorf("could not find the path of this program: %w", err)
		}
	}
	// Not bound to a context: the child outlives this process.
	cmd := exec.Command(path, o.Args...) //nolint:noctx // see above
	if err := detach(cmd); err != nil {
		return nil, nil, fmt.Errorf("starting in the background: %w", err)
	}
	p, err := openPipes()
	if err != nil {
		return nil, nil, err
	}
	env := o.Env
	if env == nil {
		env = os.Environ()
	}
	cmd.Dir = o.Dir
	cmd.Env = append(slices.Clone(env), envReadyFD+"=3", envOutput+"="+o.Output)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = p.null, p.words, p.words
	cmd.ExtraFiles = []*os.File{p.readyW}
	return cmd, p, nil
}

func openPipes() (*pipes, error) {
	null, err := os.OpenFile(os.DevNull, os.O_RDWR, 0)
	if err != nil {
		return nil, fmt.Errorf("starting in the background: %w", err)
	}
	words, err := os.CreateTemp("", "mqadmin-start-*")
	if err != nil {
		null.Close()
		return nil, fmt.Errorf("starting in the background: %w", err)
	}
	// The name is not needed: parent and child have the file open.
	os.Remove(words.Name())
	ready, readyW, err := os.Pipe()
	if err != nil {
		null.Close()
		words.Close()
		return nil, fmt.Errorf("starting in the background: %w", err)
	}
	return &pipes{ready: ready, readyW: readyW, words: words, null: null}, nil
}

// handshake is the child's side of Start.
type handshake struct {
	pipe   *os.File
	output string
}

// takeHandshake reads and removes the environment variables, so that the
// child's own children do not inherit them.
func takeHandshake() *handshake {
	fd, err := strconv.Atoi(os.Getenv(envReadyFD))
	output := os.Getenv(envOutput)
	if os.Unsetenv(envReadyFD) != nil || os.Unsetenv(envOutput) != nil || err != nil {
		return nil
	}
	f := os.NewFile(uintptr(fd), "ready")
	if info, err := f.Stat(); err != nil || info.Mode()&os.ModeNamedPipe == 0 {
		return nil // a stale variable: fd 3 is something else's
	}
	closeOnExec(f)
	return &handshake{pipe: f, output: output}
}

// ready moves standard output away from the parent, and then reports to it.
func (h *handshake) ready(message string) error {
	if h == nil {
		return nil
	}
	path := h.output
	if path == "" {
		path = os.DevNull
	}
	f, err := os.OpenFile(path, os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o640)
	if err == nil {
		err = dup2(f)
		f.Close()
	}
	if err != nil {
		return errors.Join(fmt.Errorf("detaching from the terminal: %w", err), h.send(outcome{Message: err.Error()}))
	}
	return h.send(outcome{Ready: true, Message: message})
}

func (h *handshake) send(r outcome) error {
	if h == nil {
		return nil
	}
	b, err := json.Marshal(r)
	if err != nil {
		return fmt.Errorf("reporting readiness: %w", err)
	}
	_, err = h.pipe.Write(b)
	if err := errors.Join(err, h.pipe.Close()); err != nil {
		return fmt.Errorf("reporting readiness: %w", err)
	}
	return nil
}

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
