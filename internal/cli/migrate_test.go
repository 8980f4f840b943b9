package cli

import (
	"bytes"
	"encoding/json"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	mqtt "github.com/eclipse/paho.mqtt.golang"
	"github.com/google/go-cmp/cmp"

	"github.com/mqadmin/mqadmin/internal/cli/command"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/test/vernemqtest"
)

// migrated is a row of the summary of migrate.
type migrated struct {
	Kind                                      string
	Created, Updated, Unchanged, Kept, Failed int
}

func runMigrate(t *testing.T, n *realNode, old *vernemqtest.VerneMQ, more ...string) (rows []migrated, notes string) {
	t.Helper()
	return runMigrateFor(t, 0, n, old, more...)
}

// runMigrateFor runs migrate and requires an exit code.
func runMigrateFor(t *testing.T, want int, n *realNode, old *vernemqtest.VerneMQ, more ...string) (rows []migrated, notes string) {
	t.Helper()
	var out, errs bytes.Buffer
	words := append([]string{"mqadmin", "--socket", n.socket(), "--format", "json", "migrate", "vernemq=" + old.Address, "api=" + old.API}, more...)
	if code := Run(t.Context(), words, System{In: strings.NewReader(""), Out: &out, Err: &errs, Getenv: func(string) string { return "" }}); code != want {
		t.Fatalf("%v: exit %d: %s%s", words, code, &out, &errs)
	}
	var table struct{ Table []migrated }
	if err := json.NewDecoder(&out).Decode(&table); err != nil {
		t.Fatalf("%v: %s", err, &out)
	}
	return table.Table, errs.String()
}

// TestMigration moves 10,000 retained messages and 1,000 sessions from a VerneMQ. Messages wait for
// a client that has not connected yet, and a second run does not change sessions that clients have
// changed since.
func TestMigration(t *testing.T) {
	t.Parallel()
	if testing.Short() {
		t.Skip("slow; not with -short")
	}
	const retained, sessions = 10_000, 1000
	old := &vernemqtest.VerneMQ{Retained: map[string]string{}}
	for i := range retained {
		old.Retained[fmt.Sprintf("plant/%d/%d", i%50, i)] = fmt.Sprint("value ", i)
	}
	for i := range sessions {
		old.Sessions = append(old.Sessions, vernemqtest.Session{
			ClientID: fmt.Sprint("device-", i), Waiting: i % 2,
			Subscriptions: []message.Subscription{{Filter: fmt.Sprintf("to/%d/#", i), QoS: 1}, {Filter: "$share/workers/jobs", QoS: 2}},
		})
	}
	old.Sessions = append(old.Sessions,
		vernemqtest.Session{ClientID: "clean", Clean: true, Subscriptions: []message.Subscription{{Filter: "#"}}},
		vernemqtest.Session{ClientID: "bridge", Plugin: true, Subscriptions: []message.Subscription{{Filter: "#"}}})
	old.Start(t)
	n := newRealNode(t, 1)
	n.start(t)

	all := []migrated{{Kind: "retained messages", Created: retained}, {Kind: "sessions", Created: sessions}}
	for _, more := range [][]string{{"--dry-run"}, nil} { // the first one changes nothing
		begin := time.Now()
		rows, notes := runMigrate(t, n, old, more...)
		t.Logf("migrate %v took %v", more, time.Since(begin).Round(time.Millisecond))
		if diff := cmp.Diff(all, rows); diff != "" {
			t.Errorf("%v (-want +got):\n%s", more, diff)
		}
		if !strings.Contains(notes, "500 messages are queued in VerneMQ for 500 clients") {
			t.Errorf("%v: %s", more, notes)
		}
	}
	if got := run(t, n, "metrics", "show", "retain_messages"); got != fmt.Sprintf("gauge.retain_messages = %d\n", retained) {
		t.Error(got)
	}
	if got := run(t, n, "session", "show", "--client_id", "--limit=1"); !strings.Contains(got, fmt.Sprint("showing 1 of ", sessions)) {
		t.Error(got)
	}

	address := regexp.MustCompile(`mqtt .*127\.0\.0\.1 +\| +(\d+)`).FindStringSubmatch(run(t, n, "listener", "show"))
	if address == nil {
		t.Fatal("no listener")
	}
	connect := func(id string, onMessage mqtt.MessageHandler) mqtt.Client {
		t.Helper()
		c := mqtt.NewClient(mqtt.NewClientOptions().AddBroker("tcp://127.0.0.1:" + address[1]).SetClientID(id).SetCleanSession(false).
			SetResumeSubs(false).SetDefaultPublishHandler(onMessage))
		if token := c.Connect(); !token.WaitTimeout(10*time.Second) || token.Error() != nil {
			t.Fatal(token.Error())
		} else if present := token.(*mqtt.ConnectToken).SessionPresent(); present != strings.HasPrefix(id, "device") {
			t.Errorf("%s: session present is %v", id, present)
		}
		t.Cleanup(func() { c.Disconnect(0) })
		return c
	}
	publish := func(c mqtt.Client, topic string, retain bool, payload string) {
		t.Helper()
		if token := c.Publish(topic, 1, retain, payload); !token.WaitTimeout(10*time.Second) || token.Error() != nil {
			t.Fatal(topic, token.Error())
		}
	}
	publisher := connect("publisher", nil)
	publish(publisher, "to/7/valve", false, "open")
	publish(publisher, "plant/1/1", true, "of a client here")
	arrived := make(chan string, 1)
	connect("device-7", func(_ mqtt.Client, m mqtt.Message) { arrived <- m.Topic() + " " + string(m.Payload()) })
	select {
	case got := <-arrived:
		if got != "to/7/valve open" {
			t.Error(got)
		}
	case <-time.After(10 * time.Second):
		t.Error("nothing waited for a client that had its subscription in VerneMQ")
	}

	old.Lock()
	old.Retained["plant/2/2"] = "newer there"
	for _, i := range []int{7, 8} {
		old.Sessions[i].Subscriptions = []message.Subscription{{Filter: "another"}}
	}
	old.Unlock()
	rows, _ := runMigrate(t, n, old)
	if diff := cmp.Diff([]migrated{
		{Kind: "retained messages", Updated: 1, Unchanged: retained - 2, Kept: 1}, {Kind: "sessions", Updated: 1, Unchanged: sessions - 2, Kept: 1},
	}, rows); diff != "" {
		t.Errorf("the second run (-want +got):\n%s", diff)
	}
	if got := run(t, n, "subscriptions", "list", "topic=another"); !strings.Contains(got, "device-8") || strings.Contains(got, "device-7") {
		t.Error(got)
	}
}

// Without the HTTP API, and from an old version, the messages that VerneMQ sends at a subscription
// are imported. The command cannot know that these are all.
func TestMigrationWithoutAPI(t *testing.T) {
	t.Parallel()
	if testing.Short() {
		t.Skip("slow; not with -short")
	}
	old := (&vernemqtest.VerneMQ{Retained: map[string]string{"a/1": "x", "a/2": "y", "b": "z"}, Old: true}).Start(t)
	n := newRealNode(t, 1)
	n.start(t)
	rows, _ := runMigrate(t, n, old, "--only=retained", "--topic=a/#")
	if diff := cmp.Diff([]migrated{{Kind: "retained messages", Created: 2}}, rows); diff != "" {
		t.Errorf("-want +got:\n%s", diff)
	}
	old.API = "http://" + old.Address // which speaks no HTTP
	rows, notes := runMigrateFor(t, command.ExitPartial, n, old, "--only=retained")
	if diff := cmp.Diff([]migrated{{Kind: "retained messages", Created: 1, Unchanged: 2}}, rows); diff != "" || !strings.Contains(notes, "max_online_messages") {
		t.Errorf("%s\n-want +got:\n%s", notes, diff)
	}
}
