package growth

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net/http"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc"

	"github.com/mqadmin/mqadmin/internal/admin/console/consoleurl"
	"github.com/mqadmin/mqadmin/internal/cli"
	"github.com/mqadmin/mqadmin/internal/cli/command"
)

// via is the interface through which a row runs its operation.
type via string

const (
	viaCommand via = "command"
	viaREST    via = "rest"
	viaConsole via = "console"
	// viaNothing is for the row of a pair that gets no requests.
	viaNothing via = "idle"
)

// runRow measures one run. The command works on the first site and the REST route on the second, so each has its own data to change. Both
// are sent to the node of the other site.
func (p *pair) runRow(ctx context.Context, r row) (c cost) {
	s, run := p.sites[0], (*site).runCommand
	switch r.via {
	case viaREST:
		s, run = p.sites[1], (*site).runOverREST
	case viaConsole:
		run = (*site).loadPage
	case viaNothing:
		return cost{cpu: p.idleCPU, nodePeak: p.readPeak()}
	case viaCommand:
	}
	if r.via != viaConsole && r.prepare != "" {
		if c.err = s.run(ctx, r.prepare); c.err != nil {
			return c
		}
	}
	for _, s := range p.sites {
		c.err = cmp.Or(c.err, resetPeak(s.node.PID()))
	}
	before, err := p.readCPU()
	if c.err = cmp.Or(c.err, err); c.err != nil {
		return c
	}
	began := time.Now()
	c = run(s, ctx, r.operation)
	after, err := p.readCPU()
	// On a busy machine a long row takes even longer, and the periodic work of that time would make it look quadratic.
	idle := time.Duration(float64(p.idleCPU) * float64(time.Since(began)) / float64(idleTime))
	c.cpu, c.err = c.cpu+max(after-before-idle, 0), cmp.Or(c.err, err)
	c.nodePeak = p.readPeak()
	return c
}

// byteCounter discards what it counts.
type byteCounter int64

func (c *byteCounter) Write(b []byte) (int, error) {
	*c += byteCounter(len(b))
	return len(b), nil
}

func (op operation) checkExit(code int, stderr string) error {
	if code != command.ExitOK && (code != command.ExitCheck || !op.isCheck) {
		return fmt.Errorf("exit code %d: %.300s", code, strings.TrimSpace(stderr))
	}
	return nil
}

// runCommand returns the cost of the mqadmin process alone.
func (s *site) runCommand(ctx context.Context, op operation) (c cost) {
	var stdout byteCounter
	var stderr strings.Builder
	cmd := exec.CommandContext(ctx, filepath.Join(s.bin, "mqadmin"), append(s.splitLine(op.line), "--socket", s.findOther().node.Socket())...)
	cmd.Stdout, cmd.Stderr = &stdout, &stderr
	if c.err = cmd.Start(); c.err != nil {
		return c
	}
	// The peak that the kernel reports for a child includes the size of its parent, so it is sampled instead.
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		_ = cmd.Wait() // the exit code is checked below
	}()
	for isRunning := true; isRunning; {
		select {
		case <-ended:
			isRunning = false
		case <-time.After(5 * time.Millisecond):
			c.commandPeak = max(c.commandPeak, readPeak(cmd.Process.Pid))
		}
	}
	c.cpu, c.output = cmd.ProcessState.UserTime()+cmd.ProcessState.SystemTime(), int64(stdout)+int64(stderr.Len())
	c.err = op.checkExit(cmd.ProcessState.ExitCode(), stderr.String())
	return c
}

// runOverREST runs the command in this process, and turns each of its calls into a REST request. It counts the bytes of the responses.
func (s *site) runOverREST(ctx context.Context, op operation) cost {
	var stderr strings.Builder
	conn, args := &restConn{address: s.findOther().node.HTTP}, append([]string{"mqadmin"}, s.splitLine(op.line)...)
	if slices.Contains(args, "--no-limit") && !slices.Contains(args, "--format") { // drawing a table would only prolong the benchmark
		args = append(args, "--format", "jsonl")
	}
	code := cli.Run(ctx, args, cli.System{
		Out: io.Discard, Err: &stderr, Getenv: func(string) string { return "" }, OmitsCompletion: true,
		Dial: func(context.Context) (grpc.ClientConnInterface, error) { return conn, nil },
	})
	if needsNoBroker := code == command.ExitOK && conn.received.Load() == 0; needsNoBroker || conn.lacksRoute.Load() {
		return cost{err: errNoRoute}
	}
	return cost{output: conn.received.Load(), err: op.checkExit(code, stderr.String())}
}

func (s *site) loadPage(ctx context.Context, op operation) (c cost) {
	address := "http://" + s.findOther().node.HTTP + consoleurl.Path + strings.TrimPrefix(s.expand(op.page), "/")
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, address, http.NoBody)
	if err != nil {
		return cost{err: err}
	}
	body, err := fetch(req)
	return cost{output: int64(len(body)), err: err}
}

// fetch returns the body of a successful response.
func fetch(req *http.Request) ([]byte, error) {
	resp, err := http.DefaultTransport.RoundTrip(req) // a redirect would lead to another page
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if resp.StatusCode != http.StatusOK {
		return body, fmt.Errorf("%s %.100s: %s: %.300s", req.Method, req.URL.Path, resp.Status, body)
	}
	return body, err
}
