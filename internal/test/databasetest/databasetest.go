// Package databasetest starts temporary database servers for tests, on free loopback ports. A test
// is skipped if the server that it needs is not installed.
package databasetest

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/plugin/dbpool"
	"github.com/mqadmin/mqadmin/internal/test/kit/machine"
	"github.com/mqadmin/mqadmin/internal/test/suite"
)

// Required is the environment variable that turns skipped tests into failed ones: where all
// servers are installed, none may be missed.
const Required = "DATABASES_REQUIRED"

// startTimeout is how long a server may take until it answers.
const startTimeout = 2 * time.Minute

// Server is one that has been started.
type Server struct {
	// Settings are for its client.
	Settings dbpool.Settings

	authority  string // that has signed its certificate
	securePort int    // for TLS, if another than that of Settings

	command func() *exec.Cmd
	ready   func(ctx context.Context) error
	log     string
	process *exec.Cmd // nil while it is down
	ended   chan struct{}
}

// Addr returns host:port.
func (s *Server) Addr() string { return s.Settings.Address() }

// Kill ends the server as a crash does.
func (s *Server) Kill(t testing.TB) {
	t.Helper()
	if err := s.kill(); err != nil {
		t.Fatal(err)
	}
}

func (s *Server) kill() error {
	p := s.process
	if p == nil {
		return nil
	}
	s.process = nil
	killChildren(p.Process)
	err := p.Process.Kill()
	<-s.ended
	return err
}

// childrenOf lists the processes that serve the connections of some servers. They go on
// for a while without their parent.
func childrenOf(pid int) []int {
	var out []int
	lists, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/children", pid))
	for _, list := range lists {
		text, _ := os.ReadFile(list)
		for field := range strings.FieldsSeq(string(text)) {
			if child, err := strconv.Atoi(field); err == nil {
				out = append(out, child)
			}
		}
	}
	return out
}

// Processes lists the server's process and those that serve its connections.
func (s *Server) Processes() []int {
	return append([]int{s.process.Process.Pid}, childrenOf(s.process.Process.Pid)...)
}

// Start starts a server that was killed, on the same port and with the same data. It returns
// when the server answers.
func (s *Server) Start(t testing.TB) {
	t.Helper()
	if err := s.start(); err != nil {
		t.Fatal(err)
	}
}

func (s *Server) start() error {
	ctx, cancel := context.WithTimeout(context.Background(), startTimeout)
	defer cancel()
	for {
		c := s.command()
		out, err := os.OpenFile(s.log, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
		if err != nil {
			return err
		}
		c.Stdout, c.Stderr = out, out
		err = c.Start()
		out.Close()
		if err != nil {
			return fmt.Errorf("starting %s: %w", c.Path, err)
		}
		ended := make(chan struct{})
		go func() { _ = c.Wait(); close(ended) }()
		if s.await(ctx, ended) {
			s.process, s.ended = c, ended
			return nil
		}
		if ctx.Err() != nil {
			_ = c.Process.Kill()
			text, _ := os.ReadFile(s.log)
			return fmt.Errorf("%s does not answer; it wrote:\n%s", c.Path, text[max(0, len(text)-2000):])
		}
		// The port may still be in use, or the memory of the process that was killed.
		time.Sleep(50 * time.Millisecond)
	}
}

// await reports whether the server answers before it ends.
func (s *Server) await(ctx context.Context, ended <-chan struct{}) bool {
	for {
		try, cancel := context.WithTimeout(ctx, time.Second)
		err := s.ready(try)
		cancel()
		if err == nil {
			return true
		}
		select {
		case <-ended:
			return false
		case <-ctx.Done():
			return false
		case <-time.After(20 * time.Millisecond):
		}
	}
}

// shared are the servers that the tests of one process use together.
var shared struct {
	mu      sync.Mutex
	servers map[string]*Server
	dirs    []string
	users   int  // calls of get whose tests are running
	main    bool // Main ends them, not their last user
}

// Main runs the tests of a package and ends the servers that they have used.
func Main(m *testing.M) int {
	shared.main = true
	defer Close()
	return m.Run()
}

// Close ends the servers of all tests, for a package with a TestMain of its own.
func Close() {
	shared.mu.Lock()
	defer shared.mu.Unlock()
	closeServers()
}

// release runs at the end of a test, while a parallel one may still use the servers.
func release() {
	shared.mu.Lock()
	defer shared.mu.Unlock()
	if shared.users--; shared.users == 0 && !shared.main {
		closeServers()
	}
}

// closeServers requires that the caller has locked shared.mu.
func closeServers() {
	for _, s := range shared.servers {
		_ = s.kill()
	}
	for _, dir := range shared.dirs {
		_ = os.RemoveAll(dir)
	}
	shared.servers, shared.dirs = nil, nil
}

// errMissing is why a server cannot be had here.
type errMissing string

func (e errMissing) Error() string { return string(e) }

// IsMissing reports whether a server could not be started because it is not installed.
func IsMissing(err error) bool {
	_, ok := errors.AsType[errMissing](err)
	return ok
}

// get returns the server of that name. In a package with Main all tests share it. Otherwise it
// ends with the last running test that uses a server.
func get(t testing.TB, name string, open func(dir string, port int) (*Server, error)) *Server {
	t.Helper()
	suite.RequireSystemName(t)
	if testing.Short() {
		t.Skip("starts a database server; not with -short")
	}
	shared.mu.Lock()
	defer shared.mu.Unlock()
	shared.users++
	t.Cleanup(release)
	if s := shared.servers[name]; s != nil {
		if s.process == nil { // a test has left it killed
			s.Start(t)
		}
		return s
	}
	dir, err := os.MkdirTemp("", "mqadmin-"+name)
	if err != nil {
		t.Fatal(err)
	}
	shared.dirs = append(shared.dirs, dir)
	s, err := openIn(dir, open)
	if IsMissing(err) && os.Getenv(Required) == "" {
		t.Skip(err)
	}
	if err != nil {
		t.Fatal(err)
	}
	if shared.servers == nil {
		shared.servers = map[string]*Server{}
	}
	shared.servers[name] = s
	return s
}

// openIn starts a server with its data in dir.
func openIn(dir string, open func(dir string, port int) (*Server, error)) (*Server, error) {
	if err := os.Chmod(dir, 0o711); err != nil { // servers run as other users
		return nil, err
	}
	port, err := freePort()
	if err != nil {
		return nil, err
	}
	s, err := open(dir, port)
	if err != nil {
		return nil, err
	}
	s.log = filepath.Join(dir, "log")
	return s, s.start()
}

func freePort() (int, error) {
	address, err := machine.FreeAddress()
	if err != nil {
		return 0, err
	}
	return int(netip.MustParseAddrPort(address).Port()), nil
}

// program returns the path of a server.
func program(name, debian string, places ...string) (string, error) {
	if path, err := exec.LookPath(name); err == nil {
		return path, nil
	}
	for _, place := range places {
		if found, _ := filepath.Glob(place); len(found) > 0 {
			slices.Sort(found)
			return found[len(found)-1], nil
		}
	}
	return "", errMissing(fmt.Sprintf("no %s here (Debian: apt-get install %s)", name, debian))
}

// as lets a command run as another user, which some servers want instead of root.
func as(c *exec.Cmd, name string) (*exec.Cmd, error) {
	if os.Getuid() != 0 {
		return c, nil
	}
	u, err := user.Lookup(name)
	if err != nil {
		return nil, errMissing("no user " + name + " here")
	}
	uid, err1 := strconv.ParseUint(u.Uid, 10, 32)
	gid, err2 := strconv.ParseUint(u.Gid, 10, 32)
	setUser(c, uint32(uid), uint32(gid))
	c.Dir = "/"
	return c, errors.Join(err1, err2)
}

// ownedBy makes a directory that a server may write.
func ownedBy(dir, name string) error {
	return errors.Join(os.Mkdir(dir, 0o700), giveTo(dir, name))
}

// giveTo gives a file or directory to the user of a server. Without a name, or if the tests are not
// run by root, that is the current user.
func giveTo(path, name string) error {
	if name == "" || os.Getuid() != 0 {
		return nil
	}
	u, err := user.Lookup(name)
	if err != nil {
		return errMissing("no user " + name + " here")
	}
	uid, err1 := strconv.Atoi(u.Uid)
	gid, err2 := strconv.Atoi(u.Gid)
	return errors.Join(err1, err2, os.Chown(path, uid, gid))
}

func run(c *exec.Cmd) error {
	if out, err := c.CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w\n%s", c.Path, err, out)
	}
	return nil
}
