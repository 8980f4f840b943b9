package runner

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"time"

	"github.com/mqadmin/mqadmin/api/worker"
	"github.com/mqadmin/mqadmin/internal/base/pipe"
)

// killDelay is the time between SIGTERM and SIGKILL.
const killDelay = 10 * time.Second

// startProcess starts the program for a job, and the end of ctx terminates it. The same goroutine has to call wait, which returns
// nil after exit code 0.
func startProcess(ctx context.Context, cfg *Config, job *worker.Job) (wait func() error, err error) {
	// A job whose output is lost must not count as done, so the program has to see the errors of the pipes.
	stderr, err := openErrorRelay(pipe.Unwrap(cfg.Stderr))
	if err != nil {
		return nil, err
	}
	cmd := exec.CommandContext(ctx, cfg.Program[0], cfg.Program[1:]...)
	cmd.Env = append(os.Environ(), listVariables(job)...)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = bytes.NewReader(job.Payload), pipe.Unwrap(cfg.Stdout), stderr.input
	cmd.WaitDelay = killDelay
	endChildren := isolateProcess(cmd)
	runtime.LockOSThread() // Linux sends the signal for the death of a parent when the starting thread ends
	err = cmd.Start()
	stderr.input.Close()
	if err != nil {
		runtime.UnlockOSThread()
		return nil, err
	}
	return func() error {
		defer runtime.UnlockOSThread()
		err := cmd.Wait()
		isSuccessful := cmd.ProcessState != nil && cmd.ProcessState.Success()
		if isSuccessful && (ctx.Err() != nil || errors.Is(err, exec.ErrWaitDelay)) { // it was late, or a child has outlived it
			err = nil
		}
		endChildren()
		if line := stderr.awaitLastLine(); err != nil && line != "" {
			return fmt.Errorf("%w: %s", err, line)
		}
		return err
	}, nil
}

func listVariables(job *worker.Job) []string {
	return []string{
		"JOB_ID=" + job.ID,
		"JOB_TOPIC=" + job.Topic,
		fmt.Sprint("JOB_ATTEMPT=", job.Attempt),
		"JOB_RECEIVED_AT=" + job.ReceivedAt.Format("2006-01-02T15:04:05.000000Z"),
		"JOB_CLIENT_ID=" + job.ClientID,
		fmt.Sprint("JOB_QOS=", job.QoS),
		"JOB_ORIGINAL_ID=" + job.OriginalID,
		"JOB_CONTENT_TYPE=" + job.ContentType,
		"JOB_RESPONSE_TOPIC=" + job.ResponseTopic,
		"JOB_CORRELATION_DATA=" + base64.StdEncoding.EncodeToString(job.CorrelationData),
		"JOB_PROPERTIES=" + formatProperties(job.Properties),
	}
}

// formatProperties returns a JSON array, because a name may occur more than once.
func formatProperties(properties []worker.Property) string {
	type property struct {
		Name  string `json:"name"`
		Value string `json:"value"`
	}
	list := make([]property, len(properties))
	for i, p := range properties {
		list[i] = property(p)
	}
	encoded, _ := json.Marshal(list) // strings always have an encoding
	return string(encoded)
}
