package simulation

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net"
	"strings"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/broker"
	"github.com/mqadmin/mqadmin/internal/cluster/peer"
	"github.com/mqadmin/mqadmin/internal/config"
	"github.com/mqadmin/mqadmin/internal/observe/logging"
)

// dataDir is the data_dir of every node.
const dataDir = "/var/lib/broker"

// Node is one host with a broker, or without while that is down. Only one goroutine at a time may start,
// stop or wipe it; the other methods may be called from any goroutine.
type Node struct {
	Name string
	// HasSeeds gives the node cluster.seeds with the addresses of all nodes at its next start.
	HasSeeds bool
	// IsWitness gives the node that role at its next start.
	IsWitness bool
	// IP is the address of the cluster port, and the source of the node's connections, from the next start on. Nil stands for 127.0.0.1.
	IP net.IP
	// Settings override those of the cluster from the next start on.
	Settings map[string]string
	// LoadTime is how long the node's next starts take to read the disk, in which it does not talk to other nodes.
	LoadTime time.Duration
	// AdjustSystem changes the environment of the node's next starts. It may be nil.
	AdjustSystem func(*broker.System)

	c       *Cluster
	number  int
	starts  int
	doom    doom
	offset  cadence.Offset
	disk    *Disk
	defects *defects
	meter   meter
	host    *endpoint
	running atomic.Pointer[process]
	// listening is the last process that has opened its admin API, which it does before it serves clients.
	listening atomic.Pointer[process]
	// renumbered counts the changes of the cluster port's address.
	renumbered atomic.Int32
	shutOut    atomic.Bool  // clients cannot connect
	clockAhead atomic.Int64 // offset of the wall clock in nanoseconds
}

// process is one run of a broker.
type process struct {
	b    *broker.Broker
	ctx  context.Context // ends with the process
	stop context.CancelFunc
	done chan struct{}
	err  error // of Run; written before done is closed
}

func (c *Cluster) node(number int) *Node {
	n := &Node{Name: fmt.Sprintf("n%d", number), HasSeeds: c.o.Seeds || c.o.ConfigFiles != nil, c: c, number: number}
	n.defects = &defects{schedule: c.Net.schedule, name: "disk of " + n.Name, syncTime: c.o.SyncTime, isSteady: c.o.HasSteadySyncs}
	files := vfs.NewCrashableMem()
	if c.o.NeverCrashes {
		files = vfs.NewMem()
	}
	n.disk = newDisk(files, n.defects)
	if c.o.ShiftsTasks {
		n.offset = cadence.Offset(c.Net.schedule.find("offset of " + n.Name).duration(time.Second))
	}
	return n
}

// ClientAddress is where clients connect.
func (n *Node) ClientAddress() string { return fmt.Sprintf("127.0.0.1:%d", 18830+n.number) }

// port is where other nodes connect.
func (n *Node) port() string {
	if n.IP != nil {
		return net.JoinHostPort(n.IP.String(), "44053")
	}
	return fmt.Sprintf("127.0.0.1:%d", 44100+n.number+100*int(n.renumbered.Load()))
}

// dialAsClient opens a connection to the node's MQTT listener.
func (n *Node) dialAsClient(ctx context.Context, clientID string) (*Conn, error) {
	if !n.shutOut.Load() {
		conn, err := n.c.Net.dial(ctx, n.c.clients, "client "+clientID, n.ClientAddress())
		if err != nil || !n.shutOut.Load() { // a partition may have delayed the connection for long
			return conn, err
		}
		_ = conn.Close()
	}
	return nil, &net.OpError{Op: "dial", Net: "tcp", Err: ErrRefused}
}

// config adds the addresses and directories of the simulation to the node's configuration file, if it has one.
func (n *Node) config() (*config.Config, error) {
	settings := map[string]string{
		"nodename": n.Name + "@127.0.0.1", "data_dir": dataDir, "run_dir": "/run/broker", "log_dir": "/var/log/broker",
		"listener.tcp.default": n.ClientAddress(), "listener.vmq.clustering": n.port(),
		"listener.http.default": fmt.Sprintf("127.0.0.1:%d", 8880+n.number),
		"shutdown_timeout":      "2s", "leveldb.maximum_memory": "8MB", "metadata.snapshot_min_bytes": "64KB",
		"http_modules":    "vmq_metrics_http,vmq_http_mgmt_api,vmq_status_http,vmq_health_http,vmq_http_v2_api", // the console would record charts
		"systree_enabled": "off",
		"log.audit":       "off", // it would be a file of this system
	}
	if n.HasSeeds {
		var seeds []string
		for _, o := range n.c.Nodes {
			seeds = append(seeds, o.port())
		}
		settings["cluster.seeds"] = strings.Join(seeds, ", ")
	}
	if n.IsWitness {
		settings["cluster.role"] = "witness"
	}
	files := n.c.o.ConfigFiles
	if files == nil {
		settings["allow_anonymous"] = "on"
	}
	maps.Copy(settings, n.c.o.Settings)
	maps.Copy(settings, n.Settings)
	if files == nil {
		return config.Default(config.Options{Flags: settings})
	}
	return config.Parse("/etc/broker/broker.conf", files[n.number-1], config.Options{Flags: settings})
}

// system returns the environment for the node's broker.
func (n *Node) system(host *endpoint, disk *Disk) *broker.System {
	n.starts++
	caller := fmt.Sprint(n.Name, " after start ", n.starts)
	isPortInUse := n.doom.failure == StartPortInUse
	listen := func(_, address string) (net.Listener, error) {
		if isPortInUse && address == n.ClientAddress() {
			return nil, errDoomed
		}
		return n.c.Net.listen(host, address)
	}
	return &broker.System{
		Disk:    disk,
		LockDir: func(string) (io.Closer, error) { return io.NopCloser(strings.NewReader("")), nil },
		Listen:  listen,
		ListenAdmin: func(string, string) (net.Listener, error) {
			return listen("unix", fmt.Sprintf("127.0.0.1:%d", 46100+n.number))
		},
		Dial: func(ctx context.Context, _, address string) (net.Conn, error) {
			ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
			defer cancel()
			conn, err := n.c.Net.dial(ctx, host, caller, address)
			if err != nil {
				return nil, err
			}
			return conn, nil
		},
		MaxWindowBytes: n.c.o.WindowBytes,
		Offset:         n.offset,
		DrawID:         n.c.Net.schedule.newGenerator("id of " + caller).bits,
		Secret:         func(string) peer.Secret { return secret() },
		WallClock:      func() time.Time { return time.Now().Add(time.Duration(n.clockAhead.Load())) },
	}
}

// Start starts the broker with the present disk, and returns when it serves clients.
func (n *Node) Start() error {
	err := n.startOnce()
	for i := 0; i < 2 && errors.Is(err, broker.ErrCopyUsed); i++ { // for the tail of the copy, and for all of it
		err = n.startOnce()
	}
	return err
}

func (n *Node) startOnce() error {
	if n.Running() {
		return errors.New("it runs already")
	}
	n.Stop() // cleans up after a broker that has ended by itself
	cfg, err := n.config()
	if err != nil {
		return err
	}
	log, err := logging.New(logging.Options{Console: "off"})
	if err != nil {
		return err
	}
	n.host = &endpoint{host: n.Name, ip: n.IP}
	log.Logger = slog.New(logs{h: n.c.History, host: n.host, level: n.c.o.Level.Level()})
	n.c.Net.booted(n.host)
	n.c.History.Add(n.Name, "start")
	if free := n.c.o.FreeSpace; free > 0 {
		n.SetDiskUsage(free, 2*free)
	}
	system, w := n.system(n.host, n.disk), &witness{n: n, host: n.host, placed: map[string]string{}}
	if n.c.o.CollectsEvidence {
		system.Observers = append(system.Observers, w)
		system.Tracer, system.OnLink = w, w.recordLink
	}
	if n.AdjustSystem != nil {
		n.AdjustSystem(system)
	}
	var p *process // nil while the broker opens; Run reports its first wait when the admin API is open
	b, err := n.open(broker.Options{Config: cfg, Logger: log, System: system, Reread: n.config, Waiting: func(string) { n.listening.Store(p) }})
	n.defects.suspended.Store(false)
	if err != nil {
		n.c.Net.kill(n.host, false)
		return errors.Join(err, log.Close())
	}
	ctx, stop := context.WithCancel(context.Background())
	p = &process{b: b, ctx: ctx, stop: stop, done: make(chan struct{})}
	n.meter.beginProcess(b.Parts())
	n.c.countLosses(n.host, b.Parts().Losses)
	if n.c.o.CollectsEvidence {
		w.attach(ctx, b.Parts())
	}
	serving := make(chan struct{})
	serves := func(text string) { // one that waits for its cluster says so first
		if strings.HasPrefix(text, "broker serves") {
			close(serving)
		}
	}
	n.c.wg.Go(func() {
		defer close(p.done)
		p.err = b.Run(ctx, serves)
		_ = log.Close()
	})
	if n.host.dead.Load() { // it has crashed while it was reading its disk
		stop()
		return errDoomed
	}
	select {
	case <-n.doom.crash:
		n.crashStart()
		stop()
		return errDoomed
	case <-serving:
		n.running.Store(p)
		n.c.History.Add(n.Name, "serves")
		return nil
	case <-p.done:
		stop()
		n.c.Net.kill(n.host, false)
		return errors.Join(errors.New("it ended at its start"), p.err)
	case <-time.After(patience):
		n.c.Net.kill(n.host, false)
		stop()
		return errors.New("it does not come to serving clients")
	}
}

// open is broker.New, which must come to an end.
func (n *Node) open(o broker.Options) (*broker.Broker, error) {
	type opened struct {
		b   *broker.Broker
		err error
	}
	done := make(chan opened, 1)
	n.c.wg.Go(func() {
		b, err := broker.New(o)
		time.Sleep(n.LoadTime)
		done <- opened{b, err}
	})
	select {
	case <-n.doom.crash:
		n.crashStart()
		r := <-done
		return r.b, r.err
	case r := <-done:
		return r.b, r.err
	case <-time.After(patience):
		return nil, errors.New("it does not come to reading its disk")
	}
}

// Running reports whether the broker runs.
func (n *Node) Running() bool {
	_, ok := n.Inspect()
	return ok
}

// Ended reports whether the broker has ended by itself, and with which error.
func (n *Node) Ended() (bool, error) {
	if p := n.running.Load(); p != nil && p.over() {
		return true, p.err
	}
	return false, nil
}

// over reports whether the broker has ended by itself, as one that has left.
func (p *process) over() bool {
	select {
	case <-p.done:
		return true
	default:
		return false
	}
}

// Parts are those of the running broker.
func (n *Node) Parts() broker.Parts { return n.running.Load().b.Parts() }

// Inspect returns the parts of the broker, or false if it does not run.
func (n *Node) Inspect() (broker.Parts, bool) {
	p := n.running.Load()
	if p == nil || p.over() {
		return broker.Parts{}, false
	}
	return p.b.Parts(), true
}

// Stop ends the broker in good order.
func (n *Node) Stop() {
	p := n.running.Load()
	if p == nil {
		return
	}
	n.c.History.Add(n.Name, "stop")
	p.stop()
	<-p.done
	n.c.Net.kill(n.host, false)
	n.running.Store(nil)
}

// FullName returns the name of the node in the cluster.
func (n *Node) FullName() string { return n.Name + "@127.0.0.1" }

// settled returns an error while the node has not caught up.
func (n *Node) settled() error {
	p, ok := n.Inspect()
	if !ok {
		return nil
	}
	st, running := p.Meta.Status(), 0
	for _, m := range p.Members.Directory.Show().GetMembers() {
		if m.GetRunning() {
			running++
		}
	}
	want := 0
	for _, o := range n.c.Nodes {
		if o.Running() {
			want++
		}
	}
	switch {
	case !st.Quorum || st.Provisional:
		return errors.New("no quorum")
	case running != want:
		return fmt.Errorf("sees %d of %d nodes", running, want)
	}
	return nil
}

// reopenFenced restarts the brokers that have ended because their copy was used, as the broker program does. A workload that
// collects evidence does that itself, because it has to record the restart.
func (c *Cluster) reopenFenced() {
	for _, n := range c.Nodes {
		if _, err := n.Ended(); errors.Is(err, broker.ErrCopyUsed) && !c.o.CollectsEvidence {
			if err := n.Start(); err != nil {
				c.T.Fatalf("reopening %s: %v\n%s", n.Name, err, c.History.About(60))
			}
		}
	}
}
