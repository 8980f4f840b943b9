package runner

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"sync"
	"time"
	"unicode"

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

const (
	// tailBytes limits the line of standard error that a failed attempt reports.
	tailBytes = 500
	// relayDelay limits the wait for the end of standard error, which a child in the background can keep open.
	relayDelay = time.Second
)

// errorRelay passes on the standard error of a program, and remembers its end.
type errorRelay struct {
	// input is for the program. The caller closes it after the start.
	input *os.File
	done  chan struct{}

	mu   sync.Mutex // guards tail
	tail []byte
}

func openErrorRelay(to io.Writer) (*errorRelay, error) {
	output, input, err := os.Pipe()
	if err != nil {
		return nil, fmt.Errorf("creating a pipe for standard error: %w", err)
	}
	r := &errorRelay{input: input, done: make(chan struct{})}
	go func() { // ends with the program and its children
		defer close(r.done)
		defer output.Close()
		_, _ = io.Copy(io.MultiWriter(r, to), output) // after an error, the program's next write fails too
	}()
	return r, nil
}

// Write implements io.Writer.
func (r *errorRelay) Write(p []byte) (int, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.tail = append(r.tail, p...)
	r.tail = r.tail[max(len(r.tail)-tailBytes, 0):]
	return len(p), nil
}

// awaitLastLine returns the printable characters of the last line that is not empty.
func (r *errorRelay) awaitLastLine() string {
	select {
	case <-r.done:
	case <-time.After(relayDelay):
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	text := strings.TrimSpace(strings.ToValidUTF8(string(r.tail), ""))
	line := text[strings.LastIndexAny(text, "\r\n")+1:]
	return strings.Join(strings.FieldsFunc(line, func(c rune) bool { return !unicode.IsPrint(c) }), " ")
}
