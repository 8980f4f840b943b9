package cli

import (
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cli/command"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/test/vernemqtest"
)

// TestMigrationWithinLimits: migrate copies everything in spite of VerneMQ's limits, or says what is missing.
func TestMigrationWithinLimits(t *testing.T) {
	t.Parallel()
	if testing.Short() {
		t.Skip("slow; not with -short")
	}
	const count = 300
	type old = vernemqtest.VerneMQ
	topicOf := func(i int) string { return fmt.Sprintf("devices/00000000-0000-0000-0000-%012d/state", i) }
	n := newRealNode(t, 1)
	n.start(t)
	var running sync.WaitGroup // the cases mostly wait
	defer running.Wait()
	for name, c := range map[string]struct {
		configure       func(*old)
		args            []string
		deleted, failed int
	}{
		"announced packet limit": {configure: func(v *old) { v.MaxPacket, v.AnnouncesMaxPacket = 2048, true }},
		"silent packet limit":    {configure: func(v *old) { v.MaxPacket = 2048 }},
		"packet limit of MQTT 3": {configure: func(v *old) { v.MaxPacket, v.Old = 2048, true }},
		"subscription limit":     {configure: func(v *old) { v.MaxSubscriptions = 7 }},
		"slow lists":             {configure: func(v *old) { v.MaxRows = 25 }},
		"login by client id":     {configure: func(v *old) { v.ClientID = "mover" }, args: []string{"client-id=mover"}},
		"shared sessions":        {configure: func(v *old) { v.Sessions = append(v.Sessions, v.Sessions...) }},
		"dropped messages": {configure: func(v *old) {
			sent := 0
			v.Withhold = func(string) bool { sent++; return sent > 20 && sent <= 200 }
		}},
		"deleted meanwhile": {deleted: 1, configure: func(v *old) {
			v.Withhold = func(string) bool { delete(v.Retained, topicOf(count-1)); return false }
		}},
		"never sent": {failed: 1, configure: func(v *old) { v.Withhold = func(name string) bool { return name == topicOf(7) } }},
	} {
		running.Go(func() {
			t.Run(name, func(t *testing.T) {
				v := &old{Retained: map[string]string{}}
				for i := range count {
					v.Retained[topicOf(i)] = "value"
				}
				for i := range 50 {
					id := strings.TrimSuffix(fmt.Sprint("device-", i), "-0") // one has no digit
					v.Sessions = append(v.Sessions, vernemqtest.Session{ClientID: id, Subscriptions: []message.Subscription{{Filter: "a"}}})
				}
				c.configure(v)
				rows, notes := runMigrateFor(t, min(c.failed, 1)*command.ExitPartial, n, v.Start(t), append(c.args, "--dry-run")...)
				want := []migrated{{Kind: "retained messages", Created: count - c.deleted - c.failed, Failed: c.failed}, {Kind: "sessions", Created: 50}}
				if diff := cmp.Diff(want, rows); diff != "" || strings.Contains(notes, topicOf(7)) != (c.failed > 0) {
					t.Errorf("%s\n-want +got:\n%s", notes, diff)
				}
			})
		})
	}
}

// TestMigrationSkipsOwnBridges: for VerneMQ, a bridge of this cluster is an ordinary durable client.
func TestMigrationSkipsOwnBridges(t *testing.T) {
	t.Parallel()
	old := (&vernemqtest.VerneMQ{}).Start(t)
	n := newRealNode(t, 1, "plugins.vmq_bridge = on",
		"vmq_bridge.tcp.old = "+old.Address, "vmq_bridge.tcp.old.topic.1 = a/+ both 1",
		"vmq_bridge.tcp.named = "+old.Address, "vmq_bridge.tcp.named.topic.1 = b/+ both 1", "vmq_bridge.tcp.named.client_id = link")
	n.start(t)
	conn, err := grpc.NewClient("unix://"+n.socket(), grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	cluster, err := pb.NewClusterServiceClient(conn).ShowCluster(t.Context(), &pb.ShowClusterRequest{})
	if err != nil {
		t.Fatal(err)
	}
	old.Lock()
	for _, id := range []string{cluster.GetClusterId() + ".old", "link", "auto", "0123456789abcdef.old"} {
		old.Sessions = append(old.Sessions, vernemqtest.Session{ClientID: id, Waiting: 1, Subscriptions: []message.Subscription{{Filter: "#"}}})
	}
	old.Unlock()
	rows, notes := runMigrate(t, n, old, "--only=sessions")
	diff := cmp.Diff([]migrated{{Kind: "sessions", Created: 2}}, rows)
	if diff != "" || !strings.Contains(notes, `"link"`) || !strings.Contains(notes, "for 2 clients") {
		t.Errorf("%s\n-want +got:\n%s", notes, diff)
	}
}

func TestMigrationLeavesBusySessions(t *testing.T) {
	t.Parallel()
	jobs, own := []message.Subscription{{Filter: "$share/g/jobs", QoS: 2}}, []message.Subscription{{Filter: "a", QoS: 1}}
	old := (&vernemqtest.VerneMQ{Sessions: []vernemqtest.Session{
		{ClientID: "online", Online: true, Subscriptions: own},
		{ClientID: "working", Online: true, Clean: true, Subscriptions: jobs},
		{ClientID: "resting", Waiting: 1, Subscriptions: jobs},
		{ClientID: "long", Waiting: vernemqtest.MaxOnline + 5, Subscriptions: own},
		{ClientID: "silent", Waiting: 2, Subscriptions: own},
		{ClientID: "tenant", Mountpoint: "other", Waiting: 1, Subscriptions: own},
	}}).Start(t)
	n := newRealNode(t, 1)
	n.start(t)
	t.Cleanup(func() { n.end(t) })
	for _, step := range []struct {
		flag  string
		code  int
		rows  []migrated
		notes []string
	}{
		{"--queues=false", 0, []migrated{{Kind: "sessions", Created: 3}}, []string{"skipped 2 sessions"}},
		{"--queues", command.ExitPartial, []migrated{{Kind: "sessions", Unchanged: 3, Failed: 2}, {Kind: "queued messages", Failed: 3}}, []string{
			"empties the queues", `"online": this client or`, `"resting": this client or`, `"long": VerneMQ would drop 5 of`,
			`"silent": VerneMQ counts 2 entries`, `--mountpoint="other"`,
		}},
		{"--include-online", 0, []migrated{{Kind: "sessions", Created: 2, Unchanged: 3}}, nil},
	} {
		rows, notes := runMigrateFor(t, step.code, n, old, "--only=sessions", step.flag)
		if diff := cmp.Diff(step.rows, rows); diff != "" {
			t.Errorf("%s (-want +got):\n%s", step.flag, diff)
		}
		for _, want := range step.notes {
			if !strings.Contains(notes, want) {
				t.Errorf("%s: expected %q in:\n%s", step.flag, want, notes)
			}
		}
	}
}

func TestMigrationExplainsSilentVerneMQ(t *testing.T) {
	t.Parallel()
	old := (&vernemqtest.VerneMQ{Retained: map[string]string{"a": "x"}, Unlimited: true}).Start(t)
	n := newRealNode(t, 1)
	n.start(t)
	t.Cleanup(func() { n.end(t) })
	var out strings.Builder
	code := Run(t.Context(), []string{"mqadmin", "--socket", n.socket(), "migrate", old.Address, "api=" + old.API},
		System{In: strings.NewReader(""), Out: &out, Err: &out, Getenv: func(string) string { return "" }})
	if code != command.ExitPartial || !strings.Contains(out.String(), "vmq-admin set max_online_messages=") {
		t.Errorf("exit %d: %s", code, &out)
	}
}
