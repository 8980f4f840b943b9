package workers

import (
	"bufio"
	"os"
	"os/exec"
	"slices"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/test/clustertest"
	"github.com/mqadmin/mqadmin/internal/test/suite"
)

// runtimes finds the interpreters once for all cases.
type runtimes struct {
	python, node, nodeModules string
	pythonErr, nodeErr        error
	// starting has a token for each case that is starting a worker. A hundred interpreters that start at once would starve the
	// brokers until they lose their link.
	starting chan struct{}
}

func findRuntimes(t *testing.T) *runtimes {
	suite.RequireSystemName(t)
	r := &runtimes{starting: make(chan struct{}, 2)}
	r.python, r.pythonErr = clustertest.FindPaho(t.Context())
	r.node, r.nodeModules, r.nodeErr = clustertest.FindNodeModule("mqtt")
	return r
}

type language string

const (
	python     language = "python"
	javaScript language = "js"
	golang     language = "go"
)

// skipIfMissing skips a test whose library is not installed.
func (r *runtimes) skipIfMissing(t *testing.T, l language) {
	t.Helper()
	err := map[language]error{python: r.pythonErr, javaScript: r.nodeErr}[l]
	if err != nil {
		t.Skip(err)
	}
}

// newCommand returns the command that runs a client of the pair. The program in Go is always the worker in this package.
func (r *runtimes) newCommand(t *testing.T, p *pair, l language, file string, args ...string) *exec.Cmd {
	switch l {
	case python:
		cmd := exec.Command(r.python, append([]string{file}, args...)...)
		cmd.Env = p.cluster.Environ()
		return cmd
	case javaScript:
		cmd := exec.Command(r.node, append([]string{file}, args...)...)
		cmd.Env = append(p.cluster.Environ(), "NODE_PATH="+r.nodeModules)
		return cmd
	default:
		self, err := os.Executable()
		must(t, err)
		cmd := exec.Command(self, args...)
		cmd.Env = append(p.cluster.Environ(), envGoWorker+"=1")
		return cmd
	}
}

// process is a client program that ends with the test at the latest.
type process struct {
	t      *testing.T
	cmd    *exec.Cmd
	exited chan struct{} // closed after the last line was read

	mu    sync.Mutex
	lines []string
}

func startProcess(t *testing.T, cmd *exec.Cmd) *process {
	t.Helper()
	p := &process{t: t, cmd: cmd, exited: make(chan struct{})}
	cmd.Stderr = t.Output()
	out, err := cmd.StdoutPipe()
	must(t, err)
	must(t, cmd.Start())
	go func() {
		defer close(p.exited)
		lines := bufio.NewScanner(out)
		for lines.Scan() {
			p.mu.Lock()
			p.lines = append(p.lines, lines.Text())
			p.mu.Unlock()
		}
		cmd.Wait()
	}()
	t.Cleanup(func() {
		cmd.Process.Kill()
		<-p.exited
	})
	return p
}

// listLines returns the output after the first lines.
func (p *process) listLines(skipped int) []string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Clone(p.lines[skipped:])
}

func (p *process) sendSignal(signal syscall.Signal) {
	p.t.Helper()
	must(p.t, p.cmd.Process.Signal(signal))
}

// awaitExit fails the test unless the process succeeds or was killed.
func (p *process) awaitExit() {
	p.t.Helper()
	select {
	case <-p.exited:
	case <-time.After(patience):
		p.t.Fatalf("%v has not ended after %v", p.cmd.Args, patience)
	}
	wasKilled := p.cmd.ProcessState.Sys().(syscall.WaitStatus).Signal() == syscall.SIGKILL
	if !wasKilled && !p.cmd.ProcessState.Success() {
		p.t.Errorf("%v: %v", p.cmd.Args, p.cmd.ProcessState)
	}
}
