package runner

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"time"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/base/pipe"
)

// killDelay is the time between SIGTERM and SIGKILL.
const killDelay = 10 * time.Second

// process is the program for one job.
type process struct {
	job *pb.WorkJob
	// link and number say where the result belongs. They change if the job arrives again.
	link   *link
	number uint64

	cancel      context.CancelFunc
	termination error // the reason for terminate, or nil
	err         error // nil after exit code 0; valid when the process has been sent to the channel
}

// startProcess sends the process to exited when it has ended.
func startProcess(ctx context.Context, cfg *Config, job *pb.WorkJob, exited chan<- *process) (*process, error) {
	// A job whose output is lost must not count as done, so the program has to see the errors of the pipes.
	stderr, err := openErrorRelay(pipe.Unwrap(cfg.Stderr))
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(ctx)
	p := &process{job: job, cancel: cancel}
	cmd := exec.CommandContext(ctx, cfg.Program[0], cfg.Program[1:]...)
	cmd.Env = append(os.Environ(), listVariables(job)...)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = bytes.NewReader(job.GetPayload()), pipe.Unwrap(cfg.Stdout), stderr.input
	cmd.WaitDelay = killDelay
	endChildren := isolateProcess(cmd)
	started := make(chan error)
	go func() {
		defer cancel()
		runtime.LockOSThread() // Linux sends the signal for the death of a parent when the starting thread ends
		defer runtime.UnlockOSThread()
		err := cmd.Start()
		stderr.input.Close()
		started <- err
		if err != nil {
			return
		}
		if err := cmd.Wait(); !errors.Is(err, exec.ErrWaitDelay) { // that error is about a child that outlives a successful program
			p.err = err
		}
		endChildren()
		if line := stderr.awaitLastLine(); p.err != nil && line != "" {
			p.err = fmt.Errorf("%w: %s", p.err, line)
		}
		exited <- p
	}()
	return p, <-started
}

func listVariables(job *pb.WorkJob) []string {
	return []string{
		"JOB_ID=" + job.GetId(),
		"JOB_TOPIC=" + job.GetTopic(),
		fmt.Sprint("JOB_ATTEMPT=", job.GetAttempt()),
		"JOB_RECEIVED_AT=" + job.GetReceivedAt().AsTime().Format("2006-01-02T15:04:05.000000Z"),
		"JOB_CLIENT_ID=" + job.GetClientId(),
		fmt.Sprint("JOB_QOS=", job.GetQos()),
	}
}

// terminate stops the program, whose exit code then means nothing.
func (p *process) terminate(reason error) {
	p.termination = reason
	p.cancel()
}
