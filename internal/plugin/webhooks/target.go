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

	"github.com/mqadmin/mqadmin/internal/base/latch"
	"github.com/mqadmin/mqadmin/internal/base/outbound"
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
	lanes [numLanes]latch.Serial
	// server is the host and port of url.
	server string
	// isDown: notifications have failed for longer than OutageTimeout.
	isDown atomic.Bool
	// removed: no hook has it, so nothing waits for it.
	removed atomic.Bool

	breaker outbound.Breaker

	mu     sync.Mutex // guards the fields below
	last   string     // the failure that was logged last
	lastAt time.Time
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

// recordSuccess closes the circuit and reports whether the previous call had failed.
func (t *target) recordSuccess() bool {
	if !t.breaker.RecordSuccess() {
		return false
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.last = ""
	return true
}

// isOutageShorterThan reports whether the consecutive failures began less than d ago.
func (t *target) isOutageShorterThan(d time.Duration) bool {
	since, isFailing := t.breaker.FailingSince()
	return !isFailing || time.Since(since) < d
}

// openFault is the failure of a call that was skipped because the circuit is open.
func (t *target) openFault() *fault {
	since, _ := t.breaker.FailingSince()
	t.mu.Lock()
	defer t.mu.Unlock()
	return &fault{isDown: true, skipped: true, text: "the call was skipped because the endpoint has been failing since " + since.Format(time.TimeOnly) +
		": " + t.last}
}

// logInterval is how often the same failure is logged.
const logInterval = time.Minute

// logFailure logs a failure once per logInterval, not once for each client.
func (t *target) logFailure(log *slog.Logger, h vernemq.Hook, f *fault) {
	if f.skipped {
		return
	}
	t.mu.Lock()
	isNew := f.text != t.last || time.Since(t.lastAt) >= logInterval
	if isNew {
		t.last, t.lastAt = f.text, time.Now()
	}
	t.mu.Unlock()
	if isNew {
		log.Error("webhook call failed", "endpoint", t.shown, "hook", h.String(), "error", f.text)
	}
}
