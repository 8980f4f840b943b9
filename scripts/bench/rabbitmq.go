package main

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"github.com/mqadmin/mqadmin/internal/test/clustertest"
	"github.com/mqadmin/mqadmin/internal/test/kit/machine"
)

// rabbitCluster is a replicatedCluster of RabbitMQ with quorum queues. It has its own Erlang port mapper and cookie, and so
// stays apart from any other RabbitMQ on the machine.
type rabbitCluster struct {
	processes
	mapper   processes // epmd, once it runs
	bin, dir string
	environ  []string
	version  string
}

// FindRabbitMQ returns the path of a rabbitmq-server that runs as the calling user.
func FindRabbitMQ() (string, error) {
	// Debian's rabbitmq-server on PATH is a script that starts the real program as the user rabbitmq. That user cannot write to the
	// temporary directory of the benchmark. Any other one on PATH, such as that of conda-forge, was put there on purpose.
	isDebian := func(path string) bool { return path == "/usr/sbin/rabbitmq-server" || path == "/sbin/rabbitmq-server" }
	path, err := exec.LookPath("rabbitmq-server")
	if err == nil && !isDebian(path) {
		return path, nil
	}
	if direct, err := exec.LookPath("/usr/lib/rabbitmq/bin/rabbitmq-server"); err == nil {
		return direct, nil
	}
	return path, err
}

func (l *Launcher) startRabbitMQ(ctx context.Context, dir string, size int) (_ replicatedCluster, err error) {
	if l.RabbitMQ == "" {
		return nil, fmt.Errorf("%w; put rabbitmq-server on PATH, or pass -rabbitmq", errNotInstalled)
	}
	c := &rabbitCluster{bin: filepath.Dir(l.RabbitMQ), dir: dir}
	defer func() {
		if err != nil {
			c.stop()
		}
	}()
	if err := c.startMapper(ctx); err != nil {
		return nil, err
	}
	// The nodes start one after the other. If nodes of RabbitMQ 3 start together, they may fail to form the Raft group that registers
	// client IDs, and one of them then refuses all MQTT clients.
	var names []string
	for i := range size {
		name := fmt.Sprintf("rabbit%d@localhost", i+1)
		names = append(names, name)
		if err := c.startNode(name, names); err != nil {
			return nil, err
		}
		if err := c.await(ctx); err != nil {
			return nil, err
		}
	}
	version, err := c.control(ctx, "version")
	c.version = strings.TrimSpace(string(version))
	return c, err
}

// startMapper prepares the environment of all Erlang programs, and starts epmd.
func (c *rabbitCluster) startMapper(ctx context.Context) error {
	address, err := machine.FreeAddress()
	if err != nil {
		return err
	}
	c.environ = append(os.Environ(),
		"PATH="+c.bin+string(os.PathListSeparator)+os.Getenv("PATH"),
		"HOME="+c.dir,
		"ERL_EPMD_ADDRESS=127.0.0.1",
		"ERL_EPMD_PORT="+cutPort(address),
		"ERL_AFLAGS=-kernel inet_dist_use_interface {127,0,0,1}",
		"RABBITMQ_CONF_ENV_FILE="+filepath.Join(c.dir, "none.conf"),
		"RABBITMQ_ADVANCED_CONFIG_FILE="+filepath.Join(c.dir, "none.config"),
	)
	if err := writeLines(filepath.Join(c.dir, ".erlang.cookie"), rand.Text()); err != nil {
		return err
	}
	program, err := exec.LookPath(filepath.Join(c.bin, "epmd"))
	if err != nil {
		program = "epmd"
	}
	cmd := exec.Command(program)
	cmd.Env = c.environ
	s, err := startServer("epmd", address, cmd)
	if err != nil {
		return err
	}
	c.mapper = processes{s}
	ctx, cancel := context.WithTimeout(ctx, startTime)
	defer cancel()
	return clustertest.Await(ctx, func() error { // otherwise a node would start a daemon that outlives the benchmark
		conn, err := net.Dial("tcp", address)
		if err != nil {
			return fmt.Errorf("waiting for epmd: %w", err)
		}
		return conn.Close()
	})
}

func (c *rabbitCluster) startNode(name string, members []string) error {
	free, err := machine.FreeAddresses(2)
	if err != nil {
		return err
	}
	mqtt, distribution, dir := free[0], free[1], filepath.Join(c.dir, name)
	settings := []string{
		"listeners.tcp = none",
		"distribution.listener.interface = 127.0.0.1",
		"mqtt.listeners.tcp.default = " + mqtt,
		"mqtt.durable_queue_type = quorum",
		fmt.Sprint("mqtt.prefetch = ", inflightLimit),
		"log.console = true",
		"log.console.level = warning",
		"log.file = false",
		"cluster_formation.peer_discovery_backend = classic_config",
	}
	for i, member := range members {
		settings = append(settings, fmt.Sprintf("cluster_formation.classic_config.nodes.%d = %s", i+1, member))
	}
	conf, plugins := filepath.Join(dir, "rabbitmq.conf"), filepath.Join(dir, "enabled_plugins")
	if err := writeLines(conf, settings...); err != nil {
		return err
	}
	if err := writeLines(plugins, "[rabbitmq_mqtt]."); err != nil {
		return err
	}
	cmd := exec.Command(filepath.Join(c.bin, "rabbitmq-server"), "-noinput")
	cmd.Env = append(slices.Clone(c.environ),
		"RABBITMQ_NODENAME="+name,
		"RABBITMQ_DIST_PORT="+cutPort(distribution),
		"RABBITMQ_CONFIG_FILE="+conf,
		"RABBITMQ_ENABLED_PLUGINS_FILE="+plugins,
		"RABBITMQ_MNESIA_BASE="+dir,
		"RABBITMQ_LOG_BASE="+dir,
		"ERL_CRASH_DUMP="+filepath.Join(dir, "erl_crash.dump"),
		"RABBITMQ_ALLOW_INPUT=true",      // the script then replaces itself with the node, whose CPU time is read
		"RABBITMQ_SCHEDULER_BIND_TYPE=u", // by default, all nodes would bind their first scheduler to the same core
	)
	s, err := startServer(name, mqtt, cmd)
	if err == nil {
		c.processes = append(c.processes, s)
	}
	return err
}

func cutPort(address string) string { return address[strings.LastIndexByte(address, ':')+1:] }

// control runs rabbitmqctl against the first node.
func (c *rabbitCluster) control(ctx context.Context, args ...string) ([]byte, error) {
	cmd := exec.CommandContext(ctx, filepath.Join(c.bin, "rabbitmqctl"), append([]string{"--quiet", "--node", c.processes[0].Name}, args...)...)
	var stderr strings.Builder
	cmd.Env, cmd.Stderr = c.environ, &stderr
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("rabbitmqctl %s: %w: %s", args[0], err, stderr.String())
	}
	return out, nil
}

func (c *rabbitCluster) describe() string { return "RabbitMQ " + c.version }

// verifyCopies checks that each subscriber has a quorum queue with a running replica on every node.
func (c *rabbitCluster) verifyCopies(ctx context.Context, s Spec, _ int64) error {
	out, err := c.control(ctx, "list_queues", "name", "type", "online", "--formatter", "json")
	if err != nil {
		return err
	}
	var queues []struct {
		Name, Type string
		Online     []string
	}
	if err := json.Unmarshal(out, &queues); err != nil {
		return fmt.Errorf("decoding the list of queues: %w", err)
	}
	if len(queues) != s.Subscribers {
		return fmt.Errorf("RabbitMQ has %d queues for %d subscribers", len(queues), s.Subscribers)
	}
	for _, q := range queues {
		if q.Type != "quorum" || len(q.Online) != len(c.processes) {
			return fmt.Errorf("%s is a %s queue with replicas on %v, not a quorum queue on all nodes", q.Name, q.Type, q.Online)
		}
	}
	return nil
}

func (c *rabbitCluster) stop() {
	c.processes.stop()
	c.mapper.stop()
}
