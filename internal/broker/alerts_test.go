package broker

import (
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cluster/meta"
	"github.com/mqadmin/mqadmin/internal/config"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/observe/logging"
	"github.com/mqadmin/mqadmin/internal/test/kit/certtest"
	"github.com/mqadmin/mqadmin/internal/test/kit/poll"
)

// alertCase brings a real broker into a condition.
type alertCase struct {
	name     string
	settings []string
	cause    func(l *alertLab)
	// continues makes the counters rise by the same amount at every later scrape. Otherwise the cause is one burst.
	continues bool
	// alerts are exactly those that fire.
	alerts string
}

func listAlertCases(t *testing.T) []alertCase {
	cert, key := certtest.SelfSigned("broker", certtest.ValidFor(time.Hour)).Files(t)
	acl := tempFile(t, "acl", "topic #\n")
	hangUp := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }))
	t.Cleanup(hangUp.Close)
	logIn := func(l *alertLab) { l.dial().connect(packet.V311, "c", "ann", "secret") }
	return []alertCase{
		{name: "healthy", continues: true, cause: func(l *alertLab) { l.queueMessages(l.Broker, 3) }},
		{name: "stopped", alerts: "BrokerDown", cause: func(l *alertLab) { l.stopAndWait(l.Broker) }},
		{name: "cordoned", alerts: "NoNodeAcceptsClients NodeStaysCordoned", cause: func(l *alertLab) { l.cordon.Set(false, false) }},
		{name: "burst", alerts: "MessagesDropped", settings: []string{"max_offline_messages = 1"}, cause: func(l *alertLab) { l.queueMessages(l.Broker, 3) }},
		{name: "job lost", alerts: "MessagesLost", cause: (*alertLab).loseJob},
		{name: "no worker", alerts: "GroupNearlyFull GroupWithoutMembers", cause: (*alertLab).fillGroup},
		{name: "hung worker", alerts: "GroupBacklogGrows GroupMemberStalled", continues: true, cause: (*alertLab).hangWorker},
		{name: "dead letter", alerts: "GroupHasDeadLetters MessagesLost", cause: func(l *alertLab) {
			l.check(l.meta.PutGroup(l.t.Context(), nil, new(groupinfo.NewDeclaration(groupinfo.Key{Name: "g", Filter: "jobs"}))))
			l.loseJob()
			l.awaitMetric("group_dead_letters")
		}},
		{name: "too many dead letters", alerts: "GroupHasDeadLetters GroupStopped MessagesLost", settings: []string{
			"max_dead_letters = 1",
		}, cause: func(l *alertLab) {
			l.check(l.meta.PutGroup(l.t.Context(), nil, new(groupinfo.NewDeclaration(groupinfo.Key{Name: "g", Filter: "jobs"}))))
			l.loseJob()
			l.awaitMetric("group_dead_letters_full")
		}},
		{name: "interrupted worker", alerts: "GroupHasDeadLetters GroupJobsUnconfirmed", cause: (*alertLab).interruptWorker},
		{name: "sink", alerts: "SinkUnavailable", cause: func(l *alertLab) { addBrokenSink(l.t, l.Broker) }},
		{name: "failing worker", alerts: "GroupWorkerFailing", cause: (*alertLab).failWorker},
		{name: "failing jobs", alerts: "GroupJobsFailing", cause: func(l *alertLab) { l.failJobs(groupinfo.FewFailures) }},
		{name: "one bad job", continues: true, cause: func(l *alertLab) { l.failJobs(1) }},
		{name: "paused group", alerts: "GroupStaysPaused", cause: (*alertLab).fillPausedGroup},
		{name: "webhook", alerts: "LoginsFailBehindBroker", continues: true, settings: webhookLines(hangUp.URL), cause: logIn},
		{name: "database", alerts: "LoginsFailBehindBroker", continues: true, cause: logIn, settings: []string{
			"allow_anonymous = off", "plugins.vmq_diversity = on", "vmq_diversity.auth_redis.enabled = on", "vmq_diversity.database_timeout = 100",
			"vmq_diversity.redis.host = 127.0.0.1", "vmq_diversity.redis.port = " + strings.TrimPrefix(hangUp.URL, "http://127.0.0.1:"),
		}},
		{name: "crowded", alerts: "ConnectionsRefused", continues: true, settings: []string{"listener.tcp.default.max_connections = 1"}, cause: func(l *alertLab) {
			logIn(l)
			l.dial().write(&packet.Connect{Version: packet.V311, ClientID: "second"})
			l.awaitMetric("listener_connections_refused")
		}},
		{name: "files", alerts: "AuthFileUnusable CertificateExpiring CertificateUnusable", settings: []string{
			"listener.ssl.s = 127.0.0.1:0", "listener.ssl.certfile = " + cert, "listener.ssl.keyfile = " + key, "plugins.vmq_acl = on", "vmq_acl.acl_file = " + acl,
		}, cause: func(l *alertLab) {
			writeFile(l.t, key, "broken\n")
			writeFile(l.t, acl, "broken\n")
			l.Reload()
		}},
		{name: "memory short", alerts: "MemoryShort", cause: func(l *alertLab) {
			l.heap.used.Store(l.budget.Bytes() / 3 * 2)
			l.awaitMetric("memory_pressure")
		}},
		{name: "memory used up", alerts: "MemoryShort NoNodeAcceptsClients NodeNotReady", cause: func(l *alertLab) {
			l.heap.used.Store(l.budget.Bytes())
			l.awaitMetric("memory_pressure")
		}},
		{name: "disk low", alerts: "DiskSpaceLow", cause: func(l *alertLab) { l.disk.usedGiB.Store(95) }},
		{name: "backlog", alerts: "BacklogFillsDisk", settings: []string{
			"message_store.min_free_space = 51199MB", "message_store.reserved_space = 2MB",
		}, cause: func(l *alertLab) {
			l.disk.usedGiB.Store(50)
			l.queueMessages(l.Broker, 0).publishPayload("jobs", make([]byte, 1<<20), false)
			l.awaitMetric("backlog_largest_bytes")
		}},
		{name: "disk full", alerts: "BrokerCannotWrite DiskSpaceLow NoNodeAcceptsClients NodeNotReady", cause: func(l *alertLab) {
			l.disk.usedGiB.Store(100)
			l.awaitMetric("message_store_unavailable")
		}},
		{name: "disk slow", alerts: "DiskSlow", continues: true, cause: func(l *alertLab) {
			l.disk.isNextSyncSlow.Store(true)
			l.queueMessages(l.Broker, 1)
		}},
		{
			name: "no majority", alerts: "BrokerWithoutMajority NoNodeAcceptsClients NodeNotReady PublishesRefused SecondCopyMissing", continues: true,
			cause: func(l *alertLab) {
				l.losePeer().write(&packet.Publish{QoS: 1, PacketID: 1, Topic: "jobs"})
				l.awaitMetric("mqtt_publish_error")
			},
		},
		{name: "silent partner", alerts: "BrokerWithoutMajority JobsWaitForOperator SecondCopyMissing", cause: (*alertLab).strandJob, settings: []string{
			"allow_publish_during_netsplit = on", "allow_register_during_netsplit = on",
		}},
		{name: "witness down", alerts: "BrokerWithoutMajority NoNodeAcceptsClients NodeNotReady WitnessUnreachable", cause: func(l *alertLab) {
			l.stopPeer(l.addPeer("cluster.role = witness"))
		}},
		{name: "witness without a pair", alerts: "NextFailureMayStopCluster", cause: func(l *alertLab) {
			l.addPeer("cluster.role = witness")
			poll.Until(l.t, "the weakness", func() bool {
				l.survival.Refresh(l.t.Context())
				return metric(l.Broker, "cluster_weakness") > 0
			})
		}},
		{name: "spool", alerts: "BrokerWithoutMajority MessagesWaitForNode", continues: true, settings: []string{
			"allow_publish_during_netsplit = on", "allow_register_during_netsplit = on", "message_store.copies = 1",
		}, cause: func(l *alertLab) {
			publisher := l.losePeer()
			for range 12 {
				publisher.publishPayload("jobs", make([]byte, 512<<10), false)
			}
		}},
	}
}

// Each shipped alert fires on the metrics of a real broker in its condition, and in no other condition.
func TestSystemAlertsFire(t *testing.T) {
	if _, err := exec.LookPath("promtool"); err != nil {
		t.Skip("needs promtool, of Debian's package prometheus")
	}
	var tested []string
	for _, c := range listAlertCases(t) {
		want := strings.Fields(c.alerts)
		tested = append(tested, want...)
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			l := newAlertLab(t, c.settings)
			before := l.scrape()
			c.cause(l)
			got := evaluateAlerts(t, before, l.scrape(), c.continues)
			if !slices.Contains(want, "DiskSlow") { // the machine's own disk may be slow
				got = slices.DeleteFunc(got, func(name string) bool { return name == "DiskSlow" })
			}
			if !slices.Equal(got, want) {
				t.Errorf("the alerts %v fire, want %v", got, want)
			}
		})
	}
	for _, m := range regexp.MustCompile(`alert: (\w+)`).FindAllStringSubmatch(readFile(t, filepath.Join(monitorDir, "alerts.yaml")), -1) {
		if !slices.Contains(tested, m[1]) {
			t.Errorf("no case makes %s fire", m[1])
		}
	}
}

// evaluateAlerts returns the sorted alerts that fire within 70 minutes after the metrics change from before to after.
func evaluateAlerts(t *testing.T, before, after string, continues bool) (fired []string) {
	type object = map[string]any
	rules, _ := filepath.Abs(filepath.Join(monitorDir, "alerts.yaml"))
	used, sample := readFile(t, rules), regexp.MustCompile(`(?m)^(\w+)\{(.*)\} (\S+)$`)
	old := map[string]float64{}
	for _, m := range sample.FindAllStringSubmatch(before, -1) {
		old[m[1]+m[2]], _ = strconv.ParseFloat(m[3], 64)
	}
	var series []object
	for _, m := range sample.FindAllStringSubmatch(after, -1) {
		from, step := old[m[1]+m[2]], 0.0
		to, _ := strconv.ParseFloat(m[3], 64)
		if continues && (!strings.Contains(after, "# TYPE "+m[1]+" gauge") || isRisingGauge(m[1])) {
			step = max(to-from, 0)
		}
		if strings.Contains(used, m[1]) {
			series = append(series, object{"series": m[1] + `{job="mqadmin",` + m[2] + "}", "values": fmt.Sprintf("%f+0x20 %f+%fx280", from, to, step)})
		}
	}
	query := object{"expr": `count by (alertname) (count_over_time(ALERTS{alertstate="firing"}[70m]))`, "eval_time": "75m"}
	test, _ := json.Marshal(object{
		"rule_files": []string{rules}, "evaluation_interval": "30s",
		"tests": []object{{"interval": "15s", "input_series": series, "promql_expr_test": []object{query}}},
	})
	// The query expects no result, so promtool lists the alerts as a difference.
	out, err := exec.CommandContext(t.Context(), "promtool", "test", "rules", tempFile(t, "test.yaml", string(test))).CombinedOutput()
	for _, m := range regexp.MustCompile(`alertname="(\w+)"`).FindAllStringSubmatch(string(out), -1) {
		fired = append(fired, m[1])
	}
	if err != nil && fired == nil {
		t.Fatalf("%v: %s", err, out)
	}
	return slices.Sorted(slices.Values(fired))
}

// alertLab is the broker of a case.
type alertLab struct {
	*Broker
	t        *testing.T
	disk     *adjustableFS
	heap     adjustableHeap
	settings []string
	url      string
}

type adjustableHeap struct{ used atomic.Int64 }

func (h *adjustableHeap) Used() int64                   { return h.used.Load() }
func (*adjustableHeap) Collect()                        {}
func (*adjustableHeap) NextCollection() <-chan struct{} { return nil }
func (*adjustableHeap) SetLimit(int64) int64            { return 0 }

// adjustableFS is a disk of 100 GiB.
type adjustableFS struct {
	vfs.FS
	usedGiB        atomic.Uint64
	isNextSyncSlow atomic.Bool
}

func (d *adjustableFS) GetDiskUsage(string) (vfs.DiskUsage, error) {
	used := d.usedGiB.Load() << 30
	return vfs.DiskUsage{TotalBytes: 100 << 30, UsedBytes: used, AvailBytes: 100<<30 - used}, nil
}

func (d *adjustableFS) delaySync(op errorfs.Op) error {
	isSync := op.Kind == errorfs.OpFileSync || op.Kind == errorfs.OpFileSyncData
	if isSync && strings.Contains(op.Path, "messages") && d.isNextSyncSlow.Swap(false) {
		<-time.After(600 * time.Millisecond)
	}
	return nil
}

type adjustableDisk struct {
	meta.Disk
	fs *adjustableFS
}

func (d adjustableDisk) FS() vfs.FS { return d.fs }

func newAlertLab(t *testing.T, settings []string) *alertLab {
	settings = append(openACL(t), settings...)
	l := &alertLab{t: t, disk: &adjustableFS{}, settings: append(settings, "distributed_cookie = a-cookie-of-some-length", "netsplit_grace = 500ms")}
	l.disk.FS = errorfs.Wrap(vfs.Default, errorfs.InjectorFunc(l.disk.delaySync))
	sys := operatingSystem()
	sys.Heap = &l.heap
	sys.Disk = adjustableDisk{sys.Disk, l.disk}
	cfg, err := config.Parse("test.conf", []byte(testConfig(t.TempDir())+strings.Join(l.settings, "\n")+"\n"), config.Options{})
	l.check(err)
	l.Broker = newBroker(t, logging.Options{}, Options{Config: cfg, System: sys})
	l.url = "http://" + addressOf(t, runBroker(t, l.Broker), "listener.http.default")
	l.awaitMetric("node_ready")
	return l
}

func (l *alertLab) check(err error) {
	l.t.Helper()
	if err != nil {
		l.t.Fatal(err)
	}
}

// scrape returns /metrics, with the series up that Prometheus adds.
func (l *alertLab) scrape() string {
	resp, err := httpCaller{l.t, l.url, http.Header{}}.open(l.t.Context(), http.MethodGet, "/metrics", "")
	if err != nil {
		return "up{} 0\n"
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	l.check(err)
	return string(text) + "up{} 1\n"
}

func (l *alertLab) dial() *client {
	return dialClient(l.t, "tcp", addressOf(l.t, l.Broker, "listener.tcp.default"))
}

func (l *alertLab) awaitMetric(name string) {
	poll.Until(l.t, name, func() bool { return metric(l.Broker, name) > 0 })
}

func (l *alertLab) stopAndWait(b *Broker) {
	address := addressOf(l.t, b, "listener.http.default")
	b.runState.requestStop()
	poll.Until(l.t, "the stop", func() bool {
		conn, err := net.Dial("tcp", address)
		return err != nil || conn.Close() != nil
	})
}

// queueMessages publishes to an offline session on the node owner, and returns the publisher.
func (l *alertLab) queueMessages(owner *Broker, n int) *client {
	c := dialClient(l.t, "tcp", addressOf(l.t, owner, "listener.tcp.default"))
	c.write(&packet.Connect{Version: packet.V311, ClientID: "away"})
	c.read()
	c.subscribe("jobs")
	c.nc.Close()
	poll.Until(l.t, "the disconnect", func() bool {
		info, _ := owner.queues.Info(message.SessionID{ClientID: "away"})
		return !info.OfflineSince.IsZero()
	})
	publisher := enter(l.t, l.Broker, "publisher", packet.Connect{CleanStart: true})
	for range n {
		publisher.publish("jobs")
	}
	return publisher
}

// loseJob ends the clean session of a worker that has a QoS 2 message in flight.
func (l *alertLab) loseJob() {
	worker := enter(l.t, l.Broker, "worker", packet.Connect{CleanStart: true})
	worker.write(&packet.Subscribe{PacketID: 1, Subscriptions: []message.Subscription{{Filter: "$share/g/jobs", QoS: 2}}})
	worker.read()
	enter(l.t, l.Broker, "publisher", packet.Connect{CleanStart: true}).write(&packet.Publish{QoS: 2, PacketID: 1, Topic: "jobs"})
	worker.read()
	worker.nc.Close()
	l.awaitMetric("queue_shared_message_lost")
}

// losePeer adds a second node with an offline session, and stops it. It returns a client of the first node.
func (l *alertLab) losePeer() *client {
	other := l.addPeer()
	defer l.stopPeer(other)
	return l.queueMessages(other, 0)
}

// strandJob adds a second node, which falls silent while it has a QoS 2 job.
func (l *alertLab) strandJob() {
	other := l.addPeer()
	l.check(other.meta.PutGroup(l.t.Context(), nil, new(groupinfo.NewDeclaration(groupinfo.Key{Name: "g", Filter: "jobs"}))))
	poll.Until(l.t, "the second copy", other.replica.IsCurrent)
	publisher := enter(l.t, other, "publisher", packet.Connect{CleanStart: true})
	publisher.write(&packet.Publish{QoS: 2, PacketID: 1, Topic: "jobs"})
	publisher.read()
	other.port.SetIsolated(true)
	l.t.Cleanup(func() { other.port.SetIsolated(false) })
	poll.Until(l.t, "the loss of the majority", func() bool { return !l.meta.Status().NetsplitSince.IsZero() })
	// When the netsplit begins, the node is not ready for a moment, and reports no stranded jobs.
	l.awaitMetric("node_ready")
	l.awaitMetric("cluster_stranded_jobs")
}

func (l *alertLab) addPeer(settings ...string) *Broker {
	other := serveBroker(l.t, slices.Concat(l.settings, settings, []string{"nodename = other@127.0.0.1"})...)
	name, _, _ := strings.Cut(l.name, "@")
	_, err := other.members.Joiner.Join(l.t.Context(), name+"@"+l.address, func(pb.JoinPhase, string) {})
	l.check(err)
	poll.Until(l.t, "the second node", func() bool { return metric(other, "node_ready") == 1 })
	return other
}

func (l *alertLab) stopPeer(other *Broker) {
	l.stopAndWait(other)
	poll.Until(l.t, "the netsplit", func() bool { return metric(l.Broker, "netsplit_detected") > metric(l.Broker, "netsplit_resolved") })
}
