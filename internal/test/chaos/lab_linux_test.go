package chaos

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/mqadmin/mqadmin/internal/test/clustertest"
)

// envLab marks the process that runs a test inside new namespaces.
const envLab = "MQADMIN_CHAOS_LAB"

func isInLab() bool { return os.Getenv(envLab) != "" && os.Getpid() == 1 }

// isolate gives a command a network, mounts and processes of its own. They all disappear when it ends.
func isolate(cmd *exec.Cmd) *exec.Cmd {
	cmd.SysProcAttr = &syscall.SysProcAttr{
		Cloneflags: syscall.CLONE_NEWNET | syscall.CLONE_NEWPID, Unshareflags: syscall.CLONE_NEWNS, Pdeathsig: syscall.SIGKILL,
	}
	return cmd
}

// requireLab skips a test unless it was asked for and the machine can run it.
func requireLab(t *testing.T) {
	t.Helper()
	if *labRuns == 0 {
		t.Skip("takes minutes: run make chaos, or set -lab-runs")
	}
	probe := exec.CommandContext(t.Context(), "sh", "-c", "ip link add br0 type bridge && nft add table inet probe && nsenter --version")
	if out, err := isolate(probe).CombinedOutput(); err != nil {
		t.Skipf("needs root, namespaces, bridges, and the programs ip, nft and nsenter: %v %s", err, out)
	}
}

// runInLab executes the test again in new namespaces, with the same flags and some more.
func runInLab(t *testing.T, more ...string) {
	t.Helper()
	args := []string{"-test.run=^" + t.Name() + "$", "-test.v"}
	flag.Visit(func(f *flag.Flag) {
		if !strings.HasPrefix(f.Name, "test.") {
			args = append(args, "-"+f.Name+"="+f.Value.String())
		}
	})
	cmd := isolate(exec.CommandContext(t.Context(), os.Args[0], append(args, more...)...))
	cmd.Env = append(os.Environ(), envLab+"=1")
	t.Log("in its own namespaces:")
	out := t.Output()
	cmd.Stdout, cmd.Stderr = out, out
	if err := cmd.Run(); err != nil {
		t.Fatal(err)
	}
}

// lab is a cluster whose nodes each have a network namespace. A bridge connects them with each other and
// with this process, where the clients run.
type lab struct {
	*ring
	hosts []labHost // in the order of the nodes
}

// labHost is the network namespace of one node.
type labHost struct {
	name, address string
	bin           string // directory with scripts that run the programs on this host
}

// shell runs a command line in the namespaces of this process.
func shell(t *testing.T, format string, args ...any) {
	t.Helper()
	line := fmt.Sprintf(format, args...)
	if r := clustertest.Run(context.WithoutCancel(t.Context()), "sh", "-ec", line); r.Code != 0 {
		t.Fatalf("%s: exit code %d: %s%s", line, r.Code, r.Stdout, r.Stderr)
	}
}

// bridgeAddress is the address at which the nodes reach this process.
const bridgeAddress = "192.168.100.1"

// createBridge sets up the network of the lab. The names of namespaces are kept in /run.
func createBridge(t *testing.T) {
	t.Helper()
	shell(t, "mount -t tmpfs tmpfs /run; ip link set lo up; ip link add br0 type bridge; ip address add %s/24 dev br0; ip link set br0 up", bridgeAddress)
}

// newLab forms a cluster of the programs in a directory.
func newLab(t *testing.T, seed uint64, nodes int, programs string, settings ...string) *lab {
	t.Helper()
	l := &lab{}
	var configs []clustertest.Config
	for range nodes {
		configs = append(configs, l.addHost(t, programs, settings))
	}
	l.ring = formRing(t.Context(), t, seed, configs)
	return l
}

// addHost creates the namespace of the next node, and returns the configuration of that node.
func (l *lab) addHost(t *testing.T, programs string, settings []string) clustertest.Config {
	t.Helper()
	i := len(l.hosts)
	h := labHost{name: fmt.Sprint("n", i+1), address: fmt.Sprint("192.168.100.", 11+i), bin: t.TempDir()}
	shell(t, "ip netns add %[1]s; ip link add v%[1]s type veth peer name eth0 netns %[1]s; ip link set v%[1]s master br0 up", h.name)
	t.Cleanup(func() { shell(t, "ip link delete v%[1]s; ip netns delete %[1]s; ip neighbour flush dev br0", h.name) })
	shell(t, "%[1]s ip link set lo up; %[1]s ip address add %[2]s/24 dev eth0; %[1]s ip link set eth0 up", h.enter(), h.address)
	h.install(t, programs)
	l.hosts = append(l.hosts, h)
	return clustertest.Config{
		Bin: h.bin, Name: h.name + "@" + h.address, MQTT: h.address + ":8883", Cluster: h.address + ":44053", HTTP: "127.0.0.1:8888", Settings: settings,
	}
}

// enter returns the prefix of a command that runs on the host.
func (h labHost) enter() string { return "nsenter --net=/run/netns/" + h.name }

// install makes the host use the programs in a directory. The scripts end with exec, so that signals reach the broker.
func (h labHost) install(t *testing.T, programs string) {
	t.Helper()
	for _, name := range []string{"broker", "mqadmin"} {
		script := fmt.Sprintf("#!/bin/sh\nexec %s '%s' \"$@\"\n", h.enter(), filepath.Join(programs, name))
		if err := os.WriteFile(filepath.Join(h.bin, name), []byte(script), 0o755); err != nil {
			t.Fatal(err)
		}
	}
}

func (l *lab) hostOf(n *clustertest.Node) labHost { return l.hosts[slices.Index(l.nodes, n)] }

// dropPackets makes a node drop the incoming packets that match an nftables expression. The function that it
// returns removes the rule, and fails the test if the rule never applied.
func (l *lab) dropPackets(n *clustertest.Node, match string) (restore func()) {
	l.t.Helper()
	enter := l.hostOf(n).enter()
	l.h.add("FAULT %s drops %s", n.Name, match)
	endDisturbance := n.Disturb()
	shell(l.t, "%s nft 'add table inet fault; add chain inet fault in { type filter hook input priority 0; }'", enter)
	shell(l.t, "%s nft 'add rule inet fault in %s counter drop'", enter, match)
	return func() {
		defer endDisturbance()
		shell(l.t, "%[1]s nft list table inet fault | grep -q 'counter packets [1-9]'; %[1]s nft delete table inet fault", enter)
	}
}

// cut drops all packets from one node to another.
func (l *lab) cut(from, to *clustertest.Node) (restore func()) {
	endDisturbance, stopDropping := from.Disturb(), l.dropPackets(to, "ip saddr "+l.hostOf(from).address)
	return func() {
		stopDropping()
		endDisturbance()
	}
}
