package lua

import (
	"bytes"
	"context"
	"log/slog"
	"net/netip"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	gopher "github.com/yuin/gopher-lua"

	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/observe/metrics"
)

// logText is a log that tests read.
type logText struct {
	mu sync.Mutex
	bytes.Buffer
}

func (l *logText) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.Buffer.Write(p)
}

func (l *logText) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.Buffer.String()
}

// plugin is an engine behind a chain, as sessions see it.
type plugin struct {
	t     testing.TB
	e     *Engine
	chain *hook.Chain
	log   *logText
}

func config(folder string) Config {
	return Config{Folder: folder, States: 1, Timeout: time.Minute, Waiting: 100, Memory: 64 << 20, BcryptCost: 4}
}

// start loads scripts, which are paths.
func start(t testing.TB, o Options, scripts ...string) *plugin {
	t.Helper()
	p := &plugin{t: t, log: &logText{}}
	registry := hook.New(hook.Options{Metrics: metrics.New()})
	o.Logger = slog.New(slog.NewTextHandler(p.log, &slog.HandlerOptions{Level: slog.LevelDebug}))
	o.Metrics = metrics.New()
	o.Changed = func() { registry.Refresh(Name) }
	folder := "testdata/scripts"
	if len(scripts) > 0 {
		folder = filepath.Dir(scripts[0])
	}
	p.e = New(config(folder), o)
	t.Cleanup(p.e.Close)
	if err := registry.Attach(Name, p.e); err != nil {
		t.Fatal(err)
	}
	p.chain = registry.Default()
	for _, s := range scripts {
		if err := p.e.Load(s); err != nil {
			t.Fatal(err)
		}
	}
	return p
}

// client describes one with the name and password that a test needs.
func client(id, user string, version byte) hook.Client {
	return hook.Client{
		ID: message.SessionID{ClientID: id}, Username: user, HasUsername: user != "", Version: version,
		Connection: &hook.Connection{Peer: netip.MustParseAddrPort("10.1.2.3:4567")},
	}
}

// connect asks auth_on_register.
func (p *plugin) connect(c *hook.Client, password string) (*hook.Register, bool) {
	r := &hook.Register{Client: *c, Password: []byte(password), HasPassword: password != ""}
	res := p.chain.AuthOnRegister(p.t.Context(), r, false)
	*c = r.Client
	return r, res.Allowed()
}

// publish asks auth_on_publish and returns the topic that the message has then, "" if it is refused.
func (p *plugin) publish(c hook.Client, topic, payload string) (*hook.Publish, string) {
	m := &hook.Publish{Client: c, Topic: topic, Payload: []byte(payload)}
	if !p.chain.AuthOnPublish(context.Background(), m).Allowed() {
		return m, ""
	}
	return m, m.Topic
}

// subscribe asks auth_on_subscribe and returns the filters, "" if all are refused.
func (p *plugin) subscribe(c hook.Client, filters ...string) string {
	s := &hook.Subscribe{Client: c}
	for _, f := range filters {
		s.Subscriptions = append(s.Subscriptions, message.Subscription{Filter: f, QoS: 1})
	}
	if !p.chain.AuthOnSubscribe(context.Background(), s).Allowed() {
		return ""
	}
	return strings.Join(hook.Filters(s.Subscriptions), " ")
}

// module makes a loader of functions.
func module(functions map[string]gopher.LGFunction) gopher.LGFunction {
	return func(L *gopher.LState) int {
		L.Push(L.SetFuncs(L.NewTable(), functions))
		return 1
	}
}
