package webhooks

import (
	"net/http"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/plugin/vernemq"
)

func TestMaxAge(t *testing.T) {
	for value, want := range map[string]time.Duration{
		"": 0, "max-age=60": time.Minute, "public, Max-Age=60": time.Minute, `max-age="60"`: time.Minute, "max-age=0": 0,
		"max-age=60, no-store": 0, "no-cache, max-age=60": 0, "max-age": 0, "max-age=-1": 0, "max-age=9999999999999": 0, "s-maxage=60": 0,
	} {
		if got := maxAge(http.Header{"Cache-Control": {value}}); got != want {
			t.Errorf("%q: %s, want %s", value, got, want)
		}
	}
}

// TestCache: a hit makes no request. A request that differs in anything but the payload and the
// client's port is sent.
func TestCache(t *testing.T) {
	f := newFixture(t, testConfig())
	url, asked := answering(t, `{"result":"ok","modifiers":{"topic":"new","payload":"eW8="}}`, "Cache-Control", "max-age=60")
	f.register(url, "auth_on_publish")
	p := publishOf(packet.V311)
	f.chain.AuthOnPublish(t.Context(), p)
	again := publishOf(packet.V311)
	again.Payload = []byte("other")
	if res := f.chain.AuthOnPublish(t.Context(), again); !res.Allowed() || again.Topic != "new" || string(again.Payload) != "other" || asked() != 1 {
		t.Errorf("%+v %+v, asked %d times", res, again, asked())
	}
	n := asked()
	for name, other := range map[string]func(){
		"topic":  func() { p = publishOf(packet.V311); p.Topic = "lab/u" },
		"qos":    func() { p = publishOf(packet.V311); p.QoS = 2 },
		"retain": func() { p = publishOf(packet.V311); p.Retain = true },
		"user":   func() { p = publishOf(packet.V311); p.Client.Username = "eve" },
		"no one": func() { p = publishOf(packet.V311); p.Client.Username, p.Client.HasUsername = "", false },
		"client": func() { p = publishOf(packet.V311); p.Client.ID.ClientID = "dev8" },
		"tenant": func() { p = publishOf(packet.V311); p.Client.ID.Mountpoint = "m" },
	} {
		other()
		f.chain.AuthOnPublish(t.Context(), p)
		if n++; asked() != n {
			t.Errorf("%s: not asked for", name)
		}
	}
	want := []CacheStat{{"hits", url, "auth_on_publish", 1}, {"misses", url, "auth_on_publish", 8}, {"entries", url, "auth_on_publish", 8}}
	if d := cmp.Diff(want, f.CacheStats()); d != "" {
		t.Error(d)
	}
	f.ResetCacheStats()
	if got := f.CacheStats(); got[0].Value != 0 || got[1].Value != 0 || got[2].Value != 8 {
		t.Errorf("after the reset: %+v", got)
	}
	if got := f.ClearCache("eve", ""); got != 1 {
		t.Errorf("%d answers about eve", got)
	}
	if got := f.ClearCache("", "dev8"); got != 1 {
		t.Errorf("%d answers about dev8", got)
	}
	if got := f.ClearCache("", ""); got != 6 {
		t.Errorf("%d answers were left", got)
	}
	f.chain.AuthOnPublish(t.Context(), publishOf(packet.V311))
	if asked() != n+1 {
		t.Error("a forgotten answer was used")
	}
}

// TestCacheOfLogins: the port of a connection does not matter, the password does; a user is
// found under the name that the endpoint gave, too.
func TestCacheOfLogins(t *testing.T) {
	f := newFixture(t, testConfig())
	url, asked := answering(t, `{"result":"ok","modifiers":{"username":"tenant1"}}`, "Cache-Control", "max-age=60")
	f.register(url, "auth_on_register")
	r := registerOf(packet.V311)
	f.chain.AuthOnRegister(t.Context(), r, false)
	r = registerOf(packet.V311)
	r.Client.Connection.Peer = netip.AddrPortFrom(r.Client.Connection.Peer.Addr(), 7)
	if f.chain.AuthOnRegister(t.Context(), r, false); asked() != 1 || r.Client.Username != "tenant1" {
		t.Errorf("asked %d times, %+v", asked(), r.Client)
	}
	r = registerOf(packet.V311)
	r.Password = []byte("guess")
	if f.chain.AuthOnRegister(t.Context(), r, false); asked() != 2 {
		t.Error("another password was answered from the cache")
	}
	if n := f.ClearCache("tenant1", ""); n != 2 {
		t.Errorf("%d answers", n)
	}
}

func TestCacheEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCache(100)
		e := &endpoint{}
		q := &question{client: new(clientFor(4))}
		c.put(e, q, nil, time.Minute, 0)
		if _, ok := c.get(e, q.sum); !ok {
			t.Error("nothing is kept")
		}
		time.Sleep(time.Minute)
		if _, ok := c.get(e, q.sum); ok || c.len() != 0 {
			t.Error("kept for too long")
		}
	})
}

// TestCacheBounds: no more is kept than allowed, and no answer to a question from before the
// cache was cleared.
func TestCacheBounds(t *testing.T) {
	c := newCache(160)
	e := &endpoint{}
	cl := clientFor(4)
	for i := range 10_000 {
		cl.ID = message.SessionID{ClientID: time.Duration(i).String()}
		p := publishOf(4)
		p.Client = cl
		c.put(e, &question{client: &cl, sum: hashPublish(p)}, nil, time.Hour, 0)
	}
	if c.len() != 160 {
		t.Errorf("%d answers", c.len())
	}
	c.clear(func(*cacheKey, *grant) bool { return true })
	if c.put(e, &question{client: &cl}, nil, time.Hour, 0); c.len() != 0 {
		t.Error("an answer from before was kept")
	}
	c.resize(0)
	if c.put(e, &question{client: &cl}, nil, time.Hour, c.epoch.Load()); c.len() != 0 {
		t.Error("an answer was kept by a cache without room")
	}
}

// BenchmarkCachedPublish measures the cost that a cached answer adds to a PUBLISH.
func BenchmarkCachedPublish(b *testing.B) {
	f := newFixture(b, testConfig())
	p := publishOf(packet.V311)
	f.register("http://127.0.0.1:1", "auth_on_publish")
	e := f.table.Load()[vernemq.AuthOnPublish][0]
	f.cache.put(e, &question{client: &p.Client, sum: hashPublish(p)}, nil, time.Hour, 0)
	b.ReportAllocs()
	for b.Loop() {
		if res := f.chain.AuthOnPublish(b.Context(), p); !res.Allowed() {
			b.Fatal(res)
		}
	}
}
