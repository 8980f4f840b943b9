package simulation_test

import (
	"flag"
	"fmt"
	"log/slog"
	"maps"
	"math"
	"os"
	"runtime/debug"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mqadmin/mqadmin/internal/test/simulation"
)

var (
	seeds      = flag.Uint64("seeds", 0, "number of random workloads to run")
	basicSeeds = flag.Uint64("basic-seeds", defaultSeeds, "number of basic workloads to run")
	firstSeed  = flag.Uint64("first-seed", 1, "the seed of the first workload")
	without    = flag.String("without", "", "kinds of faults and actions, and settings, that are removed from each plan, separated by commas")
	histories  = flag.String("history", "", "write the whole history of each failed seed to this path, with the seed appended")
	logLevel   = flag.String("logs", "", "show the brokers' logs of this level (warn, info, debug) in the trail of a failure")
)

// TestRandomWorkload runs the plan of each seed and checks the promises in DESIGN.md.
func TestRandomWorkload(t *testing.T) {
	if *seeds == 0 {
		t.Skip("runs in make soak, or with -seeds")
	}
	runSeeds(t, *seeds, newPlan)
}

// TestBasicWorkload runs the same clients and checks with one fault at a time.
func TestBasicWorkload(t *testing.T) { runSeeds(t, *basicSeeds, newBasicPlan) }

// runSeeds runs the plans of some seeds, and ends with one line for each seed that failed.
func runSeeds(t *testing.T, count uint64, draw func(seed uint64) plan) {
	defer debug.SetGCPercent(debug.SetGCPercent(400)) // the heap is small and most of it is garbage
	allowed, messages, wills := map[allowance]int{}, 0, 0
	var failures []string
	for seed := *firstSeed; seed < *firstSeed+count; seed++ {
		p := draw(seed)
		p.drop(strings.Split(*without, ","))
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			k := runPlan(t, p)
			if t.Failed() {
				failures = append(failures, fmt.Sprintf("seed %d failed: %s (%s)", seed, k.summary(), p.summary()))
			}
			if k == nil {
				return
			}
			for a, n := range k.allowed {
				allowed[a] += n
			}
			for _, p := range k.w.pubs {
				messages += len(p.sent)
			}
			wills += len(k.w.devices)
		})
	}
	t.Logf("%d workloads, %d messages, %d wills", count, messages, wills)
	for _, a := range slices.Sorted(maps.Keys(allowed)) {
		t.Logf("allowed %d times: %s", allowed[a], a)
	}
	if len(failures) > 0 {
		t.Errorf("%d of %d seeds failed; repeat one with -run %s/N$ -first-seed N -seeds 1 -count 10 -logs info\n%s",
			len(failures), count, t.Name(), strings.Join(failures, "\n"))
	}
}

// stallLimit is the real time after which a seed counts as hung. Virtual time stands still in a deadlock
// or a busy loop, so no timeout of the simulation would end it.
const stallLimit = 3 * time.Minute

// runPlan runs and checks one workload. It returns nil if the cluster could not be formed.
func runPlan(t *testing.T, p plan) (k *checker) {
	level := slog.LevelWarn
	if *logLevel != "" {
		if err := level.UnmarshalText([]byte(*logLevel)); err != nil {
			t.Fatalf("-logs: %v", err)
		}
	}
	defer time.AfterFunc(stallLimit, func() {
		debug.SetTraceback("all")
		panic(fmt.Sprintf("seed %d hangs; %v", p.seed, &p))
	}).Stop()
	// A failed bubble ends its test at once, so it gets a test of its own.
	t.Run("cluster", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			c := simulation.New(t, simulation.Options{
				Seed: p.seed, Nodes: p.nodes, Spare: p.count(actionJoin), Settings: p.settings, Level: level, LeaveTimeout: 20 * time.Second,
			})
			w := newWorkload(c, p)
			w.run()
			if k = w.verify(); len(k.findings) > 0 {
				t.Errorf("seed %d: %s\n%s", p.seed, k.summary(), k.explain())
				saveHistory(t, p.seed, c.History)
			}
		})
	})
	return k
}

// saveHistory writes all events to the file of the flag -history.
func saveHistory(t *testing.T, seed uint64, h *simulation.History) {
	if *histories == "" {
		return
	}
	if err := os.WriteFile(fmt.Sprint(*histories, seed), []byte(h.About(math.MaxInt)+"\n"), 0o644); err != nil {
		t.Error(err)
	}
}

// byKind returns the findings of each kind.
func (k *checker) byKind() map[findingKind][]finding {
	kinds := map[findingKind][]finding{}
	for _, f := range k.findings {
		kinds[f.kind] = append(kinds[f.kind], f)
	}
	return kinds
}

// summary lists the kinds of the findings with their numbers.
func (k *checker) summary() string {
	if k == nil || len(k.findings) == 0 {
		return "the cluster did not form, or a broker panicked"
	}
	var words []string
	for kind, findings := range k.byKind() {
		words = append(words, fmt.Sprintf("%s ×%d", kind, len(findings)))
	}
	slices.Sort(words)
	return strings.Join(words, ", ")
}

// explain prints the plan, the faults, the losses, and the first findings of each kind with the trail of one.
func (k *checker) explain() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%vfaults and actions:\n%slosses: %v\n", &k.w.plan, k.w.timeline.format(k.w.c.History), k.losses)
	kinds := k.byKind()
	for _, kind := range slices.Sorted(maps.Keys(kinds)) {
		for _, f := range kinds[kind][:min(len(kinds[kind]), 4)] {
			fmt.Fprintf(&b, "%s: %s\n", kind, f.text)
		}
		b.WriteString(formatTrail(k.w.c.History, kinds[kind][0]))
	}
	return b.String()
}

// formatTrail prints the events with the payload of a finding, and shortly before and after each of them
// the connections of its clients and the events of the nodes.
func formatTrail(h *simulation.History, f finding) string {
	const most, near = 60, 3 * time.Second
	events, isWill := h.Events(), strings.HasPrefix(string(f.kind), "will")
	hasPayload := func(e simulation.Event) bool {
		return f.payload != "" && strings.Contains(e.Text, f.payload) && (slices.Contains(f.clients, e.Who) || isWill)
	}
	var moments []time.Time
	for _, e := range events {
		if hasPayload(e) || isWill && e.Who == f.clients[0] {
			moments = append(moments, e.At)
		}
	}
	var lines []string
	for _, e := range events {
		isTraffic := strings.HasPrefix(e.Text, "PUB") || strings.HasPrefix(e.Text, "got t/") || strings.HasPrefix(e.Text, "got w/")
		isLog := slices.ContainsFunc([]string{"DEBUG", "INFO", "WARN", "ERROR"}, func(level string) bool { return strings.HasPrefix(e.Text, level) })
		isNode := e.Who == "test" || len(e.Who) == 2 && e.Who[0] == 'n' && !strings.Contains(e.Text, "part=raft")
		isNear := len(moments) == 0 || slices.ContainsFunc(moments, func(at time.Time) bool { return e.At.Sub(at).Abs() < near })
		if hasPayload(e) || isNear && (slices.Contains(f.clients, e.Who) && !isTraffic || isNode && (!isLog || *logLevel != "")) {
			lines = append(lines, "  "+h.Format(e)+"\n")
		}
	}
	if len(lines) > most && (*logLevel == "" || len(moments) == 0) {
		lines = slices.Concat(lines[:most/2], []string{"  …\n"}, lines[len(lines)-most/2:])
	}
	return strings.Join(lines, "")
}
