package embeddedtest

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"sync/atomic"

	mqtt "github.com/mochi-mqtt/server/v2"

	"github.com/mqadmin/mqadmin/api/embedded"
	"github.com/mqadmin/mqadmin/api/embedded/internal/testenv"
	"github.com/mqadmin/mqadmin/internal/broker"
)

// Node is a member of a test cluster. Call Stop, Crash, Start, Restart, Cut and Heal on the goroutine of the test, because an
// error ends the test.
type Node struct {
	// Server is replaced by each Start.
	*embedded.Server
	// Name is the name of the node in the admin API.
	Name string
	// Address accepts MQTT over TCP, and AdminSocket is the path of the socket for the admin API. Both stay the same after a restart.
	Address, AdminSocket string

	cluster     *cluster
	settings    []string
	dataDir     string
	linkAddress string
	process     *process // nil while the node is down
}

// process is the environment of one Server.
type process struct {
	disk     freezableDisk
	accepted socketSet
	abort    func() // nil if the node has not started
	isSilent atomic.Bool
}

// Stop stops the node as planned. It does nothing if the node is down.
func (n *Node) Stop() {
	n.cluster.t.Helper()
	if n.process != nil {
		n.process = nil
		n.cluster.check("stopping "+n.Name, n.Close())
	}
}

// Crash ends the node as "kill -9" would. Its connections are closed without notice, and its directory keeps only what was
// written until then. Unlike in a real crash, its hooks still get OnDisconnect, OnStopped and Stop.
func (n *Node) Crash() {
	n.cluster.t.Helper()
	p := n.process
	if p == nil {
		return
	}
	image := n.dataDir + ".crash"
	p.isSilent.Store(true)
	n.cluster.network.setState(n.linkAddress, func(h *host) { h.isCrashed = true })
	thaw := p.disk.freeze()
	var copyErr error
	err := n.abort(func() {
		defer thaw()
		copyErr = copyStableDir(image, n.dataDir)
	})
	n.cluster.check("crashing "+n.Name, errors.Join(err, copyErr))
	n.cluster.check("crashing "+n.Name, replaceDir(n.dataDir, image))
}

// abort ends the Server without a planned stop. It calls meanwhile when the clients are disconnected.
func (n *Node) abort(meanwhile func()) error {
	p := n.process
	if p == nil {
		return nil
	}
	n.process = nil
	p.accepted.closeAll()
	if p.abort != nil {
		p.abort()
	}
	meanwhile()
	return dropAborted(n.Close())
}

// dropAborted removes broker.ErrAborted from a tree of joined errors.
func dropAborted(err error) error {
	if joined, ok := err.(interface{ Unwrap() []error }); ok {
		var rest []error
		for _, e := range joined.Unwrap() {
			rest = append(rest, dropAborted(e))
		}
		return errors.Join(rest...)
	}
	if errors.Is(err, broker.ErrAborted) {
		return nil
	}
	return err
}

// Start starts a node that is down, with its data and a new Server. If no node is down or cut off afterwards, Start returns
// when all are ready and have their second copies.
func (n *Node) Start() {
	n.cluster.t.Helper()
	if n.isRunning() {
		return
	}
	n.Stop() // an operator or the test has stopped the Server
	n.cluster.check("starting "+n.Name, n.launch())
	n.cluster.awaitRecovery()
}

// Restart calls Stop and Start.
func (n *Node) Restart() {
	n.cluster.t.Helper()
	n.Stop()
	n.Start()
}

// Cut closes the links between this node and all others, and prevents new ones until Heal. Clients still reach the node.
func (n *Node) Cut() {
	n.cluster.network.setState(n.linkAddress, func(h *host) { h.isCut = true })
}

// Heal ends a Cut, and then waits like Start.
func (n *Node) Heal() {
	n.cluster.t.Helper()
	n.cluster.network.setState(n.linkAddress, func(h *host) { h.isCut = false })
	n.cluster.awaitRecovery()
}

func (n *Node) isRunning() bool {
	if n.process == nil {
		return false
	}
	select {
	case <-n.Done():
		return false
	default:
		return true
	}
}

func (n *Node) launch() error {
	p := &process{}
	log := slog.New(slog.NewTextHandler(n.cluster.t.Output(), &slog.HandlerOptions{Level: p})).With("in", n.Name)
	n.Server, n.process = embedded.New(&mqtt.Options{Logger: log}, n.settings...), p
	n.cluster.network.setState(n.linkAddress, func(h *host) { h.isCrashed = false })
	env := &testenv.Hook{Prepare: func(sys *broker.System, abort func()) {
		p.abort = abort
		n.prepareSystem(sys, p)
	}}
	if err := errors.Join(n.AddHook(env, nil), n.cluster.setup(n.Server)); err != nil {
		return err
	}
	return n.Serve()
}

// Level implements slog.Leveler. The test's output gets the errors of a node, except for those of its abort.
func (p *process) Level() slog.Level {
	if p.isSilent.Load() {
		return slog.LevelError + 1
	}
	return slog.LevelError
}

func (n *Node) prepareSystem(sys *broker.System, p *process) {
	sys.Disk = p.disk.wrap(sys.Disk)
	dial, listen, listenAdmin := sys.Dial, sys.Listen, sys.ListenAdmin
	sys.Dial = func(ctx context.Context, network, address string) (net.Conn, error) {
		return n.cluster.network.connect(n.linkAddress, address, func() (net.Conn, error) { return dial(ctx, network, address) })
	}
	sys.Listen = func(network, address string) (net.Listener, error) {
		if address == n.Address { // the abort closes these connections, and a wrapper would slow them down
			return listen(network, address)
		}
		return p.accepted.track(listen(network, address))
	}
	sys.ListenAdmin = func(path, group string) (net.Listener, error) { return p.accepted.track(listenAdmin(path, group)) }
}
