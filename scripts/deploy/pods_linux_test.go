package deploy

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"maps"
	"net/url"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	mqtt "github.com/eclipse/paho.mqtt.golang"

	"github.com/mqadmin/mqadmin/internal/test/clustertest"
	"github.com/mqadmin/mqadmin/internal/test/kit/certtest"
)

const password = "sesame"

// release is the chart with all its parts, whose pods are running.
type release struct {
	*kubelet
	pods []*pod
	ca   *certtest.CA
	hash string
}

// TestSystemChartBrokers starts brokers from what the chart renders, and restarts them as a rolling update would.
func TestSystemChartBrokers(t *testing.T) {
	need(t, "helm")
	t.Parallel()
	for replicas := 1; replicas <= 3; replicas++ {
		if replicas != 2 && !*isThorough {
			continue
		}
		t.Run(strconv.Itoa(replicas), func(t *testing.T) {
			installRelease(newKubelet(limitTime(t), t, objects{}), replicas).checkRollingUpdate()
		})
	}
}

func (r *release) checkRollingUpdate() {
	r.checkSettings()
	r.expectUnfinished(0)
	r.publishJobs(10)
	r.update(len(r.pods), "bob")
	r.expectUnfinished(10)
	r.doJobs("bob", 10)
	r.expectUnfinished(0)
	if _, err := r.connect(r.pods[0], "alice"); err == nil {
		r.t.Error("a user that the values no longer list can log in")
	}
}

// TestSystemChartScaling follows the guide from one replica to three, and back to two.
func TestSystemChartScaling(t *testing.T) {
	need(t, "helm")
	if !*isThorough {
		t.Skip("run make soak STEPS=chart")
	}
	r := installRelease(newKubelet(limitTime(t), t, objects{}), 1)
	r.publishJobs(10)
	r.update(2, "alice")
	r.update(3, "alice")
	r.removeLastPod()
	r.pods[0].mustExec("mqadmin", "set", "--all", "allow_register_during_netsplit=on", "allow_publish_during_netsplit=on",
		"allow_subscribe_during_netsplit=on", "allow_unsubscribe_during_netsplit=on")
	r.update(2, "alice")
	r.doJobs("alice", 10)
}

// TestSystemPlainManifest needs no helm.
func TestSystemPlainManifest(t *testing.T) {
	r := &release{kubelet: newKubelet(limitTime(t), t, parseObjects(t, readFile(t, "kubernetes.yaml")))}
	r.addSecret("mqadmin", map[string]string{"cookie": "0123456789abcdef", "password": password})
	first := r.startPod(0)
	c := first.spec.Containers[0]
	r.await(func() error { return first.check(c.StartupProbe) })
	if first.check(c.ReadinessProbe) == nil {
		t.Error("the first pod is ready without the others")
	}
	r.pods = []*pod{first, r.startPod(1), r.startPod(2)}
	r.awaitCluster()
	client, err := r.connect(r.pods[2], "alice")
	if err != nil {
		t.Fatal(err)
	}
	r.finish(client.Publish("any/topic", 1, false, "hello"))
	r.removeLastPod()
}

// removeLastPod removes a member, whose broker then ends. Kubernetes starts it again, but it must not join through its seeds.
func (r *release) removeLastPod() {
	last := len(r.pods) - 1
	r.pods[0].mustExec("mqadmin", "cluster", "remove", "node=broker@"+r.pods[last].address, "--yes")
	_ = r.pods[last].processes[0].Wait()
	r.pods = r.pods[:last]
	removed := r.startPod(last)
	r.await(func() error {
		if log := readFile(r.t, removed.locate("broker.log")); !strings.Contains(log, "broker serves") {
			return fmt.Errorf("the removed broker has not started:\n%s", log)
		}
		return nil
	})
	members := r.pods[0].mustExec("mqadmin", "cluster", "show")
	if strings.Contains(members, removed.address) || removed.check(removed.spec.Containers[0].ReadinessProbe) == nil {
		r.t.Fatalf("the removed pod is a member or ready:\n%s", members)
	}
	removed.mustExec("mqadmin", "node", "safe-to-stop")
}

func limitTime(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
	t.Cleanup(cancel)
	return ctx
}

func installRelease(k *kubelet, replicas int) *release {
	t, r := k.t, &release{kubelet: k, ca: certtest.NewCA()}
	cert, key := r.ca.Issue("broker").Files(t)
	r.addSecret("certificate", map[string]string{"tls.crt": readFile(t, cert), "tls.key": readFile(t, key)})

	file := filepath.Join(t.TempDir(), "passwords")
	cmd := exec.CommandContext(r.ctx, filepath.Join(clustertest.Bin(), "broker"), "passwd", "-c", file, "user")
	cmd.Stdin = strings.NewReader(password + "\n")
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	r.hash = strings.TrimPrefix(strings.TrimSpace(readFile(t, file)), "user:")

	r.applyValues(replicas, "alice")
	r.awaitCluster()
	r.awaitUser("alice")
	return r
}

// applyValues replaces the objects, and starts the pods that are missing. The cookie stays, as TestSystemChartOnAPIServer shows.
func (r *release) applyValues(replicas int, user string) {
	next := parseObjects(r.t, render(r.t, "--values=testdata/everything.yaml", "--set=replicaCount="+strconv.Itoa(replicas),
		fmt.Sprintf(`--set-json=definitions.users=[{"name": %q, "password_hash": %q}]`, user, r.hash)))
	if r.pods != nil {
		delete(next, "Secret/mqadmin-cookie")
	}
	maps.Copy(r.objects, next)
	for _, p := range r.pods {
		p.updateVolumes()
	}
	for i := len(r.pods); i < r.objects["StatefulSet/mqadmin"].Spec.Replicas; i++ {
		r.pods = append(r.pods, r.startPod(i))
	}
}

// update changes the values, and then restarts the former pods, the last one first.
func (r *release) update(replicas int, user string) {
	former := slices.Clone(r.pods)
	r.applyValues(replicas, user)
	r.awaitUser(user) // needs no restart
	r.awaitCluster()
	for i, p := range slices.Backward(former) {
		p.stop()
		if len(former) > 1 {
			r.pods[(i+1)%len(former)].awaitReady()
		}
		r.pods[i] = r.startPod(i)
		r.pods[i].awaitReady()
	}
	r.awaitCluster()
}

func (r *release) awaitCluster() {
	r.t.Helper()
	for _, p := range r.pods {
		p.awaitReady()
	}
	r.pods[0].mustExec("mqadmin", "cluster", "wait", "--timeout=3m", "--members="+strconv.Itoa(len(r.pods)))
}

func (r *release) awaitUser(name string) {
	r.t.Helper()
	r.await(func() error {
		out, err := r.pods[0].exec("mqadmin", "user", "show")
		if err == nil && !strings.Contains(out, name) {
			return fmt.Errorf("%s is not among the users:\n%s", name, out)
		}
		return err
	})
}

func (r *release) checkSettings() {
	p := r.pods[0]
	alone := map[bool]string{true: "on", false: "off"}[len(r.pods) == 2]
	for key, want := range map[string]string{
		"max_offline_messages": "1000000", "presence_events": "on", "max_inflight_messages": "30", "max_client_id_size": "200",
		"online_only_topics": "it's/#", "allow_publish_during_netsplit": alone,
	} {
		if out := p.mustExec("mqadmin", "show", key); !slices.Contains(strings.Fields(out), want) {
			r.t.Errorf("%s is not %s:\n%s", key, want, out)
		}
	}
	if out := p.mustExec("broker", "chkconfig"); strings.Contains(out, "warning") {
		r.t.Error(out)
	}
	if out, err := p.exec("mqadmin", "acl", "check", "user=alice", "topic=other", "access=write"); err == nil {
		r.t.Errorf("a topic without a rule is open: %s", out)
	}
	scraped := r.objects["ServiceMonitor/mqadmin"].Spec.Endpoints[0]
	if page, err := p.get(p.resolveService("mqadmin-nodes", scraped.Port), scraped.Path, ""); !strings.Contains(page, "vernemq_node_ready") {
		r.t.Errorf("the ServiceMonitor finds no metrics: %v", err)
	}
}

// expectUnfinished asks for the number of jobs as the example for KEDA does.
func (r *release) expectUnfinished(want int) {
	r.t.Helper()
	trigger := parseObjects(r.t, readFile(r.t, "keda.yaml"))["ScaledObject/billing-worker"].Spec.Triggers[0].Metadata
	target, err := url.Parse(trigger["url"])
	if err != nil {
		r.t.Fatal(err)
	}
	p := r.pods[0]
	address := p.resolveService(strings.TrimSuffix(target.Hostname(), ".default"), target.Port())
	if _, err := p.get(address, target.Path, ""); err == nil {
		r.t.Error("the API answers without a key")
	}
	key, err := p.runner.newCommand(p.spec.Containers[0], []string{"mqadmin", "api-key", "create", "role=viewer"}).Output()
	if err != nil {
		r.t.Fatal(err)
	}
	r.await(func() error {
		body, err := p.get(address, target.Path, strings.TrimSpace(string(key)))
		if err != nil {
			return err
		}
		var value any
		err = json.Unmarshal([]byte(body), &value)
		for name := range strings.SplitSeq(trigger["valueLocation"], ".") {
			fields, _ := value.(map[string]any)
			value = fields[name]
		}
		if fmt.Sprint(value) != strconv.Itoa(want) {
			return fmt.Errorf("%s is %v, want %d: %s", trigger["valueLocation"], value, want, body)
		}
		return err
	})
}

// connect logs in through the service, with TLS if the release has a certificate.
func (r *release) connect(p *pod, user string) (mqtt.Client, error) {
	options := mqtt.NewClientOptions().SetUsername(user).SetPassword(password).SetProtocolVersion(4).SetAutoReconnect(false)
	if r.ca == nil {
		options.AddBroker("tcp://" + p.resolveService("mqadmin", "mqtt"))
	} else {
		options.AddBroker("ssl://" + p.resolveService("mqadmin", "mqtts")).SetTLSConfig(&tls.Config{RootCAs: r.ca.Pool(), ServerName: "localhost"})
	}
	client := mqtt.NewClient(options)
	r.t.Cleanup(func() { client.Disconnect(0) })
	token := client.Connect()
	token.Wait()
	return client, token.Error()
}

func (r *release) finish(token mqtt.Token) {
	r.t.Helper()
	if !token.WaitTimeout(time.Minute) || token.Error() != nil {
		r.t.Fatalf("the broker has not acknowledged a packet: %v", token.Error())
	}
}

func (r *release) publishJobs(count int) {
	client, err := r.connect(r.pods[0], "alice")
	if err != nil {
		r.t.Fatal(err)
	}
	for i := range count {
		r.finish(client.Publish("jobs/invoice", 2, false, strconv.Itoa(i)))
	}
}

func (r *release) doJobs(user string, count int) {
	client, err := r.connect(r.pods[len(r.pods)-1], user)
	if err != nil {
		r.t.Fatal(err)
	}
	jobs := make(chan string, 2*count)
	r.finish(client.Subscribe("$share/billing/jobs/#", 2, func(_ mqtt.Client, m mqtt.Message) { jobs <- string(m.Payload()) }))
	for done := map[string]bool{}; len(done) < count; {
		select {
		case job := <-jobs:
			if done[job] {
				r.t.Errorf("the job %s has arrived twice", job)
			}
			done[job] = true
		case <-r.ctx.Done():
			r.t.Fatalf("only %d of %d jobs have arrived", len(done), count)
		}
	}
}
