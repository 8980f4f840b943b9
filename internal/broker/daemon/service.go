package daemon

import (
	"context"
	"sync"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/platform"
)

// ServiceName is the name of the broker among the services and in the event log of Windows.
const ServiceName = platform.ServiceName

// ExitConfig is the exit code of a process with a wrong configuration or wrong arguments.
const ExitConfig = 2

// serviceExitCode returns the code that Windows gets for an exit code. Windows restarts a service after
// every code but 0, and a restart does not correct the configuration.
func serviceExitCode(code int) uint32 {
	if code == ExitConfig {
		return 0
	}
	return uint32(code)
}

// readyKey is the context key of the function that ReportReady calls.
type readyKey struct{}

// withReadiness returns a context for ReportReady, and a channel that is closed by that call or after limit.
func withReadiness(ctx context.Context, limit time.Duration) (context.Context, <-chan struct{}) {
	ready := make(chan struct{})
	report := sync.OnceFunc(func() { close(ready) })
	time.AfterFunc(limit, report)
	return context.WithValue(ctx, readyKey{}, report), ready
}

// ReportReady reports to Windows that the program serves, if ctx is that of a service (see Serve).
func ReportReady(ctx context.Context) {
	if report, ok := ctx.Value(readyKey{}).(func()); ok {
		report()
	}
}

// IsService reports whether ctx is that of a Windows service (see Serve).
func IsService(ctx context.Context) bool { return ctx.Value(readyKey{}) != nil }

// lastWords keeps the end of the output of a process without a terminal.
type lastWords struct {
	mu   sync.Mutex
	text []byte
}

// maxWords is less than the event log takes as one event.
const maxWords = 8 << 10

func (l *lastWords) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.text = append(l.text, b...)
	if over := len(l.text) - maxWords; over > 0 {
		l.text = append(l.text[:0], l.text[over:]...)
	}
	return len(b), nil
}

func (l *lastWords) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return string(l.text)
}
