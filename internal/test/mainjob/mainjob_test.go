package mainjob

import (
	"os"
	"slices"
	"testing"

	"github.com/mqadmin/mqadmin/internal/mqtt/loadgen"
	"github.com/mqadmin/mqadmin/internal/test/clustertest"
	"github.com/mqadmin/mqadmin/internal/test/kit/poll"
)

func TestMain(m *testing.M) { os.Exit(clustertest.Main(m)) }

func TestPairDoesEachJobOnce(t *testing.T) { runMainJob(t, clustertest.Bin()) }

// runMainJob sends QoS 2 jobs to a shared group while an operator restarts both nodes and disconnects the clients.
func runMainJob(t *testing.T, bin string) {
	ctx, pair := t.Context(), []*clustertest.Node{startNode(t, bin, "n1"), startNode(t, bin, "n2")}
	check(t, pair[1].Join(ctx, pair[0]))
	run(t, pair[0], "cluster", "wait", "--members", "2")

	listeners := []loadgen.Endpoint{{Address: pair[0].MQTT}, {Address: pair[1].MQTT}}
	jobs := loadgen.New(loadgen.Config{
		PublishAt: listeners, SubscribeAt: listeners, Login: loadgen.Login{Version: 4}, Name: "workers", Topic: "jobs",
		Shape: loadgen.Shared, QoS: 2, Publishers: 2, Subscribers: 2, DurablePublishers: true, DurableSubscribers: true,
		PayloadBytes: loadgen.MinPayload, Rate: 200, Window: 20, Backlog: 1000, ToleratesFaults: true, Patience: poll.Patience,
	})
	defer jobs.Close()
	check(t, jobs.Connect(ctx))
	jobs.Start()
	const jobsPerStep = 100
	awaitMoreJobs := func() {
		goal := jobs.Counts().Sent + jobsPerStep
		check(t, jobs.Await(ctx, func(c loadgen.Counts) bool { return c.Received >= goal }))
	}

	for _, n := range pair {
		awaitMoreJobs()
		run(t, n, "node", "safe-to-stop", "--wait")
		check(t, n.Stop(poll.Patience))
		awaitMoreJobs()
		check(t, n.Start(ctx))
		run(t, n, "cluster", "wait", "--members", "2")
	}

	sessions, err := pair[1].Sessions(ctx)
	online := slices.IndexFunc(sessions, func(s clustertest.Session) bool { return s.IsOnline })
	if err != nil || len(sessions) != 4 || online < 0 {
		t.Fatalf("want four sessions, got %+v and the error %v", sessions, err)
	}
	connects := sumMetric(t, pair, "mqtt_connect_received")
	run(t, pair[1], "session", "disconnect", "client-id="+sessions[online].ClientID)
	poll.Until(t, "the client connects again", func() bool { return sumMetric(t, pair, "mqtt_connect_received") > connects })

	awaitMoreJobs()
	jobs.StopPublishing()
	check(t, jobs.Wait(ctx, nil))
	if c := jobs.Counts(); c.Received != c.Sent || c.Repeated != 0 {
		t.Errorf("not every job has arrived once: %+v", c)
	}
	if completed := sumMetric(t, pair, "mqtt_pubcomp_sent"); completed < jobsPerStep {
		t.Errorf("metrics show counts only %d completed exchanges since the restarts", completed)
	}
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func startNode(t *testing.T, bin, name string) *clustertest.Node {
	t.Helper()
	n, err := clustertest.New(clustertest.Config{
		Bin: bin, Dir: t.TempDir(), Name: name + "@127.0.0.1", Settings: clustertest.PairSettings(),
	})
	check(t, err)
	t.Cleanup(func() {
		n.Kill()
		if t.Failed() {
			t.Logf("%s printed last:\n%s", n.Name, n.Tail())
		}
	})
	check(t, n.Start(t.Context()))
	return n
}

func run(t *testing.T, n *clustertest.Node, args ...string) {
	t.Helper()
	if r := n.Admin(t.Context(), args...); r.Code != 0 {
		t.Fatalf("mqadmin %v on %s: %+v", args, n.Name, r)
	}
}

func sumMetric(t *testing.T, nodes []*clustertest.Node, name string) (sum int64) {
	t.Helper()
	for _, n := range nodes {
		metrics, err := n.Counters(t.Context())
		check(t, err)
		sum += metrics[name]
	}
	return sum
}
