package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"time"

	"github.com/mqadmin/mqadmin/internal/mqtt/loadgen"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/test/kit/machine"
)

// program is a kind of process whose instructions are counted.
type program string

const (
	brokerProgram   program = "broker"
	embeddedProgram program = "embedded"
)

// countedWork is a workload of a fixed size, in messages or connections.
type countedWork struct {
	name    string
	program program
	units   int
	spec    Spec
}

// listCountedWork returns the workloads. Each is large enough that the start and the idle work of its process hardly matter.
func listCountedWork() []countedWork {
	flow := func(shape loadgen.Shape, qos byte, publishers, subscribers int) Spec {
		return Spec{Kind: Flow, Shape: shape, QoS: qos, Publishers: publishers, Subscribers: subscribers, Window: 100}
	}
	return []countedWork{
		{"clean-pairs", brokerProgram, 100_000, flow(Pair, 1, 10, 10)},
		{"fan-in", brokerProgram, 100_000, flow(All, 1, 20, 1)},
		// With more publishers, jobs would wait for the members' windows, whose size depends on the speed of the machine.
		{"clean-group", brokerProgram, 40_000, flow(Shared, 1, 1, 5)},
		// Parallel connects would share their writes to the metadata, depending on the speed of the disk.
		{"connect", brokerProgram, 500, Spec{Kind: Connects, Parallel: 1}},
		{"embedded", embeddedProgram, 40_000, flow(Pair, 0, 10, 10)},
	}
}

// hangTime only ends a run that hangs. Valgrind makes a program about twenty times slower.
const hangTime = 5 * time.Minute

// fatalSignal ends a Go program at once, because its runtime leaves this real-time signal alone. The instructions of an orderly stop
// vary, and after SIGKILL cachegrind would write nothing.
const fatalSignal = syscall.Signal(34)

// instructionCounter runs programs under valgrind's cachegrind.
type instructionCounter struct {
	launcher *Launcher
	valgrind string
	// outputs is the directory for cachegrind's files, which have the count of each function.
	outputs string
}

// countProcess returns the instructions of a process that starts and does the work.
func (c *instructionCounter) countProcess(ctx context.Context, w countedWork) (int64, error) {
	ctx, cancel := context.WithTimeout(ctx, hangTime)
	defer cancel()
	output := filepath.Join(c.outputs, w.name+".cachegrind")
	server, err := c.startProgram(w.program, output)
	if err != nil {
		return 0, err
	}
	defer server.kill()
	if err := server.await(ctx, hangTime, login{Version: packet.V311, ID: "bench-await"}); err != nil {
		return 0, err
	}
	disconnect, err := w.run(ctx, server.Address)
	defer disconnect()
	if err != nil {
		return 0, fmt.Errorf("%w:\n%s", err, server.Output())
	}
	if err := server.cmd.Process.Signal(fatalSignal); err != nil {
		return 0, fmt.Errorf("%w:\n%s", err, server.Output())
	}
	select {
	case <-server.exited:
	case <-ctx.Done():
		return 0, fmt.Errorf("waiting for the process to stop: %w", ctx.Err())
	}
	text, err := os.ReadFile(output)
	if err != nil {
		return 0, err
	}
	return parseSummary(text)
}

func (c *instructionCounter) startProgram(p program, output string) (*Server, error) {
	address, err := machine.FreeAddress()
	if err != nil {
		return nil, err
	}
	plain := exec.Command(c.launcher.Self, HookedRole, Ours, address)
	if p == brokerProgram {
		dir, err := os.MkdirTemp(c.launcher.Dir, "count")
		if err != nil {
			return nil, err
		}
		l := Launcher{Bin: c.launcher.Bin, Settings: []string{"max_inflight_messages = 1000", "max_online_messages = -1", "max_offline_messages = -1"}}
		if plain, err = l.command(Ours, dir, address); err != nil {
			return nil, err
		}
	}
	args := []string{"--quiet", "--tool=cachegrind", "--cache-sim=no", "--fair-sched=yes", "--vgdb=no", "--cachegrind-out-file=" + output}
	cmd := exec.Command(c.valgrind, append(args, plain.Args...)...)
	// With one processor, no thread spins. The caller's settings for the garbage collector would change the count.
	cmd.Env = append(os.Environ(), "GOMAXPROCS=1", "GODEBUG=asyncpreemptoff=1", "GOGC=", "GOMEMLIMIT=")
	return startServer(string(p), address, cmd)
}

// run does the work, and checks that every message has arrived once. The clients stay connected until disconnect is called.
func (w countedWork) run(ctx context.Context, address string) (disconnect func(), err error) {
	s := w.spec
	s.Address, s.Version, s.Patience = address, packet.V311, hangTime
	switch s.Kind {
	case Connects:
		s.Connections = w.units
		conns, err := openMany(ctx, s)
		return func() { abortAll(conns) }, err
	case Flow:
		cfg := s.configureFlow()
		cfg.Count = int64(w.units)
		flow := loadgen.New(cfg)
		if err = flow.Connect(ctx); err == nil {
			flow.Start()
			err = flow.Wait(ctx, nil)
		}
		return func() { flow.Close() }, err
	default:
		return func() {}, nil
	}
}

// parseSummary returns the total of a file of cachegrind.
func parseSummary(text []byte) (int64, error) {
	_, summary, ok := bytes.Cut(text, []byte("\nsummary:"))
	if !ok {
		return 0, errors.New("the output of cachegrind has no summary")
	}
	var total int64
	if _, err := fmt.Sscan(string(summary), &total); err != nil {
		return 0, fmt.Errorf("reading the summary of cachegrind: %w", err)
	}
	return total, nil
}
