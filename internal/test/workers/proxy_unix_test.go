//go:build unix

package workers

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/mqadmin/mqadmin/api/client"
	"github.com/mqadmin/mqadmin/api/producer"
	apiworker "github.com/mqadmin/mqadmin/api/worker"
	"github.com/mqadmin/mqadmin/internal/test/kit/certtest"
	"github.com/mqadmin/mqadmin/internal/test/kit/machine"
	"github.com/mqadmin/mqadmin/internal/test/kit/manualtest"
)

const workersGuide = "../../../docs/guides/workers.md"

// readBlock returns the first code block of a section of the guide.
func readBlock(t *testing.T, section string) string {
	block := regexp.MustCompile("(?s)```\\w+\n(.*?)```").FindStringSubmatch(manualtest.Read(t, workersGuide+"#"+section))
	if block == nil {
		t.Fatalf("the section %s has no code", section)
	}
	return block[1]
}

// findProxy skips the test if the program is not installed.
func findProxy(t *testing.T, name string) string {
	for _, candidate := range []string{name, "/usr/sbin/" + name} {
		if program, err := exec.LookPath(candidate); err == nil {
			return program
		}
	}
	t.Skip(name + " is not installed")
	return ""
}

// startProxy runs nginx or haproxy with the configuration of the guide. changes are pairs of old and new texts.
func (p *pair) startProxy(t *testing.T, name string, changes ...string) client.Config {
	dir, ca := t.TempDir(), certtest.NewCA()
	address, err := machine.FreeAddress()
	must(t, err)
	certFile, keyFile := ca.Issue("proxy", certtest.Hosts("127.0.0.1")).Files(t)
	both, err := exec.CommandContext(t.Context(), "cat", certFile, keyFile).Output()
	must(t, err)
	must(t, os.WriteFile(filepath.Join(dir, "proxy.pem"), both, 0o600))
	must(t, os.Symlink(p.cluster.CAFile(), filepath.Join(dir, "ca.crt")))
	nodes := strings.Split(p.listAdminAddresses(t, 0), ",")
	config := strings.NewReplacer(append(changes,
		"192.168.100.120:8889", address, "192.168.100.123:8889", nodes[0], "192.168.100.124:8889", nodes[1],
		"/etc/proxy", dir, "mqtt.example.com", p.cluster.TLS.ServerName,
	)...).Replace(readBlock(t, name))
	if strings.Contains(config, "192.168.") {
		t.Fatal("the configuration has an address that this test does not replace")
	}
	file, args := filepath.Join(dir, "proxy.conf"), []string{"-db", "-f"}
	if name == "nginx" {
		for _, kind := range []string{"client_body", "proxy", "fastcgi", "uwsgi", "scgi"} {
			config += fmt.Sprintf("%s_temp_path %s;\n", kind, dir)
		}
		config = "daemon off; master_process off; pid nginx.pid; events {}\nhttp { access_log off;\n" + config + "}"
		args = []string{"-e", "stderr", "-p", dir, "-c"}
	}
	must(t, os.WriteFile(file, []byte(config), 0o600))
	startProcess(t, exec.Command(findProxy(t, name), append(args, file)...))
	await(t, callInterval/10, func() error {
		conn, err := new(net.Dialer).DialContext(t.Context(), "tcp", address)
		if err == nil {
			conn.Close()
		}
		return err
	})
	return client.Config{Address: address, CACert: ca.File(t)}
}

// TestSystemProxiesOfGuide sends a large and a small job through each proxy, while each node is down in turn.
func TestSystemProxiesOfGuide(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"nginx", "haproxy"} {
		t.Run(name, func(t *testing.T) {
			findProxy(t, name)
			p := installProductionPair(t)
			p.runAdmin(t, "group", "add", "name=billing", "topic=jobs/#")
			broker := p.startProxy(t, name)
			broker.Token = p.createKey(t, "api-key", "create", "role=worker", "groups=billing", "topics=jobs/#")
			p.workThroughProxy(t, broker)
		})
	}
}

func (p *pair) workThroughProxy(t *testing.T, broker client.Config) {
	ctx, stop := context.WithTimeout(t.Context(), patience)
	defer stop()
	log, sizes, ended := slog.New(slog.NewTextHandler(t.Output(), nil)), make(chan int, 100), make(chan error, 1)
	go func() {
		ended <- apiworker.Run(ctx, apiworker.Config{Broker: broker, Group: "billing", Logger: log}, func(_ context.Context, job *apiworker.Job) error {
			sizes <- len(job.Payload)
			return nil
		})
	}()
	defer func() {
		stop()
		must(t, <-ended)
	}()
	sender, err := producer.New(producer.Config{Broker: broker, Logger: log})
	must(t, err)
	defer sender.Close(ctx)
	exchange := func() {
		want := []int{10, 2 << 20}
		_, err := sender.PublishBatch(ctx, []producer.Job{{Topic: "jobs/a", Payload: make([]byte, want[1])}, {Topic: "jobs/a", Payload: make([]byte, want[0])}})
		must(t, err)
		for len(want) > 0 {
			select {
			case size := <-sizes:
				want = slices.DeleteFunc(want, func(each int) bool { return each == size })
			case <-ctx.Done():
				t.Fatalf("the jobs of the sizes %v have not arrived", want)
			}
		}
	}
	exchange()
	for _, n := range p.nodes {
		n.Kill()
		exchange()
		must(t, n.Start(t.Context()))
		p.awaitCopies(t)
	}
}
