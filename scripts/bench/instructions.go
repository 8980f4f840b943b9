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

	"github.com/mqadmin/mqadmin/internal/base/cadence"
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

// listCountedWork returns the workloads. Each is large enough that the variation in the start of its process hardly matters.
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

// tally is the count of one process.
type tally struct {
	instructions int64
	// duration is that of the work, without the start.
	duration time.Duration
}

// baseline has the counts of two processes without work. The first ends after its start, and the second after idleTime.
type baseline struct{ started, idle tally }

// subtractFrom returns the instructions of a process without those of its start and of its periodic tasks. These run by the clock,
// so they take more instructions when a busy machine prolongs the work.
func (b baseline) subtractFrom(busy tally) int64 {
	perSecond := float64(max(b.idle.instructions-b.started.instructions, 0)) / b.idle.duration.Seconds()
	return busy.instructions - b.started.instructions - int64(perSecond*busy.duration.Seconds())
}

// idleTime is long enough for the periodic tasks to outweigh the difference between two starts.
const idleTime = 20 * time.Second

// countProcess returns the count of a process that starts and does the work.
func (c *instructionCounter) countProcess(ctx context.Context, w countedWork) (t tally, _ error) {
	ctx, cancel := context.WithTimeout(ctx, hangTime)
	defer cancel()
	output := filepath.Join(c.outputs, w.name+".cachegrind")
	server, err := c.startProgram(w.program, output)
	if err != nil {
		return t, err
	}
	defer server.kill()
	if err := server.await(ctx, hangTime, login{Version: packet.V311, ID: "bench-await"}); err != nil {
		return t, err
	}
	if err := sendBurst(ctx, server.Address); err != nil {
		return t, fmt.Errorf("%w:\n%s", err, server.Output())
	}
	began := time.Now()
	disconnect, err := w.run(ctx, server.Address)
	defer disconnect()
	if err != nil {
		return t, fmt.Errorf("%w:\n%s", err, server.Output())
	}
	t.duration = time.Since(began)
	if err := server.cmd.Process.Signal(fatalSignal); err != nil {
		return t, fmt.Errorf("%w:\n%s", err, server.Output())
	}
	select {
	case <-server.exited:
	case <-ctx.Done():
		return t, fmt.Errorf("waiting for the process to stop: %w", ctx.Err())
	}
	text, err := os.ReadFile(output)
	if err != nil {
		return t, err
	}
	t.instructions, err = parseSummary(text)
	return t, err
}

// sendBurst keeps a broker from returning its memory to the system, which it does after a few quiet seconds unless it has
// had many messages lately. An idle process would otherwise have garbage collections that a busy one does not have.
func sendBurst(ctx context.Context, address string) error {
	const messages = 5000
	c, err := dial(ctx, login{Address: address, Version: packet.V311, ID: "bench-burst", Patience: hangTime})
	if err != nil {
		return err
	}
	defer c.Abort()
	defer context.AfterFunc(ctx, c.Abort)()
	one := packet.Append(nil, c.Version, &packet.Publish{Topic: "burst"})
	if _, err := c.Write(packet.Append(bytes.Repeat(one, messages), c.Version, &packet.Pingreq{})); err != nil {
		return err
	}
	_, err = c.Expect(packet.TypePingresp)
	return err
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
	// With one processor, no thread spins. One garbage collection costs a tenth of a workload, and the garbage of the
	// periodic tasks would decide whether it happens.
	cmd.Env = append(os.Environ(), "GOMAXPROCS=1", "GODEBUG=asyncpreemptoff=1", "GOGC=off", "GOMEMLIMIT=")
	return startServer(string(p), address, cmd)
}

// run does the work, and checks that every message has arrived once. Without a kind of work, it waits for Spec.Measure.
// The clients stay connected until disconnect is called.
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
		cadence.Pause(ctx, s.Measure)
		return func() {}, ctx.Err()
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
