package rights_test

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/plugin/rights"
)

// list decodes an ACL as a database has it.
func list(t testing.TB, text string) []any {
	t.Helper()
	var out []any
	if err := json.Unmarshal([]byte(text), &out); err != nil {
		t.Fatal(err)
	}
	return out
}

func parse(t testing.TB, publish, subscribe string, version byte) *rights.ACL {
	t.Helper()
	a, err := rights.Parse(list(t, publish), list(t, subscribe), version)
	if err != nil {
		t.Fatal(err)
	}
	return a
}

func client(mountpoint, id, user string) hook.Client {
	return hook.Client{
		ID: message.SessionID{Mountpoint: mountpoint, ClientID: id}, Username: user, HasUsername: true, Version: 5,
		Connection: &hook.Connection{},
	}
}

func entry(a *rights.ACL, c hook.Client) rights.Entry {
	return rights.Entry{ACL: a, Username: c.Username, HasUsername: c.HasUsername}
}

func TestPatterns(t *testing.T) {
	for _, x := range []struct {
		pattern, filter string
		want            bool
	}{
		{"a/b", "a/b", true},
		{"a/b", "a/b/c", false},
		{"a/b/c", "a/b", false},
		{"a/+", "a/b", true},
		{"a/+", "a/+", true},
		{"a/+", "a/#", false}, // "#" matches more than "+"
		{"a/b", "a/+", false},
		{"a/#", "a/#", true},
		{"a/#", "a", true},
		{"a/#", "a/+/c", true},
		{"#", "$SYS/x", true},
		{"m/%m", "m/mount", true},
		{"%c/x", "dev/x", true},
		{"%u/x", "ann/x", true},
		{"%c-x", "dev-x", false}, // only whole levels are replaced
		{"%c-x", "%c-x", true},
		{"a/#", "$share/g/a/b", true},
		{"$share/+/a/b", "$share/g/a/b", true},
		{"$share/h/a/b", "$share/g/a/b", false},
		{"+/+/a", "$share/g/b", false},
	} {
		c := client("mount", "dev", "ann")
		e := entry(parse(t, "[]", fmt.Sprintf(`[{"pattern":%q}]`, x.pattern), 5), c)
		_, res := e.Subscribe(&hook.Subscribe{Client: c, Subscriptions: []message.Subscription{{Filter: x.filter}}})
		if res.Allowed() != x.want {
			t.Errorf("pattern %q, filter %q: allowed %t, want %t", x.pattern, x.filter, res.Allowed(), x.want)
		}
	}
}

func TestNamesAreNoWildcards(t *testing.T) {
	a := parse(t, `[{"pattern":"%u/out"}]`, `[{"pattern":"%u/in"},{"pattern":"%c/in"}]`, 5)
	for _, name := range []string{"+", "#", "a/b", "%c", "%u"} {
		c := client("", name, name)
		e := entry(a, c)
		for _, filter := range []string{"+/in", "#", "victim/in", "a/b/in"} {
			if _, res := e.Subscribe(&hook.Subscribe{Client: c, Subscriptions: []message.Subscription{{Filter: filter}}}); res.Allowed() {
				t.Errorf("user %q may subscribe to %q", name, filter)
			}
		}
		if _, res := e.Publish(&hook.Publish{Client: c, Topic: "victim/out"}); res.Allowed() {
			t.Errorf("user %q may publish to victim/out", name)
		}
	}
	c := client("", "x", "")
	c.HasUsername = false
	e := entry(a, c)
	if _, res := e.Publish(&hook.Publish{Client: c, Topic: "/out"}); res.Allowed() {
		t.Error("no user name counts as an empty one")
	}
}

func TestFirstEntryThatFits(t *testing.T) {
	c := client("", "dev", "ann")
	e := entry(parse(t, `[
		{"pattern":"a/#","max_qos":0,"allowed_retain":false,"max_payload_size":3,"modifiers":{"topic":"small"}},
		{"pattern":"a/b","max_qos":1,"modifiers":{"topic":"large","properties":{"p_content_type":"x"}}}
	]`, "[]", 5), c)
	for _, x := range []struct {
		p    hook.Publish
		want string
	}{
		{hook.Publish{Topic: "a/b", Payload: []byte("123")}, "small"},
		{hook.Publish{Topic: "a/b", Payload: []byte("1234")}, "large"},
		{hook.Publish{Topic: "a/b", Retain: true}, "large"},
		{hook.Publish{Topic: "a/b", QoS: 1}, "large"},
		{hook.Publish{Topic: "a/b", QoS: 2}, ""},
		{hook.Publish{Topic: "a/c", QoS: 1}, ""},
	} {
		x.p.Client = c
		m, res := e.Publish(&x.p)
		if res.Allowed() != (x.want != "") || m != nil && *m.Topic != x.want {
			t.Errorf("%+v: %v, want %q", x.p, res, x.want)
		}
	}
}

func TestSubscribeDecidesPerFilter(t *testing.T) {
	c := client("", "dev", "ann")
	e := entry(parse(t, "[]", `[{"pattern":"plain"},{"pattern":"old","max_qos":1,"modifiers":[["new/x",0]]}]`, 5), c)
	subs := []message.Subscription{{Filter: "plain", QoS: 2}, {Filter: "old", QoS: 1, Identifier: 7}, {Filter: "other"}}
	m, res := e.Subscribe(&hook.Subscribe{Client: c, Subscriptions: subs})
	want := []hook.TopicModifier{
		{Subscription: subs[0]},
		{Subscription: message.Subscription{Filter: "new/x", Identifier: 7}},
		{Subscription: subs[2], Refuse: packet.NotAuthorized},
	}
	if !res.Allowed() || !cmp.Equal(m.Topics, want) {
		t.Errorf("%v %s", res, cmp.Diff(want, m.Topics))
	}
	// Changed filters are authorized again in their new form.
	if m, res := e.Subscribe(&hook.Subscribe{Client: c, Subscriptions: []message.Subscription{{Filter: "new/x"}}}); m != nil || !res.Allowed() {
		t.Errorf("rewritten filter: %v %v", m, res)
	}
	if _, res := e.Subscribe(&hook.Subscribe{Client: c, Subscriptions: subs[2:]}); res.Allowed() || res.Cause == "" {
		t.Errorf("only refused filters: %+v", res)
	}
	cache := rights.New()
	cache.Insert(t.Context(), &c, e)
	filters, _ := cache.OnUnsubscribe(t.Context(), &hook.Unsubscribe{Client: c, Filters: []string{"old", "plain"}})
	if !cmp.Equal(filters, []string{"new/x", "plain"}) {
		t.Errorf("unsubscribe: %q", filters)
	}
}

func TestWhatCannotBeUsedIsTold(t *testing.T) {
	for _, x := range []struct{ publish, want string }{
		{`["a/b"]`, "publish_acl[0]: expected an object"},
		{`[{"topic":"a"}]`, "publish_acl[0].pattern: expected a string"},
		{`[{"pattern":"a/#/b"}]`, "publish_acl[0].pattern: the wildcard # must be"},
		{`[{"pattern":"a","max_qos":"1"}]`, "publish_acl[0].max_qos: expected a number"},
		{`[{"pattern":"a","max_qos":3}]`, "publish_acl[0].max_qos: expected a number from 0 to 2"},
		{`[{"pattern":"a","maxqos":1}]`, `unknown key "maxqos"`},
		{`[{"pattern":"a","modifiers":{"topik":"b"}}]`, "topik"},
		{`[1,2,3,4,5,6,7]`, "and 2 more"},
	} {
		a, err := rights.Parse(list(t, x.publish), nil, 4)
		if a == nil || err == nil || !strings.Contains(err.Error(), x.want) {
			t.Errorf("%s: %v, want %q", x.publish, err, x.want)
		}
	}
	if _, err := rights.Parse(nil, list(t, `[{"pattern":"a","modifiers":[["b",1],["c#",1]]}]`), 4); err == nil {
		t.Error("an invalid filter is accepted as a replacement")
	}
}

func TestEntriesEndWithTheirConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cache := rights.New()
		one, two := client("", "dev", "ann"), client("", "dev", "bob")
		publish := func(c hook.Client, topic string) hook.Verdict {
			_, res := cache.AuthOnPublish(t.Context(), &hook.Publish{Client: c, Topic: topic})
			return res.Verdict
		}
		a := parse(t, `[{"pattern":"%u"}]`, "[]", 5)
		ctxOne, endOne := context.WithCancel(t.Context())
		ctxTwo, endTwo := context.WithCancel(t.Context())
		cache.Insert(ctxOne, &one, entry(a, one))
		cache.Insert(ctxTwo, &two, entry(a, two)) // takes the session over
		offline := hook.Client{ID: one.ID}
		want := []hook.Verdict{hook.OK, hook.Refuse, hook.OK, hook.OK}
		got := []hook.Verdict{publish(one, "ann"), publish(one, "bob"), publish(two, "bob"), publish(offline, "bob")}
		if !cmp.Equal(got, want) {
			t.Errorf("during a takeover: %v, want %v", got, want)
		}
		endOne()
		synctest.Wait()
		if got := []hook.Verdict{publish(one, "ann"), publish(two, "bob")}; !cmp.Equal(got, []hook.Verdict{hook.Next, hook.OK}) {
			t.Errorf("after a takeover: %v", got)
		}
		endTwo()
		synctest.Wait()
		if n := cache.Len(); n != 0 {
			t.Errorf("%d entries are left", n)
		}
	})
}

func TestEntriesOfSessions(t *testing.T) {
	cache, c := rights.New(), client("", "dev", "ann")
	session := hook.Client{ID: c.ID}
	cache.Insert(t.Context(), &session, rights.Entry{Username: "session"})
	if e, ok := cache.Lookup(&c); !ok || e.Username != "session" {
		t.Errorf("entry of the session: %+v %t", e, ok)
	}
	cache.Insert(t.Context(), &c, rights.Entry{Username: "first"})
	cache.Insert(t.Context(), &c, rights.Entry{Username: "second"})
	if e, _ := cache.Lookup(&c); e.Username != "second" {
		t.Errorf("entry of the connection: %+v", e)
	}
	cache.Remove(c.ID)
	if e, ok := cache.Lookup(&c); !ok || e.Username != "second" {
		t.Errorf("removing the session's entry took that of the connection: %+v", e)
	}
	other := client("", "dev", "ann")
	if e, ok := cache.Lookup(&other); ok {
		t.Errorf("another connection has rights: %+v", e)
	}
}

func TestModifiersOfMQTT5(t *testing.T) {
	text := `[{"pattern":"a","modifiers":[["b",[1,{"rap":true}]]]}]`
	c := client("", "dev", "ann")
	e := entry(parse(t, "[]", text, 5), c)
	m, _ := e.Subscribe(&hook.Subscribe{Client: c, Subscriptions: []message.Subscription{{Filter: "a"}}})
	want := &hook.SubscribeModifiers{Topics: []hook.TopicModifier{{Subscription: message.Subscription{Filter: "b", QoS: 1, RetainAsPublished: true}}}}
	if d := cmp.Diff(want, m, cmpopts.EquateEmpty()); d != "" {
		t.Error(d)
	}
}

func BenchmarkPublish(b *testing.B) {
	cache, c := rights.New(), client("", "dev", "ann")
	cache.Insert(b.Context(), &c, entry(parse(b, `[{"pattern":"x/y"},{"pattern":"m/%c/+/temperature"}]`, "[]", 5), c))
	p := &hook.Publish{Client: c, Topic: "m/dev/room/temperature"}
	b.ReportAllocs()
	for b.Loop() {
		if _, res := cache.AuthOnPublish(b.Context(), p); !res.Allowed() {
			b.Fatal(res)
		}
	}
}

// The entry of a closed connection is removed in the background. Until then it must not decide about the offline session.
func TestClosedConnectionGivesNoRights(t *testing.T) {
	cache, ann := rights.New(), client("", "dev", "ann")
	for range 100 {
		ctx, closeConnection := context.WithCancel(t.Context())
		ann.Connection = &hook.Connection{}
		cache.Insert(ctx, &ann, entry(parse(t, `[{"pattern":"a"}]`, "[]", 5), ann))
		closeConnection()
		if _, ok := cache.Lookup(&hook.Client{ID: ann.ID}); ok {
			t.Fatal("an offline session has the rights of its last connection")
		}
	}
}
