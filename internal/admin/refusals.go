package admin

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc/codes"

	"github.com/mqadmin/mqadmin/internal/admin/audit"
)

// Limits of the audit log's entries for refused callers in a minute. These callers need no key. As
// the log is rotated by size, they could otherwise displace the actions of administrators.
const (
	refusalWindow    = time.Minute
	refusalsInFull   = 3  // of one caller, each with an entry of its own
	refusedCallers   = 30 // with entries of their own; further ones are counted together
	refusedArguments = 256
)

// refusals counts refused calls by caller. Those beyond the first few of a minute
// become one entry, which is written when the minute is over.
type refusals struct {
	write func(audit.Entry)

	mu    sync.Mutex // guards seen, timer
	seen  map[string]int
	timer *time.Timer
}

// add notes a refusal and reports whether it shall have an entry of its own.
func (r *refusals) add(caller string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.seen == nil {
		r.seen = map[string]int{}
		r.timer = time.AfterFunc(refusalWindow, r.flush)
	}
	if _, known := r.seen[caller]; !known && len(r.seen) >= refusedCallers {
		r.seen[""]++
		return false
	}
	r.seen[caller]++
	return r.seen[caller] <= refusalsInFull
}

// flush writes the counts and begins anew.
func (r *refusals) flush() {
	r.mu.Lock()
	seen := r.seen
	r.seen = nil
	if r.timer != nil {
		r.timer.Stop()
	}
	r.mu.Unlock()
	for _, caller := range slices.Sorted(maps.Keys(seen)) {
		n, from := seen[caller]-refusalsInFull, caller
		if caller == "" {
			n, from = seen[caller], "other callers"
		}
		if n <= 0 {
			continue
		}
		e := audit.Entry{
			Time: time.Now(), Code: codes.Unauthenticated.String(),
			Error: fmt.Sprintf("%d more calls from %s were refused within a minute", n, from),
		}
		if _, err := netip.ParseAddr(caller); err == nil {
			e.Remote = caller
		} else {
			e.Caller = caller
		}
		r.write(e)
	}
}

// refusedCaller identifies a refused caller: by its name, or else by its address without the port, which
// changes with each connection. So strangers behind the same proxy cannot hide the refusals of a key.
func refusedCaller(e audit.Entry) string {
	if host, _, err := net.SplitHostPort(e.Remote); err == nil && e.Caller == "" {
		return host
	}
	return e.Caller
}

// Refusal is a request that another listener of this process has refused before it became a call.
type Refusal struct {
	// Caller is the zero Identity if the sender could not be identified.
	Caller Identity
	// Remote is the address of the sender, host:port.
	Remote string
	// Route is the method and path of the request, without values that might be secrets.
	Route  string
	Reason error
}

// AuditRefusal writes a refused request to the audit log, like a refused call.
func (s *Server) AuditRefusal(r Refusal) {
	code := codes.PermissionDenied
	if r.Caller.Name == "" {
		code = codes.Unauthenticated
	}
	s.auditRefusal(audit.Entry{Time: time.Now(), Caller: r.Caller.Name, Remote: r.Remote, Method: r.Route, Code: code.String(), Error: r.Reason.Error()})
}

// auditRefusal writes the entry of a refused call, or only counts it.
func (s *Server) auditRefusal(e audit.Entry) {
	if !s.refusals.add(refusedCaller(e)) {
		s.summed.Inc()
		return
	}
	e.Arguments = audit.Shorten(e.Arguments, refusedArguments)
	s.writeRefusals(e.Bounded())
}

// writeRefusals writes an entry for one refused call, or for many.
func (s *Server) writeRefusals(e audit.Entry) {
	ctx := context.Background()
	s.logEntry(ctx, slog.LevelWarn, e)
	if s.cfg.Audit != nil {
		s.keepEntry(e)
	}
}
