package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/test/clustertest"
	"github.com/mqadmin/mqadmin/internal/test/kit/poll"
)

var starts = flag.Int("starts", 1, "how often three containers start at the same moment")

// network is a bridge in a namespace of its own, to which containers are attached.
type network struct {
	t     *testing.T
	ctx   context.Context
	image installed
	pid   int
	links int
}

// member is a container in a network.
type member struct {
	*exec.Cmd
	net              *network
	address, volumes string
	printed          output
	input            io.WriteCloser // a line when the network is there; its end starts the broker
}

// TestSystemClusterOfContainers: three containers with empty volumes that start at the same moment are one
// cluster each time.
func TestSystemClusterOfContainers(t *testing.T) {
	image := install(t)
	for i := range *starts {
		for name, test := range map[string]func(*network){"seeds": testSeeds, "compose": testCompose, "names": testNames, "helm": testHelm} {
			t.Run(name+strconv.Itoa(i), func(t *testing.T) { test(newNetwork(t, image)) })
		}
	}
}

func testSeeds(n *network) {
	n.startCluster(func(i int) []string {
		return []string{
			"BROKER_NODENAME=broker@" + address(i), "BROKER_LISTENER__VMQ__CLUSTERING=" + address(i) + ":44053",
			"BROKER_CLUSTER__SEEDS=10.1.1.1, 10.1.1.2, 10.1.1.3", "BROKER_DISTRIBUTED_COOKIE=0123456789abcdef",
		}
	}, "broker@10.1.1.1", "broker@10.1.1.2", "broker@10.1.1.3")
}

// vernemqVariables are those of every container that was set up for VerneMQ, and the cookie that it needs here.
var vernemqVariables = []string{
	"DOCKER_VERNEMQ_ACCEPT_EULA=yes", "DOCKER_VERNEMQ_ALLOW_ANONYMOUS=on", "DOCKER_VERNEMQ_DISTRIBUTED_COOKIE=0123456789abcdef",
}

// In Compose, all containers but the first name that one, by its service or by its address.
func testCompose(n *network) {
	hosts := n.writeHosts("10.1.1.1 vmq0\n")
	members := n.startCluster(func(i int) []string {
		return slices.Concat(vernemqVariables, [][]string{
			nil,
			{hosts, "DOCKER_VERNEMQ_COMPOSE=1", "DOCKER_VERNEMQ_DISCOVERY_NODE=vmq0"},
			{"DOCKER_VERNEMQ_DISCOVERY_NODE=10.1.1.1"},
		}[i])
	}, "VerneMQ@10.1.1.1", "VerneMQ@10.1.1.2", "VerneMQ@10.1.1.3")
	n.checkService(members)
}

// After a restart of the host, containers may have each other's addresses. With their DNS names as node
// names they are still one cluster.
func testNames(n *network) {
	names := []string{"VerneMQ@vmq0", "VerneMQ@vmq1", "VerneMQ@vmq2"}
	volumes := []string{n.t.TempDir(), n.t.TempDir(), n.t.TempDir()}
	for shift := range 2 {
		var table strings.Builder
		for i := range names {
			fmt.Fprintf(&table, "%s vmq%d\n", address((i+shift)%len(names)), i)
		}
		members := make([]*member, len(names))
		for i := range members {
			env := []string{n.writeHosts(table.String()), "DOCKER_VERNEMQ_NODENAME=vmq" + strconv.Itoa(i), "DOCKER_VERNEMQ_DISCOVERY_NODE=vmq0"}
			members[i] = n.create((i+shift)%len(names), volumes[i], append(env, vernemqVariables...))
			members[i].start()
		}
		n.awaitCluster(members, names)
		for _, m := range members {
			m.stop()
		}
	}
}

// The pods of VerneMQ's Helm chart differ only in their names. Its volumes are empty after a restart
// by default, so the first pod must return to the cluster of the others.
func testHelm(n *network) {
	var table string
	var names []string
	for i := range 3 {
		host := fmt.Sprintf("mq-%d.mq-headless.iot.svc.cluster.local", i)
		table += fmt.Sprintf("%s\t%s\tmq-%d\n", address(i), host, i)
		names = append(names, "VerneMQ@"+host)
	}
	hosts := n.writeHosts(table)
	variables := func(i int) []string {
		env := append([]string{
			hosts, "MOUNTS=vernemq/data vernemq/log", "MY_POD_NAME=mq-" + strconv.Itoa(i), "MY_POD_IP=" + address(i),
			"DOCKER_VERNEMQ_DISCOVERY_KUBERNETES=1", "DOCKER_VERNEMQ_LISTENER__TCP__LOCALHOST=127.0.0.1:1883",
			"DOCKER_VERNEMQ_KUBERNETES_LABEL_SELECTOR=app.kubernetes.io/name=vernemq,app.kubernetes.io/instance=mq",
		}, vernemqVariables...)
		for _, operation := range []string{"REGISTER", "PUBLISH", "SUBSCRIBE", "UNSUBSCRIBE"} {
			env = append(env, "DOCKER_VERNEMQ_ALLOW_"+operation+"_DURING_NETSPLIT=on")
		}
		return env
	}
	members := n.startCluster(variables, names...)
	n.checkService(members)
	first := members[0]
	first.run("mosquitto_pub", "-h", "127.0.0.1", "-t", "local", "-m", "a")
	if _, err := os.Stat(filepath.Join(first.volumes, "vernemq/data/mqadmin/meta")); err != nil {
		n.t.Errorf("the data is not in the chart's volume: %v", err)
	}

	first.stop()
	members[0] = n.create(0, n.t.TempDir(), variables(0))
	members[0].start()
	n.awaitCluster(members, names)
	members[0].expectRetained()
}

func address(i int) string { return fmt.Sprintf("10.1.1.%d", i+1) }

func newNetwork(t *testing.T, image installed) *network {
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	holder := exec.CommandContext(ctx, "unshare", "--net", "sleep", "infinity")
	t.Cleanup(func() {
		cancel()
		_ = holder.Wait()
	})
	if err := holder.Start(); err != nil {
		t.Fatal(err)
	}
	awaitNamespace(ctx, t, holder)
	n := &network{t: t, ctx: ctx, image: image, pid: holder.Process.Pid}
	n.run("ip", "link", "add", "br0", "type", "bridge")
	n.run("ip", "address", "add", "10.1.1.254/24", "dev", "br0")
	n.run("ip", "link", "set", "br0", "up")
	return n
}

// run runs a program outside of the containers, where a kubelet or a client would be, and returns its output.
func (n *network) run(words ...string) string {
	n.t.Helper()
	return n.runIn(n.pid, words)
}

func (n *network) runIn(pid int, words []string) string {
	n.t.Helper()
	r := clustertest.Run(n.ctx, "nsenter", append([]string{"--target=" + strconv.Itoa(pid), "--mount", "--net"}, words...)...)
	if r.Code != 0 {
		n.t.Fatalf("%v: %s", words, r.Stderr)
	}
	return r.Stdout
}

// writeHosts returns the variable that gives a container these names.
func (n *network) writeHosts(table string) string {
	path := filepath.Join(n.t.TempDir(), "hosts")
	if err := os.WriteFile(path, []byte(table), 0o644); err != nil {
		n.t.Fatal(err)
	}
	return "HOSTS=" + path
}

// create attaches a container with the address number i to the network. Its broker waits for start.
func (n *network) create(i int, volumes string, env []string) *member {
	m := &member{net: n, address: address(i), volumes: volumes}
	m.Cmd = n.image.command(n.ctx, m.volumes, append([]string{"ADDRESS=" + m.address}, env...)...)
	m.Stdout, m.Stderr = &m.printed, &m.printed
	m.input = must(m.StdinPipe())
	if err := m.Start(); err != nil {
		n.t.Fatal(err)
	}
	n.t.Cleanup(func() { _ = m.Wait() }) // the end of the test's context has killed it
	awaitNamespace(n.ctx, n.t, m.Cmd)
	n.links++
	link := "to" + strconv.Itoa(n.links)
	hardware := fmt.Sprintf("02:00:00:00:00:%02d", i+1) // the others remember it for the address
	n.run("ip", "link", "add", link, "type", "veth", "peer", "name", "eth0", "address", hardware, "netns", strconv.Itoa(m.Process.Pid))
	n.run("ip", "link", "set", link, "master", "br0", "up")
	must(io.WriteString(m.input, "network\n"))
	return m
}

// startCluster starts one container for each name, all at once, and waits until they are one cluster.
func (n *network) startCluster(variables func(i int) []string, names ...string) []*member {
	members := make([]*member, len(names))
	for i := range members {
		members[i] = n.create(i, n.t.TempDir(), variables(i))
	}
	for _, m := range members {
		m.start()
	}
	n.awaitCluster(members, names)
	return members
}

func (n *network) awaitCluster(members []*member, names []string) {
	n.t.Helper()
	for _, m := range members {
		if err := poll.Await(n.ctx, func() error { return m.checkCluster(names) }); err != nil {
			n.t.Fatalf("%v\n%s", err, m.printed.text())
		}
	}
}

// checkService uses the ports and programs of VerneMQ's image on every member.
func (n *network) checkService(members []*member) {
	n.run("mosquitto_pub", "-h", members[0].address, "-q", "1", "-r", "-t", "state", "-m", "kept")
	for _, m := range members {
		m.expectRetained()
		for _, path := range []string{"/health/ping", "/health", "/metrics", "/status.json"} {
			n.run("curl", "--silent", "--show-error", "--fail", "--noproxy", "*", "http://"+m.address+":8888"+path)
		}
		n.run("curl", "--silent", "--show-error", "--noproxy", "*", "http://"+m.address+":8080/mqtt")
		if got := m.run("chroot", "--userspec=10000:10000", n.image.root, "/vernemq/bin/vernemq", "ping"); got != "pong\n" {
			n.t.Errorf("vernemq ping: %q", got)
		}
	}
}

func (m *member) start() {
	if err := m.input.Close(); err != nil {
		m.net.t.Fatal(err)
	}
}

func (m *member) stop() {
	if err := errors.Join(m.Process.Signal(syscall.SIGTERM), m.Wait()); err != nil {
		m.net.t.Fatalf("%v\n%s", err, m.printed.text())
	}
}

// run runs a program in the namespaces of the container.
func (m *member) run(words ...string) string {
	m.net.t.Helper()
	return m.net.runIn(m.Process.Pid, words)
}

// expectRetained fails unless the member has the message of checkService.
func (m *member) expectRetained() {
	m.net.t.Helper()
	if got := m.net.run("mosquitto_sub", "-h", m.address, "-t", "state", "-C", "1", "-W", "20"); got != "kept\n" {
		m.net.t.Errorf("%s has the retained message %q", m.address, got)
	}
}

// awaitNamespace waits until a process has left the network namespace of this one.
func awaitNamespace(ctx context.Context, t *testing.T, cmd *exec.Cmd) {
	t.Helper()
	err := poll.Await(ctx, func() error {
		own, err := os.Readlink("/proc/self/ns/net")
		if err != nil {
			return err
		}
		its, err := os.Readlink(fmt.Sprintf("/proc/%d/ns/net", cmd.Process.Pid))
		if err == nil && own == its {
			err = fmt.Errorf("%s has no namespace yet", cmd.Path)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}

// checkCluster returns an error unless the container serves, and its cluster has these members, all running.
func (m *member) checkCluster(names []string) error {
	if !strings.Contains(m.printed.text(), clustertest.ServingLine) {
		return fmt.Errorf("%s does not serve", m.address)
	}
	r := clustertest.Run(m.net.ctx, "nsenter", "--target="+strconv.Itoa(m.Process.Pid), "--mount", "--net",
		"chroot", "--userspec=10000:10000", "--groups=", m.net.image.root, "/usr/bin/mqadmin", "cluster", "show", "--check", "--format", "json")
	if r.Code != 0 {
		return fmt.Errorf("cluster show: %s", r.Stderr)
	}
	var view struct{ Table []struct{ Node string } }
	if err := json.Unmarshal([]byte(r.Stdout), &view); err != nil {
		return err
	}
	var got []string
	for _, row := range view.Table {
		got = append(got, row.Node)
	}
	if slices.Sort(got); !slices.Equal(got, names) {
		return fmt.Errorf("members %v, want %v", got, names)
	}
	return nil
}
