package workers

import (
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
)

var javaBlock = regexp.MustCompile("(?s)```java\n(.*?)```")

// TestSystemJavaWorkerOfGuide fails jobs, gives one up, and outlasts a restart of the worker's node.
func TestSystemJavaWorkerOfGuide(t *testing.T) {
	t.Parallel()
	cache, _ := os.UserCacheDir()
	libraries := filepath.Join(cache, "mqadmin-hivemq")
	if _, err := exec.LookPath("java"); err != nil {
		t.Skip("java is not installed")
	} else if _, err := os.Stat(libraries); err != nil {
		t.Skip("HiveMQ's client is not installed: run .ci/run interop")
	}
	page, err := os.ReadFile("../../../docs/guides/workers.md")
	must(t, err)
	for _, qos := range []string{"1", "2"} {
		t.Run("qos"+qos, func(t *testing.T) {
			t.Parallel()
			r := &reader{guide: &guide{pair: installProductionPair(t)}, t: t, group: "billing", topic: "jobs", dir: t.TempDir()}
			r.runAdmin("group add name=billing topic=jobs/# max-retry-delay=2s")
			must(t, os.Symlink(filepath.Dir(r.pair.cluster.CAFile()), filepath.Join(r.dir, "cluster")))
			host, port, _ := net.SplitHostPort(r.pair.nodes[1].MQTT)
			source := strings.ReplaceAll(string(javaBlock.FindSubmatch(page)[1]), "8883", port)
			must(t, os.WriteFile(filepath.Join(r.dir, "Worker.java"), []byte(source), 0o600))
			cmd := exec.Command("java", "-cp", filepath.Join(libraries, "*"), "Worker.java", host, port, "worker-1", qos)
			cmd.Dir = r.dir
			r.tryJavaWorker(startProcess(t, cmd))
		})
	}
}

func (r *reader) tryJavaWorker(worker *process) {
	t, numbers := r.t, listNumbers(6)
	r.publishJobs(numbers[0], numbers[1], numbers[2], "poison")
	r.pair.awaitGroup(t, r.group, func(g *pb.Group) bool { return g.GetRetrying() > 0 })
	must(t, os.Mkdir(filepath.Join(r.dir, "out"), 0o700))
	r.pair.awaitEmpty(t, r.group, 4)

	n := r.pair.nodes[1]
	must(t, n.Stop(patience))
	must(t, n.Start(t.Context()))
	r.pair.awaitCopies(t)
	r.pair.producers[1] = r.pair.connectProducer(t, n)
	r.publishJobs(numbers[3:]...)
	r.pair.awaitEmpty(t, r.group, 7)
	worker.sendSignal(syscall.SIGTERM)
	<-worker.exited // the exit code of Java is 143 after any stop by a signal
	r.checkInvoices(len(numbers), 1)
}
