package webhooks

import (
	"bytes"
	"context"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"sync"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/observe/metrics"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// testConfig has the defaults of the settings, but less patience.
func testConfig() Config {
	return Config{
		MaxConnections: 100, IdleTimeout: time.Minute, MaxResponseSize: 1 << 20, MaxFailures: 3, RetryInterval: 20 * time.Millisecond,
		OutageTimeout: 5 * time.Second, CacheSize: 1000, MaxNotifications: 1000, MaxNotificationBytes: 1 << 20,
	}
}

// fixture is a plugin at a registry, with its log.
type fixture struct {
	*Plugin
	t        testing.TB
	registry *hook.Registry
	chain    *hook.Chain
	metrics  *metrics.Registry
	log      *logBuffer
	stop     func() // ends the plugin, as a broker that stops
}

// logBuffer can be read while it is written to.
type logBuffer struct {
	mu sync.Mutex
	b  bytes.Buffer
}

func (l *logBuffer) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.Write(p)
}

func (l *logBuffer) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.String()
}

func newFixture(t testing.TB, c Config) *fixture {
	t.Helper()
	f := &fixture{t: t, metrics: metrics.New(), log: &logBuffer{}}
	logger := slog.New(slog.NewTextHandler(f.log, nil))
	f.registry = hook.New(hook.Options{Metrics: f.metrics, Logger: logger})
	f.chain = f.registry.Default()
	var err error
	f.Plugin, err = New(c, Options{Logger: logger, Metrics: f.metrics, Changed: func() { f.registry.Refresh(Name) }})
	if err != nil {
		t.Fatal(err)
	}
	if err := f.registry.Attach(Name, f.Plugin); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := newContext()
	ended := make(chan struct{})
	go func() { defer close(ended); f.Run(ctx) }()
	f.stop = sync.OnceFunc(func() { cancel(); <-ended })
	t.Cleanup(f.stop)
	return f
}

// register adds an endpoint to hooks.
func (f *fixture) register(url string, hooks ...string) {
	f.t.Helper()
	for _, h := range hooks {
		if err := f.Register(Endpoint{Hook: h, URL: url, Base64: true, Timeout: time.Second}); err != nil {
			f.t.Fatal(err)
		}
	}
}

// value returns a metric.
func (f *fixture) value(name string) int64 {
	f.t.Helper()
	for _, s := range f.metrics.Samples() {
		if s.Name == name {
			return s.Value
		}
	}
	f.t.Fatalf("there is no metric %s", name)
	return 0
}

// answering returns the same answer to every request and counts the requests.
func answering(t *testing.T, body string, header ...string) (url string, asked func() int) {
	t.Helper()
	var mu sync.Mutex
	n := 0
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		mu.Lock()
		n++
		mu.Unlock()
		for i := 0; i+1 < len(header); i += 2 {
			w.Header().Add(header[i], header[i+1])
		}
		_, _ = io.WriteString(w, body)
	}))
	t.Cleanup(s.Close)
	return s.URL, func() int { mu.Lock(); defer mu.Unlock(); return n }
}

func clientFor(version byte) hook.Client {
	return hook.Client{
		ID: message.SessionID{ClientID: "dev7"}, Username: "anna", HasUsername: true, Version: version,
		Connection: &hook.Connection{Peer: netip.MustParseAddrPort("10.0.0.7:51234")},
	}
}

func publishOf(version byte) *hook.Publish {
	return &hook.Publish{Client: clientFor(version), Topic: "lab/t", Payload: []byte("hi"), QoS: 1}
}

func registerOf(version byte) *hook.Register {
	return &hook.Register{Client: clientFor(version), Password: []byte("secret"), HasPassword: true, CleanStart: true}
}

func newContext() (context.Context, context.CancelFunc) {
	return context.WithCancel(context.Background())
}
