package clustertest_test

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/test/clustertest"
)

// runAdminLine runs a command that must succeed. Further arguments may contain spaces.
func runAdminLine(t *testing.T, n *clustertest.Node, line string, args ...string) string {
	t.Helper()
	r := n.Admin(t.Context(), append(strings.Fields(line), args...)...)
	if r.Code != 0 {
		t.Fatalf("%s: %+v", line, r)
	}
	return r.Stdout
}

func writeAccessFile(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "access")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func durableUser(n *clustertest.Node, user, id string) who {
	return who{Addr: n.MQTT, ID: id, User: user, Version: 5, Durable: true}
}

// expectRefusedID tries a clean start, which would delete the session.
func expectRefusedID(t *testing.T, n *clustertest.Node, user, id string) {
	t.Helper()
	if _, err := tryConnect(who{Addr: n.MQTT, ID: id, User: user, Version: 5}); err == nil || !strings.Contains(err.Error(), "0x85") {
		t.Fatalf("user %q with the id %s on %s: %v", user, id, n.Name, err)
	}
}

const accessManifest = `
users: [{name: ann, client_id: ann-*,
  password_hash: "$7$101$c2FsdHNhbHRzYWx0$Hd71hnNoKcARd6Fkl1rUE+opfs3V78ZJB2AgXXC1kaKQiWfi5S5qX7D1mY5b+bIzvyidWMnS8VA+YAsAygq9EA=="}]
rules: [{user: ann, topic: +/secret, access: deny}]
settings: {reserve_sessions: "on"}
`

// The ACL files of the nodes allow all topics.
func TestSystemAccessLimits(t *testing.T) {
	t.Parallel()
	nodes := startCluster(t, 2, "shared_subscription_policy = random", "reserve_sessions = on", "allow_register_during_netsplit = on",
		"allow_publish_during_netsplit = on", "allow_subscribe_during_netsplit = on")
	a, b := nodes[0], nodes[1]
	runAdminLine(t, a, "apply -f", writeAccessFile(t, accessManifest))
	checkAccessLimits(t, "both", a, b)

	file, restored := filepath.Join(t.TempDir(), "limits.backup"), newNode(t, "restored")
	runAdminLine(t, a, "backup", file)
	start(t, restored)
	runAdminLine(t, restored, "restore --yes", file)
	checkAccessLimits(t, "restored", restored, restored)
	expectRefusedID(t, restored, "eve", "ann-both")

	b.Kill()
	expectRefusedID(t, a, "eve", "ann-both")
	checkAccessLimits(t, "alone", a, a)
	runAdminLine(t, a, "acl add user=eve topic=late access=deny")
	if r := a.Admin(t.Context(), "acl", "delete", "user=ann", "topic=+/secret", "--yes"); r.Code != 5 {
		t.Errorf("deleting a deny rule without a majority: %+v", r)
	}
	start(t, b)
	awaitMembers(t, a, b)
	expectRefusedID(t, b, "eve", "ann-alone")
	expectRefusedID(t, b, "eve", "ann-both")
	if connect(t, durableUser(b, "eve", "late")).trySubscribe("late", 2) == nil {
		t.Error("the returning node lacks the deny rule")
	}
}

// checkAccessLimits connects ann to node b and eve to node a. Their ids and topics contain name.
func checkAccessLimits(t *testing.T, name string, a, b *clustertest.Node) {
	t.Helper()
	eve := connect(t, who{Addr: a.MQTT, ID: "eve-" + name, User: "eve", Version: 5})
	publish := func(retain bool, levels ...string) {
		for _, level := range levels {
			eve.publish(t, name+"/"+level, level, 2, retain)
		}
	}
	publish(true, "secret", "visible")
	ann := connect(t, durableUser(b, "ann", "ann-"+name))
	if ann.trySubscribe(name+"/secret", 2) == nil || ann.tryPublish(name+"/secret", "", 1, false) == nil {
		t.Fatal("ann may use the denied topic")
	}
	ann.subscribe(t, name+"/#", 2)
	ann.expect(t, "visible")
	for _, n := range []*clustertest.Node{a, b} {
		expectRefusedID(t, n, "ann", "other")
		expectRefusedID(t, n, "eve", ann.ID)
		expectRefusedID(t, n, "", ann.ID)
	}
	publish(false, "secret", "live")
	ann.expect(t, "live")
	awaitSession(t, b, ann.ID, consumed(b))
	ann.close()
	awaitSession(t, b, ann.ID, offline(b, 0))
	publish(false, "secret", "queued")
	expectRefusedID(t, a, "eve", ann.ID)
	connect(t, ann.who).expect(t, "queued")
	awaitSession(t, b, ann.ID, consumed(b))

	worker, group := connect(t, durableUser(b, "ann", "ann-worker-"+name)), "$share/g/"+name+"/#"
	worker.subscribe(t, group, 2)
	publish(false, "secret", "job")
	worker.expect(t, "job")
	await(t, func() error { // no member may read the other job, so it becomes a dead letter
		r := a.Admin(t.Context(), "group", "show", "name=g", "topic="+name+"/#", "--format", "api")
		if !regexp.MustCompile(`"dead":\s*"?1\b`).MatchString(r.Stdout) {
			return fmt.Errorf("group show: %+v", r)
		}
		return nil
	})
	eve.subscribe(t, group, 2)
	secrets := slices.Repeat([]string{"secret"}, 10)
	publish(false, secrets...)
	eve.expect(t, secrets...)
	if got := worker.peek(); len(got) > 0 {
		t.Errorf("the worker got %+v", got)
	}
}

// Each ACL file gives the deliveries that it gives in mosquitto, both as the file of a node and after an import.
func TestSystemDenyRulesMatchMosquitto(t *testing.T) {
	t.Parallel()
	text, err := os.ReadFile("testdata/deny.acl")
	if err != nil {
		t.Fatal(err)
	}
	nodes := startCluster(t, 2)
	a, b := nodes[0], nodes[1]
	noLines, noRules := writeAccessFile(t, ""), writeAccessFile(t, "rules: []")
	useFile := func(path string) { runAdminLine(t, b, "set", "vmq_acl.acl_file="+path) } // only root connects to a
	for _, part := range strings.Split(string(text), "\n# subscribe ")[1:] {
		filter, lines, _ := strings.Cut(part, "\n")
		file := writeAccessFile(t, lines+"\npattern read end\nuser root\ntopic #\n")
		reference, _ := startMosquittoWith(t, "set_tcp_nodelay true\nacl_file "+file+"\n")
		await(t, func() error {
			c, err := tryConnect(who{Addr: reference, ID: "probe", Version: 5})
			if err == nil {
				c.close()
			}
			return err
		})
		want := recordDeliveries(t, reference, reference, filter, 0)
		t.Logf("%d deliveries for %q", len(want), lines)
		compare := func(source string) {
			if diff := diffOf(want, recordDeliveries(t, a.MQTT, b.MQTT, filter, len(want))); diff != "" {
				t.Fatalf("%s (-mosquitto +broker):\n%s", source, diff)
			}
		}
		useFile(file)
		compare("file")
		useFile(noLines)
		runAdminLine(t, a, "user import", "acl-file="+file)
		compare("import")
		runAdminLine(t, a, "apply --prune --yes -f", noRules)
	}
}

// recordDeliveries lets three users subscribe and publish, and returns who received what, once there are enough deliveries.
func recordDeliveries(t *testing.T, rootAddr, addr, filter string, enough int) (got []string) {
	t.Helper()
	topics := []string{"a", "a/", "a/b", "a/B", "a/b/c", "a//c", "a/b c", "a/ann", "a/bob/c", "a/ann-1", "/a", "b/b"}
	root := connect(t, who{Addr: rootAddr, ID: "root", User: "root", Version: 5})
	for _, topic := range topics {
		root.publish(t, topic, "retained", 1, true)
	}
	root.subscribe(t, "#", 1)
	clients := []*client{root}
	for _, user := range []string{"ann", "bob"} {
		c := connect(t, who{Addr: addr, ID: user + "-1", User: user, Version: 5})
		_ = c.trySubscribe(strings.ReplaceAll(filter, "%u", user), 1) // mosquitto refuses no subscription, so only deliveries count
		c.subscribe(t, "end", 1)
		clients = append(clients, c)
	}
	for _, c := range clients {
		defer c.close()
		for _, topic := range topics {
			_ = c.tryPublish(topic, c.User, 1, false)
		}
	}
	root.publish(t, "end", "", 1, false)
	await(t, func() error {
		got = nil
		ended := map[*client]bool{}
		for _, c := range clients {
			for _, m := range c.peek() {
				if m.Topic == "end" {
					ended[c] = true
				} else if !m.Retain || !strings.HasPrefix(filter, "$share/") { // contrary to MQTT, mosquitto 2.0 sends these
					got = append(got, fmt.Sprintf("%s to %s on %s", m.Payload, c.User, m.Topic))
				}
			}
		}
		if len(ended) < len(clients) || len(got) < enough {
			return fmt.Errorf("%d clients have the last message, with %d of %d deliveries: %q", len(ended), len(got), enough, got)
		}
		return nil
	})
	slices.Sort(got)
	return got
}

// The node knows the user of an offline session only from the metadata, after a restart as after a move.
func TestDeniedMessagesLeaveRoomAfterRestartAndMove(t *testing.T) {
	if testing.Short() {
		t.Skip("it restarts a node")
	}
	t.Parallel()
	nodes := startCluster(t, 2, "max_offline_messages = 4")
	a, b := nodes[0], nodes[1]
	ann, eve := connect(t, durableUser(b, "ann", "ann")), connect(t, who{Addr: a.MQTT, ID: "eve", User: "eve", Version: 5})
	publish := func(levels ...string) {
		for _, level := range levels {
			eve.publish(t, "plant/"+level, level, 2, false)
		}
	}
	ann.subscribe(t, "plant/#", 2)
	ann.close()
	awaitSession(t, b, ann.ID, offline(b, 0))
	publish("secret", "secret", "secret", "secret")
	awaitSession(t, b, ann.ID, offline(b, 4))
	runAdminLine(t, a, "acl add user=ann topic=plant/secret access=deny-read")

	if err := b.Stop(time.Minute); err != nil {
		t.Fatal(err)
	}
	start(t, b)
	awaitMembers(t, a, b)
	runAdminLine(t, a, "cluster show --wait-ready --timeout 2m")
	publish("secret", "1", "secret", "2")
	runAdminLine(t, a, "cluster leave -k --yes --timeout 2m", "node="+b.Name)
	publish("secret", "3", "secret", "4")
	awaitSession(t, a, ann.ID, offline(a, 4))
	connect(t, durableUser(a, "ann", "ann")).expect(t, "1", "2", "3", "4")
}
