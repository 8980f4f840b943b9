package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/test/clustertest"
)

// natsModule pins the version of nats-server, in a module file of its own.
const natsModule = "scripts/tools/nats.mod"

// BuildNATS compiles nats-server into dir and returns the path of the program.
func BuildNATS(ctx context.Context, dir string) (string, error) {
	root, err := clustertest.FindRoot(ctx)
	if err != nil {
		return "", err
	}
	module := filepath.Join(root, natsModule)
	if _, err := os.Stat(module); err != nil {
		return "", err
	}
	path, err := filepath.Abs(filepath.Join(dir, "nats-server"))
	if err != nil {
		return "", err
	}
	if r := clustertest.Run(ctx, "go", "-C", root, "build", "-modfile="+module, "-o", path, "github.com/nats-io/nats-server/v2"); r.Code != 0 {
		return "", errors.New(strings.TrimSpace(r.Stderr))
	}
	return path, nil
}

// natsCommand returns nats-server with MQTT at addr. Its MQTT needs JetStream, which keeps sessions in
// dir; messages of QoS 0 do not touch it.
func natsCommand(program, dir, addr string) (*exec.Cmd, error) {
	host, _, err := net.SplitHostPort(addr)
	if err != nil {
		return nil, err
	}
	conf := filepath.Join(dir, "nats.conf")
	lines := []string{
		"server_name: bench",
		fmt.Sprintf("listen: %q", net.JoinHostPort(host, "-1")), // its own protocol, on any free port
		fmt.Sprintf("mqtt { listen: %q }", addr),
		fmt.Sprintf("jetstream { store_dir: %q }", filepath.Join(dir, "jetstream")),
	}
	if err := writeLines(conf, lines...); err != nil {
		return nil, err
	}
	return exec.Command(program, "-c", conf), nil
}

// Suits reports whether a broker can be measured in the scenario. nats-server speaks MQTT 3.1.1 without
// shared subscriptions, and stores each message of a higher QoS.
func (sc Scenario) Suits(broker string) bool {
	s := sc.Spec
	return broker != NATS || s.Version == packet.V311 && s.QoS == 0 && s.Shape != Shared
}
