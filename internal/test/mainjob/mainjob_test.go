package mainjob

import (
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/mqadmin/mqadmin/internal/mqtt/loadgen"
	"github.com/mqadmin/mqadmin/internal/test/clustertest"
	"github.com/mqadmin/mqadmin/internal/test/kit/installation"
	"github.com/mqadmin/mqadmin/internal/test/kit/poll"
)

func TestMain(m *testing.M) { os.Exit(clustertest.Main(m)) }

func TestPairDoesEachJobOnce(t *testing.T) { runMainJob(t, clustertest.Bin()) }

// runMainJob sends QoS 2 jobs to a declared group while an operator restarts both nodes and disconnects a client. A user and a rule are
// added only after the restarts, because such a change would repair a node that has not noticed that its rules are current.
func runMainJob(t *testing.T, bin string) {
	cluster := clustertest.Install(t,
		clustertest.Config{Bin: bin, Name: "n1@127.0.0.1", Settings: clustertest.PairTuning()},
		clustertest.Config{Bin: bin, Name: "n2@127.0.0.1", Settings: clustertest.PairTuning()})
	ctx, pair := t.Context(), cluster.Nodes()
	run(t, pair[0], installation.AddGroup("workers", "jobs/+").Args...)

	listeners := []loadgen.Endpoint{{Address: pair[0].MQTT, HasTLS: true}, {Address: pair[1].MQTT, HasTLS: true}}
	jobs := loadgen.New(loadgen.Config{
		PublishAt: listeners, SubscribeAt: listeners, Name: "workers", Topic: "jobs",
		Login: loadgen.Login{Version: 4, TLS: cluster.TLS, User: installation.User, Password: installation.Password},
		Shape: loadgen.Shared, QoS: 2, Publishers: 2, Subscribers: 2, DurablePublishers: true, DurableSubscribers: true,
		PayloadBytes: loadgen.MinPayload, Rate: 200, Window: 20, Backlog: 1000, Patience: poll.Patience,
		ToleratesFaults: true, OnDisconnect: cluster.CheckDisconnect,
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

	for _, n := range pair {
		check(t, cluster.ChangeAccounts(ctx, n))
	}
	awaitMoreJobs()
	if g, err := pair[0].Group(ctx, "workers"); err != nil || g.GetDead() > 0 {
		t.Errorf("want no dead letter after planned restarts, got %v and the error %v", g, err)
	}

	// The client is a publisher, because the jobs of a worker that is disconnected become dead letters.
	sessions, err := pair[1].Sessions(ctx)
	online := slices.IndexFunc(sessions, func(s clustertest.Session) bool { return s.IsOnline && strings.Contains(s.ClientID, "-pub") })
	if err != nil || len(sessions) != 4 || online < 0 {
		t.Fatalf("want four sessions, got %+v and the error %v", sessions, err)
	}
	connects := sumMetric(t, pair, "mqtt_connect_received")
	host := slices.IndexFunc(pair, func(n *clustertest.Node) bool { return n.Name == sessions[online].Node })
	endDisturbance := pair[host].Disturb()
	run(t, pair[1], "session", "disconnect", "client-id="+sessions[online].ClientID)
	endDisturbance()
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
