package embedded_test

import (
	"bytes"
	"errors"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	mqtt "github.com/mochi-mqtt/server/v2"
	"github.com/mochi-mqtt/server/v2/packets"

	"github.com/mqadmin/mqadmin/api/embedded"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/test/kit/machine"
	"github.com/mqadmin/mqadmin/internal/test/kit/poll"
)

// runRole does not return.
func runRole(role string) {
	machine.FixDiskUsage()
	embedded.Main(map[string]func(*embedded.Server) error{
		"plain": nil,
		"echo": func(s *embedded.Server) error {
			err := s.Subscribe("ping", 1, func(_ *mqtt.Client, _ packets.Subscription, pk packets.Packet) {
				_ = s.Publish("pong", pk.Payload, false, 0)
			})
			return errors.Join(err, s.AddHook(&funcs{
				authenticate: func(cl *mqtt.Client, _ packets.Packet) bool { return cl.ID != "stranger" },
				acl:          func(*mqtt.Client, string, bool) bool { return true },
			}, nil))
		},
		"unsupported": func(s *embedded.Server) error { _ = s.AddHook(new(providesAll), nil); return nil },
		"option":      func(s *embedded.Server) error { s.Options.Capabilities.MaximumPacketSize = 100; return nil },
		"late error": func(s *embedded.Server) error {
			return errors.Join(s.Publish("a", nil, false, 0), errors.New("no database"))
		},
	}[role])
}

// process is the test program as "broker console".
type process struct {
	*exec.Cmd
	output              bytes.Buffer
	address, web, links string
	socket              string
}

func startProcess(t *testing.T, role string) *process {
	t.Helper()
	dir := t.TempDir()
	p := &process{address: freeAddress(t), web: freeAddress(t), links: freeAddress(t), socket: filepath.Join(dir, "admin.sock")}
	file := filepath.Join(dir, "broker.conf")
	must(t, os.WriteFile(file, []byte(strings.Join([]string{
		"nodename = process@127.0.0.1", "distributed_cookie = 0123456789abcdef", "listener.vmq.clustering = " + p.links,
		"listener.tcp.default = " + p.address, "listener.http.default = " + p.web, "plugins.vmq_passwd = off", "plugins.vmq_acl = off", "",
	}, "\n")), 0o600))
	self, err := os.Executable()
	must(t, err)
	p.Cmd = exec.CommandContext(t.Context(), self, "console", "--config", file, "--data-dir", dir, "--run-dir", dir, "--log-dir", dir)
	p.Env, p.Stdout, p.Stderr = append(os.Environ(), roleVariable+"="+role), &p.output, &p.output
	must(t, p.Start())
	t.Cleanup(func() { _ = p.Wait() })
	return p
}

func (p *process) awaitServing(t *testing.T) {
	t.Helper()
	poll.UntilNil(t, "the process serves", func() error {
		_, err := callMqadmin(t, p.socket, "cluster", "wait", "--members", "1")
		return err
	})
}

func (p *process) stop(t *testing.T) {
	t.Helper()
	_, err := callMqadmin(t, p.socket, "node", "stop", "--yes")
	if err = errors.Join(err, p.Wait()); err != nil {
		t.Fatalf("%v\n%s", err, &p.output)
	}
}

func TestMainRunsTheHooksOfSetup(t *testing.T) {
	if testing.Short() {
		t.Skip("slow; not with -short")
	}
	p := startProcess(t, "echo")
	p.awaitServing(t)
	poll.Until(t, "the hook decides", func() bool { return tryJoin(t, p.address, hello(packet.V5, "stranger")) == "CONNACK 0x86" })
	c := join(t, p.address, hello(packet.V5, "c"))
	must(t, errors.Join(c.Subscribe("pong", 0), c.Send(pub("ping", 0, 0))))
	expect(t, c, "pong=x")
	p.stop(t)
}

func TestMainFailsWithItsSetup(t *testing.T) {
	for role, want := range map[string]string{"unsupported": "OnPacketEncode", "option": "set max_message_size", "late error": "no database"} {
		p := startProcess(t, role)
		if _ = p.Wait(); p.ProcessState.ExitCode() != 1 || !strings.Contains(p.output.String(), want) {
			t.Errorf("%s: %v\n%s", role, p.ProcessState, &p.output)
		}
	}
}

func TestEmbeddedNodeJoinsAnOrdinaryOne(t *testing.T) {
	if testing.Short() {
		t.Skip("slow; not with -short")
	}
	p := startProcess(t, "plain")
	p.awaitServing(t)
	for _, path := range []string{"/debug/vars", "/debug/requests", "/debug/pprof/"} {
		if got := requestStatus(t, http.MethodGet, "http://"+p.web+path, ""); got != http.StatusNotFound {
			t.Errorf("%s has the status %d", path, got)
		}
	}
	s := newServer(t, quiet(), "nodename = app@127.0.0.1", "distributed_cookie = 0123456789abcdef", "cluster.seeds = "+p.links)
	c := join(t, serve(t, s, allow()), hello(packet.V5, "c"))
	must(t, c.Subscribe("a", 0))
	for _, step := range [][2]string{{"pub topic=a message=x", "a=x"}, {"session disconnect client-id=c", "DISCONNECT 0x98"}} {
		_, err := callMqadmin(t, p.socket, strings.Fields(step[0])...)
		must(t, err)
		expect(t, c, step[1])
	}
	must(t, s.Close())
	must(t, p.Process.Kill())
}
