package workers

import (
	"bufio"
	"encoding/json"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"syscall"
	"testing"

	"github.com/mqadmin/mqadmin/internal/test/clustertest"
	"github.com/mqadmin/mqadmin/internal/test/kit/manualtest"
)

type temporaryNode struct {
	MQTT, HTTP, Socket string
	DataDir            string `json:"data_dir"`

	process *exec.Cmd
	output  *bufio.Scanner
}

func startTemporaryNode(t *testing.T, environ ...string) *temporaryNode {
	n := &temporaryNode{process: exec.CommandContext(t.Context(), filepath.Join(clustertest.Bin(), "broker"), "console", "--temporary")}
	n.process.Env = append(os.Environ(), environ...)
	stdout, err := n.process.StdoutPipe()
	must(t, err)
	must(t, n.process.Start())
	n.output = bufio.NewScanner(stdout)
	if !n.output.Scan() {
		t.Fatalf("the node has printed nothing: %v", n.process.Wait())
	}
	must(t, json.Unmarshal(n.output.Bytes(), n))
	return n
}

func TestTemporaryNodesRunTogetherAndLeaveNothing(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("needs SIGTERM")
	}
	t.Parallel()
	for _, n := range []*temporaryNode{startTemporaryNode(t), startTemporaryNode(t, "BROKER_CONFIG=missing.conf")} {
		for network, addresses := range map[string][]string{"tcp": {n.MQTT, n.HTTP}, "unix": {n.Socket}} {
			for _, address := range addresses {
				conn, err := new(net.Dialer).DialContext(t.Context(), network, address)
				must(t, err)
				must(t, conn.Close())
			}
		}
		_, err := os.Stat(n.DataDir)
		must(t, err)
		must(t, n.process.Process.Signal(syscall.SIGTERM))
		for n.output.Scan() {
			t.Errorf("the node has also printed %q", n.output.Text())
		}
		must(t, n.process.Wait())
		if _, err := os.Stat(n.DataDir); !os.IsNotExist(err) {
			t.Errorf("%s was not deleted: %v", n.DataDir, err)
		}
	}
}

func TestSystemPytestFixtureOfTheGuide(t *testing.T) {
	t.Parallel()
	python, err := clustertest.FindPaho(t.Context())
	if err != nil {
		t.Skip(err)
	}
	if exec.CommandContext(t.Context(), python, "-c", "import pytest").Run() != nil {
		t.Skip("needs pytest; install python3-pytest")
	}
	page := manualtest.Read(t, "../../../docs/guides/workers.md#in-any-language")
	program := regexp.MustCompile("(?s)```python\n(.*?)```").FindSubmatch([]byte(page))
	if program == nil {
		t.Fatal("the guide has no program in Python")
	}
	pytest := exec.CommandContext(t.Context(), python, "-m", "pytest")
	pytest.Dir = t.TempDir()
	pytest.Env = append(os.Environ(), "PATH="+clustertest.Bin()+string(os.PathListSeparator)+os.Getenv("PATH"))
	must(t, os.WriteFile(filepath.Join(pytest.Dir, "test_jobs.py"), program[1], 0o600))
	if output, err := pytest.CombinedOutput(); err != nil { // pytest also fails if it finds no test
		t.Fatalf("pytest: %v\n%s", err, output)
	}
}
