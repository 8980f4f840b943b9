package broker

import (
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/observe/logging"
	"github.com/mqadmin/mqadmin/internal/test/kit/poll"
)

// startHangingUp returns the address of a server that closes every connection after the request.
func startHangingUp(t *testing.T) string {
	server := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }))
	t.Cleanup(server.Close)
	return server.Listener.Addr().String()
}

// addBrokenSink adds a sink with one job, and waits for its outage.
func addBrokenSink(t *testing.T, b *Broker) {
	if out, notes := runAdmin(t, b, "", "sink", "add", "name=s", "topic=sink", "type=http", "url=http://"+startHangingUp(t)); out != "Done\n" {
		t.Fatal(out, notes)
	}
	runAdmin(t, b, "", "pub", "topic=sink", "message=job")
	poll.Until(t, "the outage", func() bool { return metric(b, "sink_unavailable") == 1 })
}

func TestClientsGetNoJobsOfASink(t *testing.T) {
	const jobs = 20
	bodies := make(chan string, 2*jobs)
	service := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if body, _ := io.ReadAll(r.Body); r.Method == http.MethodPost {
			bodies <- string(body)
		}
	}))
	defer service.Close()
	b := serveBroker(t, openACL(t)...)
	early := enter(t, b, "early", packet.Connect{CleanStart: true})
	early.subscribe("$share/s/jobs")
	_, notes := runAdmin(t, b, "", "sink", "add", "name=s", "topic=jobs", "type=http", "url="+service.URL)
	if !strings.Contains(notes, `has members, such as "early"`) {
		t.Errorf("sink add: %s", notes)
	}
	if out, notes := runAdmin(t, b, "sinks: [{name: s, topic: jobs, type: http, url: '"+service.URL+"'}]", "apply", "-f", "-"); !strings.Contains(out, "1 sink") {
		t.Fatal(out, notes)
	}

	late := enter(t, b, "late", packet.Connect{CleanStart: true})
	late.write(&packet.Subscribe{PacketID: 1, Subscriptions: []message.Subscription{{Filter: "$share/s/jobs", QoS: 1}, {Filter: "$share/other/x", QoS: 1}}})
	if got := late.read().(*packet.Suback).Reasons; got[0] != packet.NotAuthorized || got[1].Failed() {
		t.Errorf("the SUBACK has %v", got)
	}
	publisher := enter(t, b, "publisher", packet.Connect{CleanStart: true})
	for range jobs {
		publisher.publish("jobs")
	}
	poll.Until(t, "all jobs at the target", func() bool { return len(bodies) == jobs })
	if sent := metric(b, "worker_jobs_sent"); sent != jobs { // top and the console add them to the outgoing messages
		t.Errorf("worker_jobs_sent is %d, want %d", sent, jobs)
	}
}

func TestSecretsOfSinksAreInNoOutput(t *testing.T) {
	dir, address := t.TempDir(), startHangingUp(t)
	lines := []string{
		"log.audit = on",
		"http_module.console.auth.mode = noauth",
		"listener.http.default.http_modules = [console,vmq_status_http,vmq_metrics_http]",
	}
	logFile := filepath.Join(dir, "console.log")
	options := logging.Options{Console: "file", ConsoleFile: logging.File{Path: logFile}}
	b := runBroker(t, testBrokerWith(t, options, func() []string { return lines }, dir))
	key := "whsec_" + strings.Repeat(secretMarker, 2)
	web := "http://" + address + "/" + secretMarker + "?token=" + secretMarker
	files := " secret-file=" + tempFile(t, "secret", key) + " headers-file=" + tempFile(t, "headers", "Authorization: Bearer "+secretMarker)
	var shown strings.Builder
	run := func(input string, commands ...string) {
		for _, command := range commands {
			stdout, stderr := runAdmin(t, b, input, strings.Fields(command)...)
			expectNoMarker(t, command, stdout+stderr)
			shown.WriteString(stdout + stderr)
		}
	}
	run("", "sink add name=web topic=a type=http url="+web+files, "sink add name=web topic=a type=http parallel=2 url="+web,
		"sink add name=db topic=a type=postgres timeout=1s url=postgres://ann:"+secretMarker+"@"+address+"/iot", "pub topic=a message=job",
		"sink add name=stream topic=a type=kafka timeout=1s url=kafka://ann:"+secretMarker+"@"+address+","+address+"?sasl=scram-sha-512",
		"sink set name=web secret-file="+key, "sink set name=db url-file=postgres://ann:"+secretMarker+"@"+address)
	for _, mistake := range []string{
		"host=db password=" + secretMarker,
		"postgres://ann:" + secretMarker + "%zz@" + address,
		"ann:" + secretMarker + "@" + address,
	} {
		run(mistake, "sink set name=db url-file=-", "sink set name=stream url-file=-", "sink set name=web url-file=-",
			"sink set name=web secret-file=-", "sink set name=web headers-file=- --dry-run")
	}
	poll.Until(t, "all outages", func() bool { return metric(b, "sink_unavailable") == 3 })
	report := filepath.Join(dir, "report.tar.gz")
	run("sinks: []", "sink show --wide", "sink show -o api", "sink inspect web", "sink inspect db -o json", "sink test web", "sink test db",
		"sink inspect stream", "sink test stream",
		"group inspect web -o api", "doctor", "events", "audit show -o json", "metrics show", "export --omit-secrets", "diff -f - --prune",
		"node report --for 0 file="+report)
	for _, want := range []string{"secret: {keep: true}", "url: {keep: true}", "AddSink", "The target of the sink has been unavailable"} {
		if !strings.Contains(shown.String(), want) {
			t.Errorf("no command has printed %s", want)
		}
	}
	base := "http://" + addressOf(t, b, "listener.http.default")
	expectNoMarkerOnPages(t, base)
	for _, path := range []string{"/console/", "/console/groups", "/console/group?name=web", "/metrics"} {
		_, page := browse(t, http.DefaultClient, base+path)
		if expectNoMarker(t, path, page); strings.Contains(page, "EOF") == (path == "/metrics") {
			t.Errorf("%s: the console must show the error of the target, and the metrics must not", path)
		}
	}
	packed, err := os.ReadFile(report)
	if err != nil {
		t.Fatal(err)
	}
	expectNoMarker(t, "the report", inflate(t, string(packed)))
	expectNoMarker(t, "the log", readFile(t, logFile))
}

func TestSinkDoesNotBlockARestore(t *testing.T) {
	var posts atomic.Int64
	service := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPost {
			posts.Add(1)
		}
	}))
	defer service.Close()
	addSink := func(b *Broker) {
		runAdmin(t, b, "", "sink", "add", "name=s", "topic=jobs", "type=http", "url="+service.URL)
	}
	lost, file := serveBroker(t), filepath.Join(t.TempDir(), "backup")
	addSink(lost)
	runAdmin(t, lost, "", "sink", "pause", "name=s")
	runAdmin(t, lost, "", "pub", "topic=jobs", "message=job", "qos=2")
	runAdmin(t, lost, "", "backup", file)

	b := serveBroker(t)
	addSink(b)
	awaitWorker := func() {
		poll.Until(t, "the sink's worker", func() bool { return b.sessions.Connections() > 0 })
	}
	awaitWorker()
	if out, notes := runAdmin(t, b, "", "restore", file, "--format", "api", "--jq", ".changed"); out != "true\n" {
		t.Fatal(out, notes)
	}
	runAdmin(t, b, "", "sink", "resume", "name=s")
	poll.Until(t, "the restored job", func() bool { return posts.Load() == 1 })
	awaitWorker()
	if out, notes := runAdmin(t, b, "", "restore", file, "--format", "api", "--jq", ".changed"); out != "false\n" {
		t.Errorf("a second restore would repeat the job: %s%s", out, notes)
	}
}
