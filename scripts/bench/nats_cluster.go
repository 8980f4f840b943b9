package main

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/mqadmin/mqadmin/internal/test/clustertest"
	"github.com/mqadmin/mqadmin/internal/test/kit/machine"
)

// natsStream is the JetStream stream in which nats-server keeps MQTT messages of QoS 1 and 2.
const natsStream = "$MQTT_msgs"

// natsStarter starts JetStream clusters whose MQTT streams have a replica on every node.
type natsStarter struct{ program, syncInterval string }

// natsCluster is a replicatedCluster of nats-server.
type natsCluster struct {
	processes
	version  string
	monitors []string // the addresses of the nodes' HTTP endpoints
	clients  []string // their addresses for the protocol of NATS
}

func (n natsStarter) start(ctx context.Context, dir string, size int) (_ replicatedCluster, err error) {
	if n.program == "" {
		return nil, errNotInstalled
	}
	free, err := machine.FreeAddresses(4 * size)
	if err != nil {
		return nil, err
	}
	mqtt, routes := free[:size], free[size:2*size]
	_, version, _ := strings.Cut(strings.TrimSpace(clustertest.Run(ctx, n.program, "--version").Stdout), ": v")
	c := &natsCluster{version: version, monitors: free[2*size : 3*size], clients: free[3*size:]}
	defer func() {
		if err != nil {
			c.stop()
		}
	}()
	for i := range size {
		name := fmt.Sprint("nats", i+1)
		conf := filepath.Join(dir, name+".conf")
		err := writeLines(conf,
			"server_name: "+name,
			fmt.Sprintf("listen: %q", c.clients[i]),
			fmt.Sprintf("http: %q", c.monitors[i]),
			fmt.Sprintf(`cluster { name: bench, listen: %q, routes: ["nats://%s"] }`, routes[i], strings.Join(routes, `", "nats://`)),
			fmt.Sprintf("jetstream { store_dir: %q, sync_interval: %q }", filepath.Join(dir, name), n.syncInterval),
			fmt.Sprintf("mqtt { listen: %q, stream_replicas: %d, max_ack_pending: %d }", mqtt[i], size, inflightLimit))
		if err != nil {
			return nil, err
		}
		s, err := startServer(name, mqtt[i], exec.Command(n.program, "-c", conf))
		if err != nil {
			return nil, err
		}
		c.processes = append(c.processes, s)
	}
	return c, c.await(ctx)
}

func (c *natsCluster) describe() string { return "nats-server " + c.version }

// verifyCopies waits until the stream on each node has had all messages.
func (c *natsCluster) verifyCopies(ctx context.Context, _ Spec, messages int64) error {
	return clustertest.Await(ctx, func() error {
		for i, monitor := range c.monitors {
			stored, err := countNATSMessages(ctx, monitor)
			if err != nil {
				return err
			}
			if stored < messages {
				return fmt.Errorf("%s has stored %d of %d messages", c.processes[i].Name, stored, messages)
			}
		}
		return nil
	})
}

// countNATSMessages returns the number of messages that a node has ever written to its files of natsStream.
func countNATSMessages(ctx context.Context, monitor string) (int64, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+monitor+"/jsz?streams=true&config=true", nil)
	if err != nil {
		return 0, err
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return 0, err
	}
	defer response.Body.Close()
	var report struct {
		Accounts []struct {
			Streams []struct {
				Name   string
				Config struct{ Storage string }
				State  struct {
					Last int64 `json:"last_seq"`
				}
			} `json:"stream_detail"`
		} `json:"account_details"`
	}
	if err := json.NewDecoder(response.Body).Decode(&report); err != nil {
		return 0, fmt.Errorf("decoding %s: %w", request.URL, err)
	}
	for _, account := range report.Accounts {
		for _, s := range account.Streams {
			if s.Name == natsStream && s.Config.Storage == "file" {
				return s.State.Last, nil
			}
		}
	}
	return 0, fmt.Errorf("%s lists no stream %s in files", request.URL, natsStream)
}
