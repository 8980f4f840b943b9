package users

import (
	"context"
	"maps"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mqadmin/mqadmin/internal/cluster/account"
	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/plugin/authfile"
)

// node is a plugin in a chain, with the metadata and the sessions of its node.
type node struct {
	plugin *Plugin
	chain  *hook.Chain

	mu                             sync.Mutex
	table                          *account.Table
	isStale, isAlone, acceptsStale bool
	isCatchingUp                   bool
	closed                         []string
	// filters are the subscriptions of the connected user ann.
	filters []string
}

func newNode(t *testing.T, isStale bool) *node {
	n, registry := &node{table: account.NewTable(), isStale: isStale}, hook.New(hook.Options{})
	n.plugin = New(Config{
		Metadata: n, Sessions: n, OnHooksChanged: func() { registry.Refresh(Name) },
		AllowStale:   func() bool { n.mu.Lock(); defer n.mu.Unlock(); return n.acceptsStale },
		IsCatchingUp: func() bool { n.mu.Lock(); defer n.mu.Unlock(); return n.isCatchingUp },
	})
	if err := registry.Attach(Name, n.plugin); err != nil {
		t.Fatal(err)
	}
	n.chain = registry.Default()
	go n.plugin.Run(t.Context())
	return n
}

func (n *node) Accounts() (*account.Table, bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.table, !n.isStale
}

func (n *node) IsIsolated() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.isAlone
}

func (n *node) CloseUsers(names map[string]bool, _ string) {
	n.set(func() { n.closed = slices.AppendSeq(n.closed, maps.Keys(names)) })
}

func (n *node) ReauthorizeConnected(_ context.Context, isRevoked func(*hook.Client, string) bool) {
	n.set(func() {
		n.filters = slices.DeleteFunc(n.filters, func(f string) bool { return isRevoked != nil && isRevoked(new(client("ann")), f) })
	})
}

func (n *node) set(fn func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	fn()
}

func (n *node) change(fn func(*account.Table)) {
	t := n.table.Clone()
	fn(t)
	n.set(func() { n.table = t })
	n.plugin.Replace(t)
	synctest.Wait()
}

func (n *node) setUser(t *testing.T, name, password string) {
	hash, err := authfile.HashPassword([]byte(password))
	if err != nil {
		t.Fatal(err)
	}
	n.change(func(t *account.Table) { t.SetUser(account.User{Name: name, Hash: hash}) })
}

func (n *node) setRule(user, topic string, a account.Access) {
	n.change(func(t *account.Table) { t.SetRule(account.Rule{User: user, Topic: topic, Access: a}) })
}

func client(user string) hook.Client {
	return hook.Client{ID: message.SessionID{ClientID: "c1"}, Username: user, HasUsername: user != ""}
}

func (n *node) expectLogin(t *testing.T, user, password string, want packet.Reason) *hook.Register {
	t.Helper()
	r := &hook.Register{Client: client(user), Password: []byte(password), HasPassword: password != ""}
	if res := n.chain.AuthOnRegister(t.Context(), r, false); res.Reason != want || res.Allowed() != (want == packet.Success) {
		t.Errorf("%s with %q: %+v, want %v", user, password, res, want)
	}
	return r
}

func (n *node) subscribe(t *testing.T, user, filter string) (*hook.Subscribe, hook.Result) {
	s := &hook.Subscribe{Client: client(user), Subscriptions: []message.Subscription{{Filter: filter}}}
	return s, n.chain.AuthOnSubscribe(t.Context(), s)
}

var badCredentials = hook.DenyCredentials().Reason

func TestUsesNoHookWithoutEntries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, false)
		for _, p := range hook.PointsOf(n.plugin) {
			if n.chain.Has(p) {
				t.Errorf("%v is used", p)
			}
		}
	})
}

func TestLogin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, false)
		n.setUser(t, "ann", "one")
		n.expectLogin(t, "ann", "one", packet.Success)
		n.expectLogin(t, "ann", "", badCredentials)
		n.expectLogin(t, "aaa", "one", badCredentials) // the decoy is derived from ann's hash
		n.expectLogin(t, "zoe", "one", badCredentials)
		n.setUser(t, "ann", "two")
		n.expectLogin(t, "ann", "one", badCredentials)
		n.expectLogin(t, "ann", "two", packet.Success)
		if len(n.closed) > 0 {
			t.Errorf("a new password disconnected %v", n.closed)
		}
	})
}

func TestAbandonedLoginIsNoDenial(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, false)
		n.setUser(t, "ann", "one")
		r := &hook.Register{Client: client("ann"), Password: []byte("one"), HasPassword: true, Gone: func() bool { return true }}
		if res := n.chain.AuthOnRegister(t.Context(), r, false); res.Reason != packet.ServerBusy {
			t.Errorf("got %+v", res)
		}
	})
}

func TestDeletionReachesALoginInProgress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, false)
		n.setUser(t, "ann", "one")
		r := n.expectLogin(t, "ann", "one", packet.Success)
		n.change(func(t *account.Table) { t.DeleteUser("ann") })
		n.chain.OnRegister(r)
		synctest.Wait()
		n.chain.OnRegister(&hook.Register{Client: client("ann")}) // another plugin has admitted this one
		synctest.Wait()
		if !slices.Equal(n.closed, []string{"ann", "ann"}) {
			t.Errorf("disconnected %v, want ann at the deletion and after the login", n.closed)
		}
	})
}

func TestStaleNodeFailsClosed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, true)
		n.setUser(t, "ann", "one")
		n.setRule("", "#", account.ReadWrite)
		n.expectLogin(t, "ann", "one", packet.ServerUnavailable)
		n.set(func() { n.isAlone = true })
		n.expectLogin(t, "zoe", "one", packet.ServerUnavailable)
		if _, res := n.subscribe(t, "ann", "a"); res.Allowed() || !res.Undecided {
			t.Errorf("rules from the disk: %+v", res)
		}
		if n.chain.AuthOnPublish(t.Context(), &hook.Publish{Topic: "a"}).Allowed() {
			t.Error("rules from the disk allow a publish")
		}

		n.set(func() { n.acceptsStale = true })
		n.expectLogin(t, "ann", "one", packet.Success)

		// A login waits for the end of an election.
		n.set(func() { n.acceptsStale, n.isAlone = false, false })
		time.AfterFunc(time.Second, func() { n.set(func() { n.isStale = false }) })
		n.expectLogin(t, "ann", "one", packet.Success)

		// Connected clients keep their rules in a later netsplit.
		time.Sleep(time.Second)
		n.set(func() { n.isStale, n.isAlone = true, true })
		if !n.chain.AuthOnPublish(t.Context(), &hook.Publish{Topic: "a"}).Allowed() {
			t.Error("the last known rules do not apply")
		}
	})
}

func TestAdmittedClientKeepsItsRules(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, true)
		n.setUser(t, "ann", "one")
		n.setRule("ann", "#", account.ReadWrite)
		n.set(func() { n.isStale = false })
		n.expectLogin(t, "ann", "one", packet.Success)
		n.set(func() { n.isStale = true })
		if res := n.chain.AuthOnPublish(t.Context(), &hook.Publish{Client: client("ann"), Topic: "a"}); !res.Allowed() {
			t.Errorf("a publish during an election right after the login: %+v", res)
		}
	})
}

func TestRules(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, false)
		n.setRule("ann", "plant/+", account.Read)
		n.setRule("ann", "cmd/%c", account.Write)
		n.setRule("anna", "#", account.ReadWrite)
		n.setRule("", "home/%u/#", account.ReadWrite)
		for _, c := range []struct {
			user  string
			write bool
			topic string
			rule  string // empty if refused
		}{
			{"ann", false, "plant/7", "plant/+"},
			{"ann", false, "$share/g/plant/+", "plant/+"},
			{"ann", false, "plant/#", ""},
			{"ann", true, "plant/7", ""},
			{"ann", true, "cmd/c1", "cmd/%c"},
			{"ann", true, "cmd/c2", ""},
			{"bob", false, "plant/7", ""},
			{"bob", true, "home/bob/door", "home/%u/#"},
			{"bob", true, "home/ann/door", ""},
			{"", true, "home//door", ""},
		} {
			_, res := n.subscribe(t, c.user, c.topic)
			if c.write {
				res = n.chain.AuthOnPublish(t.Context(), &hook.Publish{Client: client(c.user), Topic: c.topic})
			}
			if rule, _ := n.plugin.FindRule(new(client(c.user)), c.write, c.topic); res.Allowed() != (c.rule != "") || rule.Topic != c.rule {
				t.Errorf("%+v: allowed %v by %q", c, res.Allowed(), rule.Topic)
			}
		}
	})
}

func TestDeletedRuleRevokesSubscriptions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, false)
		n.setRule("ann", "a/#", account.ReadWrite)
		n.setRule("ann", "a/kept", account.Read)
		n.set(func() { n.filters = []string{"a/1", "a/kept", "of/another/plugin"} })
		late, _ := n.subscribe(t, "ann", "a/late")
		n.setRule("ann", "a/#", account.Write)
		n.set(func() { n.filters = append(n.filters, "a/late") })
		n.chain.OnSubscribe(late)
		synctest.Wait()
		if !slices.Equal(n.filters, []string{"a/kept", "of/another/plugin"}) {
			t.Errorf("subscriptions: %v", n.filters)
		}
	})
}
