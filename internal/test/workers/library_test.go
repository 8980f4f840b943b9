package workers

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/api/client"
	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	apiworker "github.com/mqadmin/mqadmin/api/worker"
	"github.com/mqadmin/mqadmin/internal/test/clustertest"
)

var (
	goBlock       = regexp.MustCompile("(?s)```go\n(package main\n.*?)```")
	workerKeyLine = regexp.MustCompile(`mqadmin (api-key create .*role=worker[^>]*)>`)
	adminListener = regexp.MustCompile(`admin\.listener = (\S+)`)
)

// listAdminAddresses returns the admin listeners of both nodes, beginning with one of them.
func (p *pair) listAdminAddresses(t *testing.T, first int) string {
	var addresses []string
	for _, n := range []*clustertest.Node{p.nodes[first], p.nodes[1-first]} {
		settings, err := os.ReadFile(filepath.Join(n.Dir, "conf.d", "test.conf"))
		must(t, err)
		addresses = append(addresses, string(adminListener.FindSubmatch(settings)[1]))
	}
	return strings.Join(addresses, ",")
}

// TestGoWorkerOfGuide builds the worker and the producer of the guide, and runs them with the guide's key.
func TestGoWorkerOfGuide(t *testing.T) {
	t.Parallel()
	page, err := os.ReadFile("../../../docs/guides/workers.md")
	must(t, err)
	programs, createKey := goBlock.FindAllStringSubmatch(string(page), -1), workerKeyLine.FindStringSubmatch(string(page))
	if len(programs) != 2 || createKey == nil {
		t.Fatalf("the guide has %d programs in Go, and the key %q; this test runs two with one key", len(programs), createKey)
	}
	r := &reader{guide: &guide{pair: startPair(t)}, t: t, group: "billing", topic: "jobs", dir: t.TempDir()}
	build := func(source string) *exec.Cmd {
		source = strings.Replace(source, "192.168.100.123:8889,192.168.100.124:8889", r.pair.listAdminAddresses(t, 0), 1)
		if strings.Contains(source, "192.168.") {
			t.Fatal("the program has an address that this test does not replace")
		}
		cmd := exec.Command(buildOutside(t, source))
		cmd.Dir = r.dir
		return cmd
	}
	cmd, producer := build(programs[0][1]), build(programs[1][1])
	r.runAdmin("group add name=billing topic=jobs/# max-retry-delay=2s")
	must(t, os.WriteFile(filepath.Join(r.dir, "billing.key"), []byte(r.pair.createKey(t, strings.Fields(createKey[1])...)), 0o600))
	must(t, os.Symlink(filepath.Dir(r.pair.cluster.CAFile()), filepath.Join(r.dir, "cluster")))
	r.publishJobs(append(listNumbers(2), "poison")...)
	id, err := producer.Output()
	must(t, err)
	if found := r.pair.runAdmin(t, "group", "find", "id="+strings.TrimSpace(string(id))); !strings.Contains(found, "waiting") {
		t.Errorf("the job %s is not waiting: %s", id, found)
	}

	worker := startProcess(t, cmd)
	r.pair.awaitGroup(t, r.group, func(g *pb.Group) bool { return g.GetRetrying() > 0 })
	must(t, os.Mkdir(filepath.Join(r.dir, "out"), 0o700))
	r.pair.awaitEmpty(t, r.group, 4)
	worker.sendSignal(syscall.SIGTERM)
	worker.awaitExit()
	files, err := os.ReadDir(filepath.Join(r.dir, "out"))
	must(t, err)
	if letters := r.pair.listDeadLetters(t, r.group); len(files) != 3 || len(letters) != 1 || !strings.Contains(letters[0].GetError(), `parsing "poison"`) {
		t.Errorf("the files are %v, and the dead letters %v", files, letters)
	}
}

// createKey returns the secret of a new key when both nodes have it.
func (p *pair) createKey(t *testing.T, command ...string) string {
	secret := strings.TrimSpace(p.runAdmin(t, append(command, "--jq", ".secret")...))
	await(t, callInterval/10, func() error {
		if r := p.nodes[1].Admin(t.Context(), "api-key", "show"); !strings.Contains(r.Stdout, "worker") {
			return fmt.Errorf("the second node lacks the key: %+v", r)
		}
		return nil
	})
	return secret
}

// ledger is the record that the handlers keep of their work.
type ledger struct {
	mu sync.Mutex
	// ids has the ID of the first attempt at each payload, and done the number of its successes.
	ids      map[string]string
	done     map[string]int
	attempts int
	// atLimit is closed when limit jobs are done.
	limit   int
	atLimit chan struct{}
}

// newHandler returns a handler that fails the first attempt at every hundredth job, so that some repeats are certain.
func (l *ledger) newHandler(t *testing.T) apiworker.Handler {
	return func(_ context.Context, job *apiworker.Job) error {
		time.Sleep(time.Millisecond) // the work
		l.mu.Lock()
		defer l.mu.Unlock()
		l.attempts++
		payload := string(job.Payload)
		first, isRepeat := l.ids[payload]
		if isRepeat && first != job.ID {
			t.Errorf("job %s has the ID %s, but had %s", payload, job.ID, first)
		}
		if l.ids[payload] = job.ID; !isRepeat && strings.HasSuffix(payload, "00") {
			return errors.New("not yet")
		}
		if l.done[payload]++; l.done[payload] == 1 && len(l.done) == l.limit {
			close(l.atLimit)
		}
		return nil
	}
}

func (l *ledger) checkDone(jobs int) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.done) < jobs {
		return fmt.Errorf("%d of %d jobs are done", len(l.done), jobs)
	}
	return nil
}

// installProductionPair returns a pair in which each node serves alone.
func installProductionPair(t *testing.T) *pair {
	isOther := func(line string) bool { return !strings.Contains(line, "_during_netsplit") }
	configs := [2]clustertest.Config{configureNode("n1"), configureNode("n2")}
	for i := range configs {
		configs[i].Settings = append(configs[i].Settings, slices.DeleteFunc(clustertest.PairSettings(), isOther)...)
	}
	return installPair(t, configs[0], configs[1])
}

// TestLibraryThroughKills has two workers of package api/worker, one on each node of a pair with the settings of production.
func TestLibraryThroughKills(t *testing.T) {
	t.Parallel()
	jobs := 2000
	if *runsAll {
		jobs = 20_000
	}
	p := installProductionPair(t)
	key := p.createKey(t, "api-key", "create", "role=worker", "groups=kill0,kill1")
	for victim := range p.nodes {
		workThroughKill(t, p, key, victim, jobs)
	}
}

func workThroughKill(t *testing.T, p *pair, key string, victim, jobs int) {
	group, numbers := fmt.Sprint("kill", victim), listNumbers(jobs)
	early, late := numbers[:jobs*3/4], numbers[jobs*3/4:]
	p.runAdmin(t, "group", "add", "name="+group, "topic="+group)
	publishThrough(t, p.producers[:], 200, group, 2, early)

	l := &ledger{ids: map[string]string{}, done: map[string]int{}, limit: jobs / 4, atLimit: make(chan struct{})}
	ctx, stop := context.WithTimeout(t.Context(), 5*patience)
	var running sync.WaitGroup
	defer running.Wait()
	defer stop()
	for i := range p.nodes {
		broker := client.Config{Address: p.listAdminAddresses(t, i), CACert: p.cluster.CAFile(), Token: key}
		running.Go(func() {
			defer stop()
			cfg := apiworker.Config{Broker: broker, Group: group, Concurrency: 2, Logger: slog.New(slog.DiscardHandler)}
			if err := apiworker.Run(ctx, cfg, l.newHandler(t)); err != nil {
				t.Errorf("worker %d: %v", i, err)
			}
		})
	}
	select {
	case <-l.atLimit:
	case <-ctx.Done():
		t.Fatal(l.checkDone(l.limit))
	}
	n, survivor := p.nodes[victim], p.nodes[1-victim]
	n.Kill()
	killedAt := time.Now()
	await(t, callInterval/10, func() error { return l.checkDone(len(early)) })
	publishThrough(t, p.producers[1-victim:2-victim], 200, group, 2, late)
	await(t, callInterval/10, func() error { return l.checkDone(jobs) })
	took := time.Since(killedAt)

	must(t, n.Start(t.Context()))
	p.awaitCopies(t)
	p.producers[victim] = p.connectProducer(t, n)
	await(t, callInterval, func() error {
		g, err := survivor.ReadGroup(t.Context(), group)
		if err == nil && (g.GetMembers() != 2 || countOpen(g)+g.GetDead()+g.GetDropped() > 0) {
			return fmt.Errorf("unexpected figures: %v", g)
		}
		return err
	})
	stop()
	running.Wait()
	twice, owners := 0, map[string]string{}
	for payload, id := range l.ids {
		if other, isUsed := owners[id]; isUsed {
			t.Errorf("the jobs %s and %s have the ID %s", payload, other, id)
		}
		owners[id], twice = payload, twice+l.done[payload]-1
	}
	t.Logf("kill of %s: all %d jobs were done %v later, in %d attempts; %d were done again", n.Name, jobs, took.Round(time.Millisecond), l.attempts, twice)
}
