package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os/exec"
	"runtime"
	"strings"
	"sync/atomic"
	"time"

	mqtt "github.com/mochi-mqtt/server/v2"
	"github.com/mochi-mqtt/server/v2/listeners"
	"github.com/mochi-mqtt/server/v2/packets"

	"github.com/mqadmin/mqadmin/api/embedded"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/test/kit/machine"
)

// EmbeddingName selects Embedding among the scenarios.
const EmbeddingName = "embedding"

// HookedRole is the argument with which this program embeds a broker; see RunHooked.
const HookedRole = "hooked"

// The limits for a message through package embedded: its CPU time as a share of mochi's, and its allocations.
const (
	maxEmbeddedCPU         = 0.5
	maxEmbeddedAllocations = 3
)

// busyHook takes part in each step of a message, and does as little as possible.
type busyHook struct {
	mqtt.HookBase
	messages atomic.Uint64
	// mallocsBefore is the number of the process's allocations at the first message.
	mallocsBefore atomic.Uint64
}

func (*busyHook) Provides(method byte) bool {
	return method == mqtt.OnConnectAuthenticate || method == mqtt.OnACLCheck || method == mqtt.OnPublish || method == mqtt.OnPublished
}

func (*busyHook) OnConnectAuthenticate(*mqtt.Client, packets.Packet) bool { return true }

func (*busyHook) OnACLCheck(_ *mqtt.Client, topic string, _ bool) bool {
	return !strings.HasPrefix(topic, "secret/")
}

func (*busyHook) OnPublish(_ *mqtt.Client, pk packets.Packet) (packets.Packet, error) { return pk, nil }

func (h *busyHook) OnPublished(*mqtt.Client, packets.Packet) {
	if h.messages.Add(1) == 1 {
		h.mallocsBefore.Store(countMallocs())
	}
}

func countMallocs() uint64 {
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	return stats.Mallocs
}

// RunHooked serves with the same hook, listener and options on Mochi or on Ours, until ctx ends. It then prints the allocations
// of the process for one message.
func RunHooked(ctx context.Context, name, address string, out io.Writer) error {
	o := &mqtt.Options{Capabilities: mqtt.NewDefaultServerCapabilities(), Logger: slog.New(slog.DiscardHandler)}
	o.Capabilities.MaximumClientWritesPending = queueLimit
	var s interface {
		AddHook(mqtt.Hook, any) error
		AddListener(listeners.Listener) error
		Serve() error
		Close() error
	}
	if name == Mochi {
		s = mqtt.New(o)
	} else {
		s = embedded.New(o)
	}
	h := new(busyHook)
	err := errors.Join(s.AddHook(h, nil), s.AddListener(listeners.NewTCP(listeners.Config{ID: "bench", Address: address})), s.Serve())
	if err == nil {
		<-ctx.Done()
		fmt.Fprintln(out, float64(countMallocs()-h.mallocsBefore.Load())/float64(h.messages.Load()))
	}
	return errors.Join(err, s.Close())
}

// EmbeddingCost is the cost of one message.
type EmbeddingCost struct {
	CPU         time.Duration
	Allocations float64
}

// EmbeddingRow has the medians of the rounds.
type EmbeddingRow struct {
	Ours, Mochi EmbeddingCost
	Ratio       float64 // of the CPU times
}

// Embedding measures QoS 0 messages through package embedded and through mochi, in turns.
func Embedding(ctx context.Context, l *Launcher, rounds int, t Times, out io.Writer) (EmbeddingRow, error) {
	cpu, allocations := map[string][]float64{}, map[string][]float64{}
	var ratios []float64
	for round := range rounds {
		for _, name := range []string{Ours, Mochi} {
			cost, err := l.measureHooked(ctx, name, t)
			if err != nil {
				return EmbeddingRow{}, fmt.Errorf("%s: %s: %w", EmbeddingName, name, err)
			}
			cpu[name], allocations[name] = append(cpu[name], float64(cost.CPU)), append(allocations[name], cost.Allocations)
		}
		ratios = append(ratios, cpu[Ours][round]/cpu[Mochi][round])
	}
	findMedian := func(name string) EmbeddingCost {
		nanoseconds, _ := middleOf(cpu[name])
		count, _ := middleOf(allocations[name])
		return EmbeddingCost{time.Duration(nanoseconds).Round(10 * time.Nanosecond), count}
	}
	row := EmbeddingRow{Ours: findMedian(Ours), Mochi: findMedian(Mochi)}
	row.Ratio, _ = middleOf(ratios)
	fmt.Fprintf(out, "%-44s %s and %.1f allocations for each message, %.2f × the CPU time of mochi\n",
		EmbeddingName, row.Ours.CPU, row.Ours.Allocations, row.Ratio)
	return row, nil
}

func (l *Launcher) measureHooked(ctx context.Context, name string, t Times) (cost EmbeddingCost, _ error) {
	address, err := machine.FreeAddress()
	if err != nil {
		return cost, err
	}
	server, err := startServer(name, address, exec.Command(l.Self, HookedRole, name, address))
	if err != nil {
		return cost, err
	}
	var r Result
	if err = server.await(ctx, startTime, login{Version: packet.V311, ID: "bench-await"}); err == nil {
		r, err = l.load(ctx, Spec{
			Kind: Flow, Shape: Pair, Publishers: 10, Subscribers: 10, Window: 100, Version: packet.V311,
			Warmup: t.Warmup, Measure: t.Measure, Patience: 5 * time.Second, Address: address, PID: server.PID(),
		})
	}
	server.Stop()
	if err != nil {
		return cost, err
	}
	cost.CPU = time.Duration(r.PerUnits() / 100_000 * float64(time.Second))
	if _, err := fmt.Sscan(server.Output(), &cost.Allocations); err != nil {
		return cost, fmt.Errorf("reading the allocations from %q: %w", server.Output(), err)
	}
	return cost, nil
}

// MarkdownEmbedding writes the table for docs/guides/sizing.md#performance.
func MarkdownEmbedding(b *strings.Builder, r EmbeddingRow) {
	verdict := "met"
	if r.Ratio > maxEmbeddedCPU || r.Ours.Allocations > maxEmbeddedAllocations {
		verdict = "missed"
	}
	b.WriteString("\n| QoS 0 message with hooks | embedded | mochi | ratio | target |\n|---|---|---|---|---|\n")
	fmt.Fprintf(b, "| pair 10→10 | %s, %.1f allocations | %s, %.1f allocations | %.2f | %.1f × and %d allocations: %s |\n",
		r.Ours.CPU, r.Ours.Allocations, r.Mochi.CPU, r.Mochi.Allocations, r.Ratio, maxEmbeddedCPU, maxEmbeddedAllocations, verdict)
}
