// The command bench measures the CPU time, throughput, latency and memory of the broker, beside other brokers or another
// build. It prints the tables of docs/guides/sizing.md#performance.
//
// It runs package loadgen in a process of its own. The load is a closed loop, so that no broker has to drop messages.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/mqadmin/mqadmin/internal/test/clustertest"
)

// options are the command line.
type options struct {
	bin      string
	scenario string
	brokers  string
	rounds   int
	quick    bool
	count    bool
	markdown string
	environ  string
	against  string
	profiles string
	nats     string
	rabbitmq string
	running  []Running
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := role(ctx, os.Args[1:])
	stop()
	if err != nil && !errors.Is(err, flag.ErrHelp) {
		fmt.Fprintf(os.Stderr, "error: %v\n", err)
		os.Exit(1)
	}
}

// role runs this process as the measurement, or as one of its children.
func role(ctx context.Context, args []string) error {
	switch {
	case len(args) == 1 && args[0] == LoadRole:
		return RunLoad(ctx, os.Stdin, os.Stdout)
	case len(args) == 2 && args[0] == MochiRole:
		return RunMochi(ctx, args[1])
	case len(args) == 3 && args[0] == HookedRole:
		return RunHooked(ctx, args[1], args[2], os.Stdout)
	}
	var o options
	f := flag.NewFlagSet("bench", flag.ContinueOnError)
	f.StringVar(&o.bin, "bin", "", "`directory` with a broker that is built; without it, it is built")
	f.StringVar(&o.scenario, "scenario", "", "`regexp` of the scenarios to measure; empty for all")
	f.StringVar(&o.brokers, "brokers", "", "comma separated `names` out of broker, mochi, mosquitto, nats; empty for all")
	f.IntVar(&o.rounds, "rounds", 0, "`rounds` of each scenario; default 5, quick 3")
	f.BoolVar(&o.quick, "quick", false, "shorter runs")
	f.BoolVar(&o.count, "count", false, "only count instructions under valgrind, and fail above a ceiling")
	f.StringVar(&o.markdown, "markdown", "", "`file` to write the tables to")
	f.StringVar(&o.environ, "env", "", "comma separated `NAME=value` for our broker")
	f.StringVar(&o.against, "against", "", "`directory` with another build of our broker, with which alone -bin is compared")
	f.StringVar(&o.profiles, "profiles", "", "`directory` that keeps a CPU profile of each node for the selected targets")
	f.StringVar(&o.nats, "nats", "", "`path` of nats-server; without it, it is built")
	f.StringVar(&o.rabbitmq, "rabbitmq", "", "`path` of rabbitmq-server; without it, the installed one is used")
	f.Func("running", "also measure a broker that already runs on this machine, as `NAME=HOST:PORT,PID`; may be repeated", func(text string) error {
		r, err := ParseRunning(text)
		o.running = append(o.running, r)
		return err
	})
	if err := f.Parse(args); err != nil {
		return err
	}
	return run(ctx, o, os.Stdout)
}

// run measures. No process and no file of it is left when it returns.
func run(ctx context.Context, o options, out io.Writer) (err error) {
	want, err := regexp.Compile(o.scenario)
	if err != nil {
		return fmt.Errorf("-scenario: %w", err)
	}
	dir, err := os.MkdirTemp("", "mqadmin-bench-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	if o.count {
		return checkCeilings(ctx, o, dir, want, out)
	}
	times := OrdinaryTimes
	if o.quick {
		times = QuickTimes
	}
	isUnwanted := func(sc Scenario) bool { return !want.MatchString(sc.Name) }
	chosen := slices.DeleteFunc(Scenarios(times), isUnwanted)
	suite, err := prepare(ctx, o, comparesNATS(o, want, chosen), dir, out)
	if err != nil {
		return err
	}
	var b strings.Builder
	if err := measureDurable(ctx, suite, o, times, want, io.MultiWriter(out, &b)); err != nil {
		return errors.Join(err, writeTables(o.markdown, b.String()))
	}
	if o.against != "" {
		others := slices.DeleteFunc(BuildScenarios(times), isUnwanted)
		if b.Len()+len(others) == 0 {
			return fmt.Errorf("no scenario that compares builds matches %q", o.scenario)
		}
		return errors.Join(writeTables(o.markdown, b.String()), compareBuilds(ctx, suite, o, others))
	}
	var all []Measurement
	if len(chosen) > 0 {
		Header(out)
	}
	for _, group := range Groups(chosen) {
		got, err := suite.Run(ctx, group...)
		if err != nil {
			return err
		}
		for _, m := range got {
			m.Text(out, suite.Brokers)
		}
		all = append(all, got...)
	}
	growth, ratios, err := measureGrowth(ctx, suite, dir, o, want, out)
	if err != nil {
		return err
	}
	others, err := measureOthers(ctx, suite, times, want, out)
	if err != nil {
		return err
	}
	clusters, err := measureClusters(ctx, Cluster{Bin: suite.Launcher.Bin, NATS: suite.Launcher.NATS, Dir: dir, Log: out}, o, want)
	if err != nil {
		return err
	}
	if b.Len()+len(all)+len(growth)+len(ratios)+len(others)+len(clusters) == 0 {
		return fmt.Errorf("no scenario matches %q", o.scenario)
	}
	fmt.Fprintln(out)
	TextVerdicts(out, Verdicts(all))
	if len(all) > 0 {
		b.WriteString("\n")
		Markdown(&b, all, suite.Brokers)
	}
	MarkdownGrowth(&b, growth)
	MarkdownRatios(&b, ratios)
	b.WriteString(others)
	MarkdownCluster(&b, clusters)
	return errors.Join(writeTables(o.markdown, b.String()), CheckRatios(ratios))
}

// checkCeilings counts instructions, or says why this machine cannot.
func checkCeilings(ctx context.Context, o options, dir string, want *regexp.Regexp, out io.Writer) error {
	valgrind, reason := FindValgrind()
	if reason != nil {
		fmt.Fprintf(out, "skipped the count of instructions: %v\n", reason)
		return nil
	}
	l, err := newLauncher(ctx, o, dir)
	if err != nil {
		return err
	}
	return Ceilings{Launcher: l, Valgrind: valgrind, Profiles: o.profiles, Log: out}.Check(ctx, want.MatchString)
}

// writeTables writes the file of -markdown, if there is one.
func writeTables(file, tables string) error {
	if file == "" {
		return nil
	}
	return os.WriteFile(file, []byte(tables), 0o644)
}

// measureDurable measures the table of targets and, unless two builds are compared, the brokers that replicate.
// It writes the finished rows even if another one fails.
func measureDurable(ctx context.Context, s *Suite, o options, t Times, want *regexp.Regexp, tables io.Writer) error {
	runner := GoalRunner{Launcher: s.Launcher, Against: o.against, Profiles: o.profiles, Rounds: s.Rounds, Log: s.Log}
	goals, goalsErr := runner.Run(ctx, Goals(t), want.MatchString)
	MarkdownGoals(tables, goals)
	if ctx.Err() != nil || o.against != "" {
		return goalsErr
	}
	replicated := Replicated{Launcher: s.Launcher, Times: t, Rounds: s.Rounds, Log: s.Log}
	clusters, err := replicated.Run(ctx, want.MatchString)
	MarkdownReplicated(tables, clusters)
	return errors.Join(goalsErr, err)
}

// measureOthers measures plugins, embedding, logins and fairness, as far as wanted, and returns their tables.
func measureOthers(ctx context.Context, s *Suite, t Times, want *regexp.Regexp, out io.Writer) (string, error) {
	var b strings.Builder
	if want.MatchString(PluginName) {
		plugins, err := Plugins(ctx, s.Launcher, s.Rounds, t, out)
		if err != nil {
			return "", err
		}
		bridge, err := Bridge(ctx, s.Launcher, s.Rounds, t, out)
		if err != nil {
			return "", err
		}
		MarkdownPlugins(&b, plugins, bridge)
	}
	if want.MatchString(EmbeddingName) {
		row, err := Embedding(ctx, s.Launcher, s.Rounds, t, out)
		if err != nil {
			return "", err
		}
		MarkdownEmbedding(&b, row)
	}
	if want.MatchString(LoginsName) {
		logins, err := Logins(ctx, s.Launcher, s.Rounds, t, out)
		if err != nil {
			return "", err
		}
		MarkdownLogins(&b, logins)
	}
	if want.MatchString(FairnessName) {
		fairness, err := Fairness(ctx, s.Launcher, s.Rounds, t, out)
		if err != nil {
			return "", err
		}
		MarkdownFairness(&b, fairness)
	}
	return b.String(), nil
}

// measureGrowth measures the cost of large numbers, and of ten times as many.
func measureGrowth(
	ctx context.Context, s *Suite, dir string, o options, want *regexp.Regexp, out io.Writer,
) (rows []GrowthRow, ratios []Ratio, err error) {
	if want.MatchString(GrowthName) {
		sizes := OrdinarySizes
		if o.quick {
			sizes = QuickSizes
		}
		if rows, err = Growth(ctx, s.Launcher.Bin, dir, sizes, out); err != nil {
			return rows, nil, err
		}
	}
	if want.MatchString(TablesName) {
		divisor := 1
		if o.quick {
			divisor = 50
		}
		more, err := Tables(ctx, s.Launcher.Bin, dir, divisor, out)
		if rows = append(rows, more...); err != nil {
			return rows, nil, err
		}
	}
	if want.MatchString(RatiosName) {
		ratios, err = Ratios(ctx, s.Launcher.Bin, dir, s.Rounds, 1, out)
	}
	return rows, ratios, err
}

// compareBuilds measures our broker against another build of it.
func compareBuilds(ctx context.Context, s *Suite, o options, chosen []Scenario) error {
	other := *s.Launcher
	other.Bin, other.Dir = o.against, filepath.Join(s.Launcher.Dir, "against")
	b := Builds{This: s.Launcher, Other: &other, Rounds: s.Rounds, Log: s.Log}
	for _, sc := range chosen {
		if err := b.Run(ctx, sc); err != nil {
			return err
		}
	}
	return nil
}

// measureClusters measures clusters, and mqadmin on one, as far as wanted.
func measureClusters(ctx context.Context, c Cluster, o options, want *regexp.Regexp) ([]ClusterRow, error) {
	c.Sizes = OrdinaryCluster
	if o.quick {
		c.Sizes = QuickCluster
	}
	if o.rounds > 0 {
		c.Sizes.Rounds = o.rounds
	}
	all, err := c.Run(ctx, want.MatchString)
	if err != nil {
		return all, err
	}
	rows, err := c.Admin(ctx, want.MatchString)
	return append(all, rows...), err
}

// comparesNATS reports whether nats-server takes part, which costs a build.
func comparesNATS(o options, want *regexp.Regexp, chosen []Scenario) bool {
	isNamed := o.brokers == "" || slices.Contains(strings.Split(o.brokers, ","), NATS)
	hasScenario := slices.ContainsFunc(chosen, func(sc Scenario) bool { return sc.Suits(NATS) })
	hasProducer := want.MatchString(ClusterName+" producer") || want.MatchString(ClusterName+" keys")
	return o.against == "" && (isNamed && (hasScenario || hasProducer) || WantsReplicatedNATS(want.MatchString))
}

// findRabbitMQ returns the absolute path of rabbitmq-server. It is empty if none was named and none is installed.
func findRabbitMQ(named string) (string, error) {
	if named == "" {
		path, _ := FindRabbitMQ() // the scenario says that it skips RabbitMQ
		return path, nil
	}
	path, err := exec.LookPath(named)
	if err != nil {
		return "", fmt.Errorf("-rabbitmq: %w", err)
	}
	return filepath.Abs(path)
}

// newLauncher builds our programs, unless -bin has them.
func newLauncher(ctx context.Context, o options, dir string) (*Launcher, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	l := &Launcher{Bin: o.bin, Self: self, Dir: dir, NATS: o.nats, Running: o.running}
	if l.RabbitMQ, err = findRabbitMQ(o.rabbitmq); err != nil {
		return nil, err
	}
	if o.environ != "" {
		l.Environ = strings.Split(o.environ, ",")
	}
	if l.Bin == "" {
		l.Bin = dir
		if err := clustertest.Build(ctx, dir); err != nil {
			return nil, err
		}
	}
	return l, nil
}

// prepare finds or builds the brokers for the chosen scenarios.
func prepare(ctx context.Context, o options, needsNATS bool, dir string, out io.Writer) (*Suite, error) {
	l, err := newLauncher(ctx, o, dir)
	if err != nil {
		return nil, err
	}
	if l.Mosquitto, err = FindMosquitto(); err != nil {
		fmt.Fprintln(out, "mosquitto is not installed: nothing is compared with it")
	}
	if needsNATS && l.NATS == "" {
		if l.NATS, err = BuildNATS(ctx, dir); err != nil {
			fmt.Fprintf(out, "nats-server cannot be built, so nothing is compared with it: %v\n", err)
		}
	}
	s := &Suite{Launcher: l, Rounds: o.rounds, Brokers: l.Names(), Log: out}
	if s.Rounds == 0 {
		s.Rounds = 5
		if o.quick {
			s.Rounds = 3
		}
	}
	if o.brokers != "" {
		s.Brokers = strings.Split(o.brokers, ",")
		for _, r := range o.running {
			if !slices.Contains(s.Brokers, r.Name) {
				s.Brokers = append(s.Brokers, r.Name)
			}
		}
		for _, b := range s.Brokers {
			if !slices.Contains(l.Names(), b) {
				return nil, fmt.Errorf("-brokers: there is no %q here, only %s", b, strings.Join(l.Names(), ", "))
			}
		}
	}
	fmt.Fprintf(out, "%d rounds, %s, brokers %s\n", s.Rounds, time.Now().Format(time.DateOnly), strings.Join(s.Brokers, ", "))
	return s, nil
}
