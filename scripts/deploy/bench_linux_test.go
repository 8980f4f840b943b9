package deploy

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/mqadmin/mqadmin/internal/cli/command"
	"github.com/mqadmin/mqadmin/internal/test/clustertest"
)

const (
	jobsPerStep     = 60
	benchPublishers = 3
	benchWorkers    = 6
)

// target is where and how clients log in. The user is empty for anonymous clients.
type target struct {
	addresses      []string
	user, password string
}

// bench is a process of mqadmin bench, which sends QoS 2 jobs to a shared group from outside the containers.
type bench struct {
	t              *testing.T
	cmd            *exec.Cmd
	report, errors bytes.Buffer
}

func (s *sandbox) startBench(to target, flags ...string) *bench {
	args := append([]string{"bench", "--format=json", "--timeout=2m"}, flags...)
	args = append(args, fmt.Sprint("--publishers=", benchPublishers), fmt.Sprint("--workers=", benchWorkers))
	for _, address := range to.addresses {
		args = append(args, "mqtt://"+address)
	}
	b := &bench{t: s.t, cmd: exec.CommandContext(s.ctx, filepath.Join(clustertest.Bin(), "mqadmin"), args...)}
	if to.user != "" {
		b.cmd.Args, b.cmd.Env = append(b.cmd.Args, "--user="+to.user), append(os.Environ(), "MQADMIN_BENCH_PASSWORD="+to.password)
	}
	b.cmd.Stdout, b.cmd.Stderr = &b.report, &b.errors
	if err := b.cmd.Start(); err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(func() { _ = b.cmd.Wait() }) // the end of the context has killed it
	return b
}

// sendJobs fails unless each of some jobs arrives once.
func (s *sandbox) sendJobs(to target) {
	s.t.Helper()
	s.startBench(to, fmt.Sprint("--count=", jobsPerStep)).expectEachJobOnce(0)
}

// interrupt ends a run that has no end of its own, and checks its report.
func (b *bench) interrupt() {
	b.t.Helper()
	if err := b.cmd.Process.Signal(os.Interrupt); err != nil {
		b.t.Fatal(err)
	}
	b.expectEachJobOnce(command.ExitInterrupted)
}

func (b *bench) expectEachJobOnce(exitCode int) {
	b.t.Helper()
	_ = b.cmd.Wait()
	var report struct {
		Table []struct {
			Acknowledged, Refused, Repeated int
			Lost                            *int // nil if jobs were still missing at the interruption
		}
	}
	err := json.Unmarshal(b.report.Bytes(), &report)
	if err != nil || len(report.Table) != 1 || b.cmd.ProcessState.ExitCode() != exitCode {
		b.t.Fatalf("bench: %v: %s%s", b.cmd.ProcessState, &b.report, &b.errors)
	}
	b.t.Logf("bench: %s", bytes.Join(bytes.Fields(b.report.Bytes()), nil))
	if r := report.Table[0]; r.Acknowledged < jobsPerStep || r.Lost == nil || *r.Lost+r.Refused+r.Repeated > 0 {
		b.t.Errorf("not every job has arrived once: %s", &b.errors)
	}
}
