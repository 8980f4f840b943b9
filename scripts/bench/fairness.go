package main

import (
	"context"
	"fmt"
	"io"
	"os/exec"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

// FairnessName selects Fairness among the scenarios.
const FairnessName = "fairness"

const (
	// fairnessRate is the number of messages a second of the ordinary pair.
	fairnessRate = 1000
	// fairnessBound is the most that its p99 beside a flood may be of that alone.
	fairnessBound = 2.0
)

// FairnessRow is how long the messages of an ordinary pair take, alone and beside a publisher that
// sends as fast as it can. Times are those at which messages reached the subscriber's socket.
type FairnessRow struct {
	QoS           byte
	Alone, Beside time.Duration // p99
	Ratio, Bound  float64
	// Flood is the number of the other publisher's messages that arrived in a second.
	Flood float64
}

// priorities are programs that set the priority of clients: those of the pair get a processor at once,
// and those of the flood one that is idle. Else they would wait for each other longer than for the
// broker, as they do not where they have machines of their own.
type priorities struct{ pair, flood []string }

// newPriorities omits those that this process may not set.
func newPriorities(ctx context.Context) priorities {
	try := func(policy, level string) []string {
		if exec.CommandContext(ctx, "chrt", policy, level, "true").Run() != nil {
			return nil
		}
		return []string{"chrt", policy, level}
	}
	return priorities{pair: try("--fifo", "1"), flood: try("--idle", "0")}
}

// Fairness measures an ordinary pair, in turns alone and beside a flood.
func Fairness(ctx context.Context, l *Launcher, rounds int, t Times, out io.Writer) ([]FairnessRow, error) {
	server, err := l.Start(ctx, Ours)
	if err != nil {
		return nil, err
	}
	defer server.Stop()
	as := newPriorities(ctx)
	if as.pair == nil {
		fmt.Fprintln(out, "fairness: without root and chrt, the times are mostly those for which the clients wait for a processor")
	}
	var rows []FairnessRow
	for qos := range byte(2) {
		pair := Spec{
			Kind: Rate, Shape: Pair, QoS: qos, Publishers: 1, Subscribers: 1, Window: 100, Rate: fairnessRate, AtSocket: true,
			Version: packet.V311, Warmup: t.Warmup, Measure: t.Measure, Patience: 5 * time.Second, Address: server.Address, PID: server.PID(),
		}
		row, err := l.fairness(ctx, pair, as, rounds)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", FairnessName, err)
		}
		fmt.Fprintf(out, "fairness QoS %d: p99 of a pair %s beside a flood of %.0f messages a second, %s alone: %.1f ×, at most %.1f ×\n",
			row.QoS, row.Beside, row.Flood, row.Alone, row.Ratio, row.Bound)
		rows = append(rows, row)
	}
	return rows, nil
}

func (l *Launcher) fairness(ctx context.Context, pair Spec, as priorities, rounds int) (FairnessRow, error) {
	var alone, beside, ratios, floods []float64
	for range rounds {
		a, err := l.loadAs(ctx, as.pair, pair)
		if err != nil {
			return FairnessRow{}, err
		}
		b, flood, err := l.besideFlood(ctx, pair, as)
		if err != nil {
			return FairnessRow{}, err
		}
		alone, beside = append(alone, float64(a.P99)), append(beside, float64(b.P99))
		ratios, floods = append(ratios, float64(b.P99)/float64(max(a.P99, 1))), append(floods, float64(flood.Units)/flood.Seconds)
	}
	row := FairnessRow{QoS: pair.QoS, Bound: fairnessBound}
	p99, _ := middleOf(alone)
	row.Alone = time.Duration(p99).Round(time.Microsecond)
	p99, _ = middleOf(beside)
	row.Beside = time.Duration(p99).Round(time.Microsecond)
	row.Ratio, _ = middleOf(ratios)
	row.Flood, _ = middleOf(floods)
	return row, nil
}

// besideFlood measures the pair while another process floods the broker. The flood begins during the
// warm-up and ends after the measured time.
func (l *Launcher) besideFlood(ctx context.Context, pair Spec, as priorities) (got, flood Result, err error) {
	other := pair
	other.Kind, other.Measure = Flood, pair.Measure+time.Second
	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() (err error) {
		flood, err = l.loadAs(ctx, as.flood, other)
		return err
	})
	group.Go(func() (err error) {
		got, err = l.loadAs(ctx, as.pair, pair)
		return err
	})
	return got, flood, group.Wait()
}

// MarkdownFairness writes the table.
func MarkdownFairness(b *strings.Builder, rows []FairnessRow) {
	if len(rows) == 0 {
		return
	}
	b.WriteString("\n| a pair at 1,000 msg/s | p99 alone | p99 beside a flood | ratio | at most |\n|---|--:|--:|--:|--:|\n")
	for _, r := range rows {
		fmt.Fprintf(b, "| QoS %d | %s | %s | %.1f × | %.1f × |\n", r.QoS, r.Alone, r.Beside, r.Ratio, r.Bound)
	}
}
