package clustertest_test

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	mqtt "github.com/eclipse/paho.mqtt.golang"

	"github.com/mqadmin/mqadmin/internal/test/clustertest"
	"github.com/mqadmin/mqadmin/internal/test/kit/poll"
)

// TestSystemReadmeLosesNoWork changes no setting of the README's cluster. It counts from the records of the clients, because the
// broker's figures cannot show a job that was completed but never done.
func TestSystemReadmeLosesNoWork(t *testing.T) {
	t.Parallel()
	s := installFromReadme(t)
	if s == nil {
		return
	}
	const workers, consumers, deployments = "$share/billing/jobs/#", "jobs/invoice", 5
	var done, slow, absent lockedBuffer
	s.startPython(&slow, 1, "slow", consumers, "1")
	leave := s.startGo(&absent, 1, "absent", consumers)
	leave()
	burst := payloads("burst-", 50_000)
	s.publishJobs("jobs/invoice", burst)

	for round := range deployments + 1 {
		stops := []func(){
			s.startPython(&done, round, "python", workers, "2"),
			s.startJavaScript(&done, round+1, "javascript", workers, "2"),
			s.startGo(&done, round, "go", workers),
		}
		if round < deployments {
			s.awaitRecords(&done, min(countRecords(&done)+1000, len(burst)/2))
		} else {
			s.hosts[0].ok(t, "mqadmin group wait billing --empty --timeout 5m")
		}
		for _, stop := range stops {
			stop()
		}
	}
	s.expectRecorded("the workers", burst, &done, s.listDeadLetters())

	var careless lockedBuffer
	more := payloads("more-", 1000)
	s.publishJobs("jobs/reminder", more)
	stop := s.startPython(&careless, 1, "careless", workers) // the library's default is QoS 0
	s.awaitRecords(&careless, 25)
	stop()
	s.startGo(&careless, 0, "go", workers)
	s.hosts[0].ok(t, "mqadmin group wait billing --empty --timeout 5m")
	s.expectRecorded("the worker at QoS 0 and its successor", more, &careless, s.listDeadLetters())

	if losses := s.hosts[0].ok(t, "mqadmin losses show"); strings.Contains(losses, "queue_full") {
		t.Fatalf("a queue has dropped messages:\n%s", losses)
	}
	s.startGo(&absent, 0, "absent", consumers)
	for name, record := range map[string]*lockedBuffer{"the slow consumer": &slow, "the absent consumer": &absent} {
		s.awaitRecords(record, len(burst))
		s.expectRecorded(name, burst, record, nil)
	}
}

// readmeSite is the pair of the README, with its witness. Its clients are durable, and write a line to a record for each message that they have done.
type readmeSite struct {
	*reader
	t                             *testing.T
	python, node, modules, caFile string
}

// installFromReadme returns nil outside a lab, as newReader does.
func installFromReadme(t *testing.T) *readmeSite {
	skipShort(t)
	s := &readmeSite{t: t}
	var err error
	if s.python, err = clustertest.FindPaho(t.Context()); err != nil {
		t.Skip(err)
	}
	if s.node, s.modules, err = clustertest.FindNodeModule("mqtt"); err != nil {
		t.Skip(err)
	}
	if s.reader = newReader(t, 3); s.reader == nil {
		return nil
	}
	s.hosts[0].lab.install(t)
	for _, b := range readTutorial(t, "README.md") {
		if text := strings.Join(b.body, "\n"); strings.Contains(text, "broker init") || strings.Contains(text, "user add") {
			s.followBlock(t, s.findHosts(t, b)[0], b)
		}
	}
	s.caFile = s.workstation.file("home", "cluster", "ca.crt")
	return s
}

func (s *readmeSite) check(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

const subscribedLine = "subscribed\n"

func (s *readmeSite) startPython(record *lockedBuffer, host int, args ...string) (stop func()) {
	return s.startProgram(record, s.python, "testdata/readme/client.py", host, args)
}

func (s *readmeSite) startJavaScript(record *lockedBuffer, host int, args ...string) (stop func()) {
	return s.startProgram(record, s.node, "testdata/readme/client.js", host, args)
}

// startProgram returns when the client has subscribed. stop ends it in the middle of its work, as a deployment does.
func (s *readmeSite) startProgram(record *lockedBuffer, program, file string, host int, args []string) (stop func()) {
	before := strings.Count(record.String(), subscribedLine)
	cmd := exec.Command(program, append([]string{file, s.hosts[host%2].address(), s.caFile}, args...)...)
	cmd.Stdout, cmd.Stderr, cmd.Env = record, s.t.Output(), append(os.Environ(), "NODE_PATH="+s.modules)
	s.check(cmd.Start())
	stop = sync.OnceFunc(func() {
		cmd.Process.Signal(syscall.SIGTERM)
		cmd.Wait()
	})
	s.t.Cleanup(stop)
	s.awaitCount("subscriptions", before+1, func() int { return strings.Count(record.String(), subscribedLine) })
	return stop
}

func (s *readmeSite) startGo(record *lockedBuffer, host int, id, filter string) (stop func()) {
	client := s.connectGo(host, id, func(_ mqtt.Client, m mqtt.Message) {
		if strings.HasPrefix(filter, "$share/") {
			time.Sleep(time.Millisecond) // the work
		}
		fmt.Fprintf(record, "%s\n", m.Payload())
	})
	s.check(wait3(s.t.Context(), client.Subscribe(filter, 2, nil)))
	return func() { client.Disconnect(250) }
}

func (s *readmeSite) connectGo(host int, id string, onMessage mqtt.MessageHandler) mqtt.Client {
	ca, err := os.ReadFile(s.caFile)
	s.check(err)
	trust := &tls.Config{RootCAs: x509.NewCertPool()}
	trust.RootCAs.AppendCertsFromPEM(ca)
	client := mqtt.NewClient(mqtt.NewClientOptions().AddBroker("ssl://" + s.hosts[host%2].address() + ":8883").SetTLSConfig(trust).
		SetClientID(id).SetUsername("alice").SetPassword("secret").SetCleanSession(false).SetDefaultPublishHandler(onMessage))
	s.check(wait3(s.t.Context(), client.Connect()))
	s.t.Cleanup(func() { client.Disconnect(0) })
	return client
}

// publishJobs returns when all jobs are acknowledged.
func (s *readmeSite) publishJobs(topic string, jobs []string) {
	producer := s.connectGo(0, "producer of "+topic, nil)
	for part := range slices.Chunk(jobs, 200) {
		var tokens []mqtt.Token
		for _, job := range part {
			tokens = append(tokens, producer.Publish(topic, 2, false, job))
		}
		for _, token := range tokens {
			s.check(wait3(s.t.Context(), token))
		}
	}
}

func countRecords(record *lockedBuffer) int {
	text := record.String()
	return strings.Count(text, "\n") - strings.Count(text, subscribedLine)
}

func (s *readmeSite) awaitRecords(record *lockedBuffer, want int) {
	s.t.Helper()
	s.awaitCount("messages", want, func() int { return countRecords(record) })
}

func (s *readmeSite) awaitCount(what string, want int, count func() int) {
	s.t.Helper()
	ctx, cancel := context.WithTimeout(s.t.Context(), 5*time.Minute)
	defer cancel()
	s.check(poll.AwaitEvery(ctx, 50*time.Millisecond, func() error {
		if got := count(); got < want {
			return fmt.Errorf("the clients have recorded %d of %d %s", got, want, what)
		}
		return nil
	}))
}

func (s *readmeSite) listDeadLetters() []string {
	return strings.Fields(s.hosts[0].ok(s.t, "mqadmin dead-letter show --no-limit --jq '.dead_letters[].payload | @base64d'"))
}

func (s *readmeSite) expectRecorded(who string, sent []string, record *lockedBuffer, dead []string) {
	s.t.Helper()
	isKept := map[string]bool{}
	for _, job := range append(strings.Fields(record.String()), dead...) {
		isKept[job] = true
	}
	if lost := slices.DeleteFunc(slices.Clone(sent), func(job string) bool { return isKept[job] }); len(lost) > 0 {
		s.t.Errorf("%s: %d messages, such as %s, are neither done nor dead letters", who, len(lost), lost[0])
	}
	s.t.Logf("%s: %d sent, %d done, %d dead letters", who, len(sent), countRecords(record), len(dead))
}
