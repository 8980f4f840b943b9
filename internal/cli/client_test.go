package cli

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/mqadmin/mqadmin/api/client"
	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/test/kit/certtest"
	"github.com/mqadmin/mqadmin/internal/test/kit/machine"
	"github.com/mqadmin/mqadmin/internal/test/kit/mqtttest"
	"github.com/mqadmin/mqadmin/internal/test/kit/poll"
)

func freeAddress(t *testing.T) string {
	t.Helper()
	address, err := machine.FreeAddress()
	if err != nil {
		t.Fatal(err)
	}
	return address
}

// TestClientFailsOver stops the broker that a connection of package client uses.
func TestClientFailsOver(t *testing.T) {
	ca := certtest.NewCA()
	certFile, keyFile := ca.Issue("broker").Files(t)
	config := client.Config{CACert: ca.File(t), ServerName: "localhost"}
	config.Cert, config.Key = ca.Issue("viewer", certtest.Unit("viewer")).Files(t)
	var nodes []*realNode
	var addresses []string
	for i := range 2 {
		addresses = append(addresses, freeAddress(t))
		n := newRealNode(t, i+1, "admin.listener = "+addresses[i], "admin.certfile = "+certFile, "admin.keyfile = "+keyFile, "admin.cafile = "+ca.File(t))
		n.start(t)
		nodes = append(nodes, n)
	}
	config.Address = strings.Join(addresses, ", ")
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	conn, err := client.Dial(ctx, config)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	for _, n := range nodes {
		var pong *pb.PingNodeResponse
		err := poll.Await(ctx, func() (err error) { // a call fails if it starts before the client notices the stop
			pong, err = pb.NewNodeServiceClient(conn).PingNode(ctx, &pb.PingNodeRequest{}, grpc.WaitForReady(true))
			return err
		})
		if err != nil || pong.GetNode() != n.name {
			t.Errorf("%q answered, want %s: %v", pong.GetNode(), n.name, err)
		}
		n.end(t)
	}
	if _, err := client.Dial(ctx, config); !errors.As(err, new(*client.UnreachableError)) {
		t.Errorf("without brokers: %v", err)
	}
}

// TestClientExample runs the example program of package client against a broker with one client.
func TestClientExample(t *testing.T) {
	if testing.Short() {
		t.Skip("builds a program; not with -short")
	}
	t.Parallel()
	mqtt := freeAddress(t)
	n := newRealNode(t, 1, "listener.tcp.example = "+mqtt)
	n.start(t)
	run(t, n, "cluster", "wait")
	nc, _, err := mqtttest.Join(t.Context(), mqtt, &packet.Connect{Version: packet.V311, ClientID: "sensor-17", CleanStart: true})
	if err != nil {
		t.Fatal(err)
	}
	defer nc.Close()
	home := t.TempDir()
	getenv := func(name string) string { return map[string]string{"XDG_CONFIG_HOME": home}[name] }
	var out strings.Builder
	if code := Run(t.Context(), []string{"mqadmin", "context", "add", "here", "socket=" + n.socket()}, System{Out: &out, Err: &out, Getenv: getenv}); code != 0 {
		t.Fatal(&out)
	}
	program := t.TempDir() + "/online.exe"
	if out, err := exec.CommandContext(t.Context(), "go", "build", "-o", program, "../../api/client/examples/online").CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	for name, args := range map[string][]string{
		"with a socket":  {program, "-socket", n.socket()},
		"with a context": {program},
	} {
		t.Run(name, func(t *testing.T) {
			cmd := exec.CommandContext(t.Context(), args[0], args[1:]...)
			cmd.Env = append(os.Environ(), "XDG_CONFIG_HOME="+home, "MQADMIN_CONTEXT=")
			if out, err := cmd.CombinedOutput(); err != nil || strings.TrimSpace(string(out)) != `"sensor-17" `+n.name {
				t.Errorf("%v: %s", err, out)
			}
		})
	}
}
