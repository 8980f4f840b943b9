package daemon

import (
	"context"
	"fmt"
	"os"
	"strings"
	"sync"
	"time"

	sd "github.com/coreos/go-systemd/v22/daemon"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
)

// Notifier reports the state of the process to systemd and to the parent that started it with
// Start. Without a receiver its methods do nothing.
type Notifier struct {
	once      sync.Once
	handshake *handshake
	mono      func() string

	mu     sync.Mutex // guards the fields below, and orders the notifications that depend on them
	phase  phase
	status string // the last one of Ready or refresh
}

// phase is the state of the service as systemd knows it.
type phase int

const (
	starting phase = iota
	ready
	stopping
)

// NewNotifier takes over the readiness pipe of Start and NOTIFY_SOCKET. Call
// it once, early: before other files are opened.
func NewNotifier() *Notifier {
	return &Notifier{handshake: takeHandshake(), mono: monotonic}
}

// Detached reports whether Start waits for this process.
func (n *Notifier) Detached() bool { return n.handshake != nil }

// Ready reports that the process serves; `start` shows message and the further lines of notes. A
// detached process has its standard output redirected first. Only the first
// call of Ready or Failed counts for Start.
func (n *Notifier) Ready(message string, notes ...string) error {
	var err error
	n.once.Do(func() { err = n.handshake.ready(strings.Join(append([]string{message}, notes...), "\n")) })
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.phase != stopping {
		n.phase, n.status = ready, message
		n.systemd(sd.SdNotifyReady + "\nSTATUS=" + oneLine(message))
	}
	return err
}

// startStepTimeout is the time that systemd is asked to grant for each step of a start.
const startStepTimeout = 10 * time.Minute

// Waiting shows in `systemctl status` what the start waits for, and gives the start time for that step. systemd
// ignores the time once the process is ready.
func (n *Notifier) Waiting(text string) {
	n.systemd(fmt.Sprintf("STATUS=%s\nEXTEND_TIMEOUT_USEC=%d", oneLine(text), startStepTimeout.Microseconds()))
}

// Failed reports why the process does not start.
func (n *Notifier) Failed(reason error) {
	n.once.Do(func() { _ = n.handshake.send(outcome{Message: reason.Error()}) })
	n.systemd("STATUS=" + oneLine(reason.Error()))
}

// Reloading reports to systemd that settings are being read again, until the returned function is
// called. It reports nothing during a start or a stop, because a reload ends with READY=1.
func (n *Notifier) Reloading() (done func()) {
	state := sd.SdNotifyReloading
	if m := n.mono(); m != "" {
		state += "\nMONOTONIC_USEC=" + m
	}
	n.sendIfReady(state)
	return func() { n.sendIfReady(sd.SdNotifyReady) }
}

func (n *Notifier) sendIfReady(state string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.phase == ready {
		n.systemd(state)
	}
}

// Stopping reports to systemd that the process is stopping, and asks for that much time.
func (n *Notifier) Stopping(timeout time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.phase = stopping
	n.systemd(fmt.Sprintf("%s\nSTATUS=stopping\nEXTEND_TIMEOUT_USEC=%d", sd.SdNotifyStopping, timeout.Microseconds()))
}

// refreshInterval is how often FollowStatus reports to systemd.
const refreshInterval = 2 * time.Second

// FollowStatus keeps systemd informed until ctx ends. During the start it keeps extending the timeout, because fetching a
// message store can take hours. Afterwards it reports each new text of status, except an empty one. It does neither while
// stalled returns an error.
func (n *Notifier) FollowStatus(ctx context.Context, status func() string, stalled func() error) {
	for os.Getenv("NOTIFY_SOCKET") != "" && cadence.Pause(ctx, refreshInterval) {
		if stalled() == nil {
			n.refresh(status())
		}
	}
}

func (n *Notifier) refresh(status string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	switch {
	case n.phase == starting:
		n.systemd(fmt.Sprintf("EXTEND_TIMEOUT_USEC=%d", startStepTimeout.Microseconds()))
	case n.phase == ready && status != "" && status != n.status:
		n.status = status
		n.Status(status)
	}
}

// Status shows text in `systemctl status`.
func (n *Notifier) Status(text string) { n.systemd("STATUS=" + oneLine(text)) }

// Watchdog pings systemd at half the interval that it asks for, until ctx ends. While
// stalled returns an error it shows that instead, and systemd restarts the service. It
// returns at once if systemd asks for nothing.
func (n *Notifier) Watchdog(ctx context.Context, stalled func() error) {
	interval, err := sd.SdWatchdogEnabled(false)
	if err != nil || interval <= 0 {
		return
	}
	t := time.NewTicker(interval / 2)
	defer t.Stop()
	for {
		if err := stalled(); err != nil {
			n.Status(err.Error())
		} else {
			n.systemd(sd.SdNotifyWatchdog)
		}
		select {
		case <-ctx.Done():
			return
		case <-t.C:
		}
	}
}

// systemd sends one state. Errors are ignored, as serving does not depend on systemd.
func (n *Notifier) systemd(state string) {
	if os.Getenv("NOTIFY_SOCKET") != "" {
		_, _ = sd.SdNotify(false, state)
	}
}

// oneLine keeps text from adding states of its own.
func oneLine(s string) string {
	if q := fmt.Sprintf("%q", s); len(q) != len(s)+2 {
		return q
	}
	return s
}
