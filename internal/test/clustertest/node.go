// Package clustertest runs the real programs as separate processes, on loopback or in network
// namespaces that the test creates. Only tests, the demo and the benchmarks import it.
package clustertest

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/mqadmin/mqadmin/internal/test/kit/machine"
	"github.com/mqadmin/mqadmin/internal/test/kit/poll"
)

// Config describes one broker process.
type Config struct {
	// Bin is the directory with the broker and mqadmin binaries.
	Bin string
	// Dir is the node's own directory; data, run and log lie below it.
	Dir string
	// Name is the node name, such as n1@127.0.0.1.
	Name string
	// MQTT, Cluster and HTTP are host:port; New fills empty ones with free
	// ports of 127.0.0.1.
	MQTT, Cluster, HTTP string
	// Settings are further lines of the configuration file.
	Settings []string
	// Output gets the output and log of the process; nil drops them.
	Output io.Writer
}

// Node is a broker process and the directories that outlive it.
type Node struct {
	Config
	cmd    *exec.Cmd
	exited chan struct{}
	err    error // of the process, readable once exited is closed
	tail   tail

	installation *Installation // nil for a node from New
	disturbances disturbances
}

// ServingLine is how the line starts that a broker prints when it serves.
const ServingLine = "broker serves"

func (c *Config) fillAddresses() error {
	for _, addr := range []*string{&c.MQTT, &c.Cluster, &c.HTTP} {
		if *addr != "" {
			continue
		}
		free, err := machine.FreeAddress()
		if err != nil {
			return err
		}
		*addr = free
	}
	return nil
}

// New writes the configuration file of a node that accepts anonymous clients over TCP; Start runs it. Fault tests use Install instead.
func New(cfg Config) (*Node, error) {
	if err := cfg.fillAddresses(); err != nil {
		return nil, err
	}
	if err := os.MkdirAll(cfg.Dir, 0o755); err != nil {
		return nil, err
	}
	acl := filepath.Join(cfg.Dir, "vmq.acl")
	if err := os.WriteFile(acl, []byte("topic #\n"), 0o600); err != nil {
		return nil, err
	}
	lines := append([]string{
		"nodename = " + cfg.Name,
		"distributed_cookie = clustertest-cookie-of-some-length",
		"listener.tcp.default = " + cfg.MQTT,
		"listener.vmq.clustering = " + cfg.Cluster,
		"listener.http.default = " + cfg.HTTP,
		"allow_anonymous = on",
		"plugins.vmq_passwd = off",
		"plugins.vmq_acl = on",
		"vmq_acl.acl_file = " + acl,
	}, cfg.Settings...)
	n := &Node{Config: cfg}
	if err := os.WriteFile(n.ConfigFile(), []byte(strings.Join(lines, "\n")+"\n"), 0o600); err != nil {
		return nil, err
	}
	return n, nil
}

// ConfigFile is the path of the node's configuration.
func (n *Node) ConfigFile() string { return filepath.Join(n.Dir, "broker.conf") }

// Socket is the path of the node's admin socket.
func (n *Node) Socket() string { return filepath.Join(n.Dir, "run", "admin.sock") }

// DialAdmin returns a connection to the node's admin socket. The caller closes it.
func (n *Node) DialAdmin() (*grpc.ClientConn, error) {
	conn, err := grpc.NewClient("unix:"+n.Socket(), grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		return nil, fmt.Errorf("connecting to %s: %w", n.Name, err)
	}
	return conn, nil
}

// DataDir is the directory with the node's metadata and messages.
func (n *Node) DataDir() string { return filepath.Join(n.Dir, "data") }

// Args is a broker subcommand with this node's configuration and directories.
func (n *Node) Args(subcommand ...string) []string { return append(subcommand, n.dirs()...) }

// dirs are the flags that keep everything below the node's directory.
func (n *Node) dirs() []string {
	return []string{
		"--config", n.ConfigFile(), "--data-dir", n.DataDir(),
		"--run-dir", filepath.Join(n.Dir, "run"), "--log-dir", filepath.Join(n.Dir, "log"),
	}
}

// Start runs `broker console` and returns when it serves, or with its output if it fails.
func (n *Node) Start(ctx context.Context) error {
	n.cmd = exec.Command(filepath.Join(n.Bin, "broker"), n.Args("console")...)
	out, err := n.cmd.StdoutPipe()
	if err != nil {
		return err
	}
	n.tail.reset()
	n.cmd.Stderr = &n.tail
	if n.Output != nil {
		n.cmd.Stderr = io.MultiWriter(&n.tail, n.Output)
	}
	if err := n.cmd.Start(); err != nil {
		return fmt.Errorf("starting %s: %w", n.Name, err)
	}
	serving, exited := make(chan struct{}), make(chan struct{})
	n.exited = exited
	go n.wait(out, serving, exited)
	select {
	case <-serving:
		return nil
	case <-exited:
		return fmt.Errorf("%s ended before it served (%w):\n%s", n.Name, n.err, n.tail.String())
	case <-ctx.Done():
		n.Kill()
		return fmt.Errorf("%s does not serve: %w:\n%s", n.Name, ctx.Err(), n.tail.String())
	}
}

// wait reads the process's output to its end and then its exit status.
func (n *Node) wait(out io.Reader, serving, exited chan struct{}) {
	lines := bufio.NewScanner(out)
	for lines.Scan() {
		if serving != nil && strings.HasPrefix(lines.Text(), ServingLine) {
			close(serving)
			serving = nil
		}
		fmt.Fprintln(&n.tail, lines.Text())
		if n.Output != nil {
			fmt.Fprintf(n.Output, "%s: %s\n", n.Name, lines.Text())
		}
	}
	n.err = n.cmd.Wait()
	if n.err == nil {
		n.err = errors.New("exit status 0")
	}
	close(exited)
}

// Kill ends the process as a power cut does and waits for its end.
func (n *Node) Kill() {
	if n.cmd == nil || n.cmd.Process == nil {
		return
	}
	defer n.Disturb()()
	_ = n.cmd.Process.Kill()
	<-n.exited
}

// Stop ends the process as an operator does (SIGTERM) and returns its error
// unless it exits with status 0 in time.
func (n *Node) Stop(timeout time.Duration) error {
	if n.cmd == nil || n.cmd.Process == nil || !n.Running() {
		return nil
	}
	if n.installation != nil {
		n.installation.checkDenials(n)
	}
	defer n.Disturb()()
	if err := n.cmd.Process.Signal(syscall.SIGTERM); err != nil {
		return err
	}
	select {
	case <-n.exited:
	case <-time.After(timeout):
		n.Kill()
		return fmt.Errorf("%s did not stop within %v:\n%s", n.Name, timeout, n.tail.String())
	}
	if code := n.cmd.ProcessState.ExitCode(); code != 0 {
		return fmt.Errorf("%s stopped with status %d:\n%s", n.Name, code, n.tail.String())
	}
	return nil
}

// Running reports whether the process is there.
func (n *Node) Running() bool {
	if n.exited == nil {
		return false
	}
	select {
	case <-n.exited:
		return false
	default:
		return true
	}
}

// PID is the number of the process.
func (n *Node) PID() int { return n.cmd.Process.Pid }

// Exited is closed when the process has ended.
func (n *Node) Exited() <-chan struct{} { return n.exited }

// ExitCode is the status of a process that has ended, −1 if a signal ended it.
func (n *Node) ExitCode() int {
	<-n.exited
	return n.cmd.ProcessState.ExitCode()
}

// Tail returns the end of the process's output.
func (n *Node) Tail() string { return n.tail.String() }

// Result is the output and exit code of a command.
type Result struct {
	Stdout, Stderr string
	Code           int
}

// Admin runs mqadmin against this node.
func (n *Node) Admin(ctx context.Context, args ...string) Result {
	return Run(ctx, filepath.Join(n.Bin, "mqadmin"), append([]string{"--socket", n.Socket()}, args...)...)
}

// Broker runs a broker subcommand with this node's directories.
func (n *Node) Broker(ctx context.Context, args ...string) Result {
	return Run(ctx, filepath.Join(n.Bin, "broker"), n.Args(args...)...)
}

// Run runs a command to its end. Code is −1 when it could not be started.
func Run(ctx context.Context, name string, args ...string) Result {
	return runWithInput(ctx, "", name, args)
}

func runWithInput(ctx context.Context, input, name string, args []string) Result {
	var out, errs bytes.Buffer
	cmd := exec.CommandContext(ctx, name, args...)
	if input != "" {
		cmd.Stdin = strings.NewReader(input)
	}
	cmd.Stdout, cmd.Stderr = &out, &errs
	err := cmd.Run()
	r := Result{Stdout: out.String(), Stderr: errs.String()}
	if err != nil {
		r.Code = cmd.ProcessState.ExitCode()
		if r.Code < 0 {
			r.Stderr += err.Error()
		}
	}
	return r
}

// FindRoot returns the directory of the main module, also when it is called from a module in scripts.
func FindRoot(ctx context.Context) (string, error) {
	r := Run(ctx, "go", "list", "-m", "-f", "{{.Dir}}", "github.com/mqadmin/mqadmin")
	if r.Code != 0 {
		return "", fmt.Errorf("finding the source code:\n%s", r.Stderr)
	}
	return strings.TrimSpace(r.Stdout), nil
}

// Build compiles both programs into dir, with further flags of go build.
func Build(ctx context.Context, dir string, flags ...string) error {
	root, err := FindRoot(ctx) // another module may lack dependencies of the programs
	if err != nil {
		return err
	}
	if dir, err = filepath.Abs(dir); err != nil {
		return err
	}
	args := append([]string{"-C", root, "build", "-ldflags=-w", "-o", dir}, flags...)
	args = append(args, "github.com/mqadmin/mqadmin/cmd/broker", "github.com/mqadmin/mqadmin/cmd/mqadmin")
	if r := Run(ctx, "go", args...); r.Code != 0 {
		return fmt.Errorf("building the programs:\n%s", r.Stderr)
	}
	return nil
}

// tail keeps the last lines of a process's output.
type tail struct {
	mu  sync.Mutex
	buf []byte
}

const tailSize = 16 << 10

func (t *tail) Write(b []byte) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.buf = append(t.buf, b...)
	if over := len(t.buf) - tailSize; over > 0 {
		t.buf = append(t.buf[:0], t.buf[over:]...)
	}
	return len(b), nil
}

func (t *tail) String() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return string(t.buf)
}

func (t *tail) reset() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.buf = nil
}

// Await polls at the fixed interval with which the benchmarks and the demo measure times. Tests use package poll.
func Await(ctx context.Context, ok func() error) error {
	return poll.AwaitEvery(ctx, 20*time.Millisecond, ok)
}
