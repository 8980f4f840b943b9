package workers

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/test/clustertest"
)

// buildOutside builds a program in a module of its own, as a user of the packages would.
func buildOutside(t *testing.T, source string) string {
	t.Helper()
	root, err := filepath.Abs("../../..")
	must(t, err)
	module, err := os.ReadFile(filepath.Join(root, "go.mod"))
	must(t, err)
	sums, err := os.ReadFile(filepath.Join(root, "go.sum"))
	must(t, err)
	_, requirements, _ := strings.Cut(string(module), "\n") // the same versions need no download
	const name = "github.com/mqadmin/mqadmin"
	dir := t.TempDir()
	for file, text := range map[string]string{
		"main.go": source, "go.sum": string(sums),
		"go.mod": fmt.Sprintf("module example.com/app\n%s\nrequire %s v0.0.0\nreplace %[2]s => %q\n", requirements, name, root),
	} {
		must(t, os.WriteFile(filepath.Join(dir, file), []byte(text), 0o600))
	}
	build := exec.CommandContext(t.Context(), "go", "build", "-ldflags=-s", "-o", "app")
	build.Dir = dir
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return filepath.Join(dir, "app")
}

// backendLog has the IDs that the program in testdata/backend has printed, by their verb and payload.
type backendLog struct {
	mu  sync.Mutex
	ids map[string]map[string][]string
}

func (l *backendLog) read(output io.Reader) {
	for lines := bufio.NewScanner(output); lines.Scan(); {
		words := strings.Fields(lines.Text())
		l.mu.Lock()
		l.ids[words[0]][words[1]] = append(l.ids[words[0]][words[1]], words[2])
		l.mu.Unlock()
	}
}

func (l *backendLog) await(t *testing.T, verb string, jobs int) {
	t.Helper()
	await(t, callInterval/100, func() error {
		l.mu.Lock()
		defer l.mu.Unlock()
		if n := len(l.ids[verb]); n < jobs {
			return fmt.Errorf("%d of %d jobs are %s", n, jobs, verb)
		}
		return nil
	})
}

// TestBackendThroughFaults has a fault of each kind on each node. The program is always connected to that node, and is publishing.
func TestBackendThroughFaults(t *testing.T) {
	t.Parallel()
	const jobsPerFault = 3334
	source, err := os.ReadFile("testdata/backend/main.go")
	must(t, err)
	program := buildOutside(t, string(source))
	p := installProductionPair(t)
	p.runAdmin(t, "group", "add", "name=billing", "topic=jobs")
	p.runAdmin(t, "group", "add", "name=history", "topic=jobs", "history=1d")
	keyFile := filepath.Join(t.TempDir(), "key")
	must(t, os.WriteFile(keyFile, []byte(p.createKey(t, "api-key", "create", "role=worker", "groups=billing", "topics=jobs")), 0o600))

	cmd := exec.CommandContext(t.Context(), program, p.listAdminAddresses(t, 0), p.cluster.CAFile(), keyFile)
	cmd.Stderr = t.Output()
	input, err := cmd.StdinPipe()
	must(t, err)
	output, err := cmd.StdoutPipe()
	must(t, err)
	must(t, cmd.Start())
	log := &backendLog{ids: map[string]map[string][]string{"published": {}, "done": {}}}
	var reading sync.WaitGroup
	reading.Go(func() { log.read(output) })

	jobs := 0
	for _, fault := range listBackendFaults(t) {
		for _, n := range p.nodes {
			fmt.Fprintln(input, jobsPerFault)
			log.await(t, "published", jobs+jobsPerFault/10)
			repair := fault(n)
			jobs += jobsPerFault
			log.await(t, "published", jobs)
			repair()
			p.awaitCopies(t)
		}
	}
	log.await(t, "done", jobs)
	p.awaitGroup(t, "billing", func(g *pb.Group) bool { return countOpen(g) == 0 })
	must(t, input.Close())
	reading.Wait()
	must(t, cmd.Wait())
	p.checkBackend(t, log, jobs)
}

// listBackendFaults returns a crash, a drain and a planned restart.
func listBackendFaults(t *testing.T) []func(*clustertest.Node) (repair func()) {
	run := func(n *clustertest.Node, args ...string) {
		if r := n.Admin(t.Context(), args...); r.Code != 0 {
			t.Fatalf("%v: %+v", args, r)
		}
	}
	return []func(*clustertest.Node) func(){
		func(n *clustertest.Node) func() {
			n.Kill()
			return func() { must(t, n.Start(t.Context())) }
		},
		func(n *clustertest.Node) func() {
			run(n, "node", "drain", "--yes")
			return func() { run(n, "node", "uncordon") }
		},
		func(n *clustertest.Node) func() {
			must(t, n.Stop(patience))
			return func() { must(t, n.Start(t.Context())) }
		},
	}
}

func (p *pair) checkBackend(t *testing.T, log *backendLog, jobs int) {
	stored := strings.Fields(p.runAdmin(t, "group", "read", "name=history", "--no-limit", "--jq", ".messages[].id"))
	var published []string
	repeats := 0
	for payload, ids := range log.ids["published"] {
		done := log.ids["done"][payload]
		published, repeats = append(published, ids...), repeats+len(done)-1
		if !slices.Equal(slices.Compact(done), ids) {
			t.Errorf("job %s was published as %v, and done as %v", payload, ids, done)
		}
	}
	slices.Sort(stored)
	slices.Sort(published)
	if !slices.Equal(stored, slices.Compact(published)) || len(stored) != jobs {
		t.Errorf("%d jobs were published, and the history has %d", jobs, len(stored))
	}
	if letters := p.listDeadLetters(t, "billing"); len(letters) > 0 {
		t.Errorf("the dead letters are %v", letters)
	}
	t.Logf("%d jobs were stored once, and %d were done again", jobs, repeats)
}
