//go:build unix

package workers

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/test/clustertest"
)

var installedPython = flag.String("python", "", "an interpreter that has the package mqadmin; the default uses the source in api/python")

// pythonSite has what the programs of the guide need to reach a pair through a proxy.
type pythonSite struct {
	*pair
	t                         *testing.T
	interpreter, dir, address string
}

// startPythonSite takes the arguments of startProxy.
func startPythonSite(t *testing.T, proxy string, changes ...string) *pythonSite {
	findProxy(t, proxy)
	s := &pythonSite{t: t, interpreter: *installedPython, dir: t.TempDir()}
	if s.interpreter == "" {
		script, err := filepath.Abs("../../../scripts/python.sh")
		must(t, err)
		if r := clustertest.Run(t.Context(), script); r.Code != 0 {
			t.Skip(r.Stderr)
		}
		s.interpreter = script
	}
	s.pair = installProductionPair(t)
	s.runAdmin(t, "group", "add", "name=billing", "topic=jobs/#")
	broker := s.startProxy(t, proxy, changes...)
	s.address = broker.Address
	key := s.createKey(t, "api-key", "create", "role=worker", "groups=billing", "topics=jobs/#")
	must(t, os.WriteFile(filepath.Join(s.dir, "billing.key"), []byte(key), 0o600))
	must(t, os.Mkdir(filepath.Join(s.dir, "out"), 0o700))
	must(t, os.Mkdir(filepath.Join(s.dir, "cluster"), 0o700))
	must(t, os.Symlink(broker.CACert, filepath.Join(s.dir, "cluster", "ca.crt")))
	return s
}

func (s *pythonSite) newCommand(program string) *exec.Cmd {
	program = strings.Replace(program, "192.168.100.123:8889,192.168.100.124:8889", s.address, 1)
	if strings.Contains(program, "192.168.") {
		s.t.Fatal("the program has an address that this test does not replace")
	}
	cmd := exec.Command(s.interpreter, "-c", program)
	cmd.Dir = s.dir
	return cmd
}

func (s *pythonSite) listResults() []os.DirEntry {
	files, err := os.ReadDir(filepath.Join(s.dir, "out"))
	must(s.t, err)
	return files
}

// awaitProgress waits for more jobs than a worker can have got in advance.
func (s *pythonSite) awaitProgress() {
	s.t.Helper()
	goal := len(s.listResults()) + 300
	await(s.t, callInterval, func() error {
		if done := len(s.listResults()); done < goal {
			return fmt.Errorf("%d of %d jobs are done", done, goal)
		}
		return nil
	})
}

func (s *pythonSite) findNodeOfWorker() (n *clustertest.Node) {
	await(s.t, callInterval, func() error {
		details, err := s.groups.InspectGroup(s.t.Context(), &pb.InspectGroupRequest{Name: "billing"})
		if members := details.GetMembers(); err == nil && len(members) == 1 {
			n = s.nodes[slices.IndexFunc(s.nodes[:], func(n *clustertest.Node) bool { return n.Name == members[0].GetNode() })]
			return nil
		}
		return fmt.Errorf("the members are %v: %w", details.GetMembers(), err)
	})
	return n
}

// TestSystemPythonWorkerThroughFaults takes the worker of the guide through a frozen node, a crash, a drain and two deploys.
func TestSystemPythonWorkerThroughFaults(t *testing.T) {
	t.Parallel()
	const jobs = 20_000
	program := readBlock(t, "a-worker-in-python")
	if lines := strings.Count(program, "\n"); lines > 10 {
		t.Errorf("the worker has %d lines", lines)
	}
	s := startPythonSite(t, "haproxy")
	publishThrough(t, s.producers[:], 200, "jobs/invoice", 2, listNumbers(jobs))
	slow := "import time\n" + strings.Replace(program, "    with open", "    time.sleep(0.15)\n    with open", 1) // the jobs must outlast the faults
	worker := startProcess(t, s.newCommand(slow))
	s.awaitProgress()

	n := s.findNodeOfWorker()
	must(t, n.Hang())
	s.awaitProgress()
	must(t, syscall.Kill(n.PID(), syscall.SIGCONT))
	s.awaitCopies(t)

	n = s.findNodeOfWorker()
	n.Kill()
	s.awaitProgress()
	must(t, n.Start(t.Context()))
	s.awaitCopies(t)

	n = s.findNodeOfWorker()
	s.runAdmin(t, "--node", n.Name, "node", "drain", "--yes")
	s.awaitProgress()
	s.runAdmin(t, "--node", n.Name, "node", "uncordon")

	for _, version := range []string{slow, program} {
		old := worker
		worker = startProcess(t, s.newCommand(version))
		old.sendSignal(syscall.SIGTERM)
		old.awaitExit()
		s.awaitProgress()
	}
	s.awaitGroup(t, "billing", func(g *pb.Group) bool { return countOpen(g) == 0 })
	worker.sendSignal(syscall.SIGTERM)
	worker.awaitExit()
	numbers := map[string]bool{}
	for _, file := range s.listResults() {
		text, err := os.ReadFile(filepath.Join(s.dir, "out", file.Name()))
		must(t, err)
		numbers[strings.TrimSpace(string(text))] = true
	}
	missing := slices.DeleteFunc(listNumbers(jobs), func(number string) bool { return numbers[number] })
	if letters := s.listDeadLetters(t, "billing"); len(missing) > 0 || len(s.listResults()) != jobs || len(letters) > 0 {
		t.Errorf("%d files, %d missing jobs, and the dead letters %v", len(s.listResults()), len(missing), letters)
	}
}

func TestSystemPythonProducerNamesTheLimitOfNginx(t *testing.T) {
	t.Parallel()
	s := startPythonSite(t, "nginx", "client_max_body_size 0;", "")
	opening, _, _ := strings.Cut(readBlock(t, "a-producer-in-python"), "    print(")
	output, err := s.newCommand(opening + `    try:
        producer.publish_batch([mqadmin.NewJob("jobs/a", bytes(size)) for size in (2 << 20, 10)], timeout=100)
    except mqadmin.BatchError as error:
        print(error)
`).CombinedOutput()
	if text := string(output); err != nil || !strings.Contains(text, "1 of 2 jobs have failed") || !strings.Contains(text, "client_max_body_size") {
		t.Errorf("%v: %s", err, output)
	}
	s.awaitGroup(t, "billing", func(g *pb.Group) bool { return g.GetWaiting() == 1 })
}
