package webhooks

import (
	"encoding/base64"
	"log/slog"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/serial"
	"github.com/mqadmin/mqadmin/internal/plugin/vernemq"
)

// target is one URL, which may be registered for several hooks. Its circuit is open after
// MaxFailures failures in a row: then it is not called, but for one call in each
// RetryInterval, and so a dead endpoint costs a client no time. The first answer closes it.
type target struct {
	url *url.URL // without user and password
	// authorization is the header of HTTP Basic, "" without a user.
	authorization string
	// shown is the URL for logs and clients' refusals: no credentials, no query.
	shown string
	// lanes send the notifications, each those about some clients.
	lanes [numLanes]serial.Tasks
	// server is the host and port of url.
	server string
	// isDown: notifications have failed for longer than OutageTimeout.
	isDown atomic.Bool
	// removed: no hook has it, so nothing waits for it.
	removed atomic.Bool

	mu sync.Mutex // guards the fields below
	// failures in a row, the first of them at since.
	failures int
	since    time.Time
	isOpen   bool
	next     time.Time // when the next call may begin although it is open
	last     string    // the last logged problem and its time
	lastAt   time.Time
}

// newTarget returns the target for a URL. spawn starts the goroutines of its lanes.
func newTarget(u *url.URL, spawn func(run func())) *target {
	t := &target{server: strings.ToLower(u.Host)}
	for i := range t.lanes {
		t.lanes[i].Start(spawn)
	}
	plain := *u
	if u.User != nil {
		password, _ := u.User.Password()
		t.authorization = "Basic " + base64.StdEncoding.EncodeToString([]byte(u.User.Username()+":"+password))
		plain.User = nil
	}
	t.url = &plain
	shown := plain
	shown.RawQuery, shown.ForceQuery, shown.Fragment, shown.RawFragment = "", false, "", ""
	t.shown = shown.String()
	return t
}

// header returns that of requests for a hook.
func (t *target) header(h vernemq.Hook) http.Header {
	header := http.Header{
		"Content-Type": {"application/json"}, "vernemq-hook": {h.String()}, "User-Agent": {"mqadmin"},
		"Idempotency-Key": nil, // is not sent: on a connection that the endpoint has just closed, it is asked again on another
	}
	if t.authorization != "" {
		header["Authorization"] = []string{t.authorization}
	}
	return header
}

// enter reports whether a call may begin.
func (t *target) enter(retry time.Duration) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := time.Now()
	if t.isOpen && now.Before(t.next) {
		return false
	}
	t.next = now.Add(retry)
	return true
}

// fail notes that the endpoint was not there, and reports whether that opens the circuit.
func (t *target) fail(limit int) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.failures++; t.failures == 1 {
		t.since = time.Now()
	}
	opens := !t.isOpen && limit > 0 && t.failures >= limit
	t.isOpen = t.isOpen || opens
	return opens
}

// succeed notes an answer, and reports whether the endpoint had been complained of.
func (t *target) succeed() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.failures == 0 {
		return false
	}
	t.failures, t.isOpen, t.last = 0, false, ""
	return true
}

// isOutageShorterThan reports whether the failures in a row began less than d ago.
func (t *target) isOutageShorterThan(d time.Duration) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.failures == 0 || time.Since(t.since) < d
}

func (t *target) isAway() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.isOpen
}

// openFault is the failure of a call that was not made.
func (t *target) openFault() *fault {
	t.mu.Lock()
	defer t.mu.Unlock()
	return &fault{away: true, skipped: true, text: "not asked, because it has failed since " + t.since.Format(time.TimeOnly) + ": " + t.last}
}

// complainInterval is how often the same failure is logged.
const complainInterval = time.Minute

// complain logs a failure: for an endpoint of many clients once, not for each of them.
func (t *target) complain(log *slog.Logger, h vernemq.Hook, f *fault) {
	if f.skipped {
		return
	}
	t.mu.Lock()
	isNew := f.text != t.last || time.Since(t.lastAt) >= complainInterval
	if isNew {
		t.last, t.lastAt = f.text, time.Now()
	}
	t.mu.Unlock()
	if isNew {
		log.Error("webhook endpoint gives no usable answer", "endpoint", t.shown, "hook", h.String(), "error", f.text)
	}
}
