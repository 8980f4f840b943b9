package chaos

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/test/clustertest"
)

// TestWindows runs the programs for Windows under Wine. Wine has a single user, and does not apply the access lists of pipes. It
// also renames a directory with open files, which Windows refuses. The nodes do not start from an installation, because the
// test is about their files: those have the paths, the encoding and the line ends of Windows.
func TestWindows(t *testing.T) {
	if !isInLab() {
		requireWine(t)
		if *windowsBin == "" {
			runInLab(t, "-windows-bin="+buildForWindows(t))
		} else {
			runInLab(t)
		}
		return
	}
	w := bootWine(t)
	t.Run("pipe", func(t *testing.T) { w.expect(t, 0, "PASS", "namedpipe.test") })
	t.Run("console", w.testConsole)
	t.Run("files", w.testFiles)
	t.Run("pair", w.testPair)
	t.Run("service", w.testService)
}

// startProgram returns a function that waits for the end of the program.
func (w *wine) startProgram(t *testing.T, name string, args ...string) (process *os.Process, wait func() error) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), filepath.Join(w.bin, name), args...)
	var output strings.Builder
	cmd.Stdout, cmd.Stderr = &output, &output
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	return cmd.Process, func() error {
		defer time.AfterFunc(patience, func() { cmd.Process.Kill() }).Stop()
		if err := cmd.Wait(); err != nil {
			return fmt.Errorf("%s: %w:\n%s", name, err, &output)
		}
		return nil
	}
}

// testConsole runs a broker without a configuration file, and finds it in every way.
func (w *wine) testConsole(t *testing.T) {
	w.enter(t, "first try")
	w.expect(t, 5, `no broker is running.*C:\\ProgramData\\mqadmin\\run`, "mqadmin", "node", "ping")
	w.expect(t, 1, `broker install`, "broker", "start")
	_, wait := w.startProgram(t, "broker", "console")
	r := &ring{t: t}
	r.await(t.Context(), func(context.Context) error { _, err := os.Stat("data/run/admin.sock"); return err })
	w.expect(t, 0, `broker@127.0.0.1 +\| true`, "mqadmin", "cluster", "show", "--wait-ready")
	w.expect(t, 0, "No problems found", "mqadmin", "doctor")
	w.expect(t, 0, "pong", "broker", "ping")
	w.expect(t, 0, "ok", "broker", "reload")
	w.expect(t, 0, `sid S-1-5-21-\S+ \(.*ReloadConfig`, "mqadmin", "audit", "show")
	w.expect(t, 1, "already running", "broker", "console")

	second := w.newNode(t, "second", "listener.tcp.default = 127.0.0.1:1883")
	w.expect(t, 1, "stop the program that uses the port", "broker", second.Args("console")...)
	second = w.newNode(t, "second", `admin.socket = C:\first try\data\run\admin.sock`)
	w.expect(t, 1, "in use by another broker", "broker", second.Args("console")...)
	second = w.newNode(t, "second", `admin.socket = \\.\pipe\mqadmin_test`)
	w.expect(t, 2, "set the path of a file", "broker", second.Args("chkconfig")...)

	w.expect(t, 0, "Done", "mqadmin", "context", "add", "name=here", `socket=data\run\admin.sock`)
	w.enter(t, "elsewhere")
	w.expect(t, 0, "pong", "mqadmin", "node", "ping")
	w.expect(t, 0, "Done", "mqadmin", "context", "remove", "name=here")
	w.expect(t, 0, "pong", "mqadmin", "--socket", "c:/FIRST TRY/data/run/admin.sock", "node", "ping")

	w.expect(t, 0, "ok", "broker", "stop", "--data-dir", `C:\first try\data`)
	if err := wait(); err != nil {
		t.Error(err)
	}
	for _, name := range []string{"broker.pid", "admin.sock"} {
		if _, err := os.Stat(w.path("first try/data/run/" + name)); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("%s is left after the stop: %v", name, err)
		}
	}
}

// testFiles uses everything that renames or deletes files on a single node.
func (w *wine) testFiles(t *testing.T) {
	ctx := t.Context()
	w.enter(t, "work files")
	writeText(t, "hello.lua", `os.execute([[echo hello> "C:\work files\hello.txt"]])`, "hooks = {}")
	writeText(t, "users")
	n := w.newNode(t, "single", "metadata.snapshot_min_bytes = 4KB", "log.audit.rotation.size = 2KB", "log.console.rotation.size = 8KB",
		"log.audit.rotation.compress_on_rotate = on", "log.console.rotation.keep = 100", "admin.socket.group = Guests",
		"plugins.vmq_passwd = on", `vmq_passwd.password_file = C:\work files\users`,
		"plugins.vmq_diversity = on", `vmq_diversity.hello.file = C:\work files\hello.lua`)
	r := &ring{t: t, h: newReferee(nil), nodes: []*clustertest.Node{n}}
	r.start(ctx, n)
	if text, err := os.ReadFile("hello.txt"); string(text) != "hello\r\n" {
		t.Errorf("the command of the script has written %q: %v", text, err)
	}
	passwd := exec.CommandContext(ctx, filepath.Join(w.bin, "broker"), "passwd", "users", "ann")
	passwd.Stdin = strings.NewReader("secret\r\n")
	if out, err := passwd.CombinedOutput(); err != nil {
		t.Errorf("passwd: %v: %s", err, out)
	}
	w.expect(t, 0, "ok", "broker", n.Args("reload")...)

	f := r.ownTraffic(false)
	for range 100 {
		f.subscriber(ctx, n)
	}
	for range 12 {
		mustRun(ctx, t, n, "metrics", "reset")
	}
	w.expect(t, 0, "(?s)ReloadConfig(.*ResetMetrics){12}", "mqadmin", "--socket", n.Socket(), "audit", "show")
	for _, pattern := range []string{"log/audit-*.gz", "log/console-*.log", "data/meta/raft/snapshots/*/meta.json"} {
		r.await(ctx, func(context.Context) error {
			if files, _ := filepath.Glob(filepath.Join(n.Dir, pattern)); len(files) == 0 {
				return errors.New("there is no " + pattern)
			}
			return nil
		})
	}

	const jobs = 5
	mustRun(ctx, t, n, "group", "add", "name=jobs", "topic=jobs")
	r.fillGroup(ctx, n, jobs)
	mustRun(ctx, t, n, "backup", `C:\work files\saved.backup`)
	mustRun(ctx, t, n, "node", "report", `file=C:\work files\report.tar.gz`, "--for=0")
	w.expect(t, 0, "", "broker", "init", "127.0.0.1", "--dir", "cluster")
	for _, name := range []string{"saved.backup", "report.tar.gz", "cluster", n.DataDir(), filepath.Join(n.Dir, "log")} {
		if info, err := os.Stat(name); err != nil || info.Mode()&0o007 != 0 { // Wine turns an access list into a mode, with the administrators as group
			t.Errorf("%s is missing, or other users can read it: %v", name, err)
		}
	}
	syscall.Kill(n.PID(), syscall.SIGINT) // Wine turns it into Ctrl+C
	if code := n.ExitCode(); code != 0 {
		t.Errorf("exit code %d after Ctrl+C", code)
	}
	r.start(ctx, n) // from a snapshot
	if sessions, err := n.Sessions(ctx); len(sessions) < len(f.subs) {
		t.Errorf("%d sessions after the restart: %v", len(sessions), err)
	}
	expectNoFileErrors(t, n)
	n.Kill()
	w.expect(t, 5, "has exited", "mqadmin", "--socket", n.Socket(), "node", "ping")

	n = w.newNode(t, "restored")
	r.nodes[0] = n
	r.start(ctx, n)
	mustRun(ctx, t, n, "restore", `C:\work files\saved.backup`)
	worker, wait := w.startProgram(t, "mqadmin", "--socket", n.Socket(), "group", "work", "name=jobs", "--", "cmd", "/c", "echo %JOB_TOPIC%>>done.txt")
	r.awaitGroup("jobs", func(g *pb.Group) bool { return g.GetWaiting()+g.GetInFlight() == 0 })
	worker.Signal(syscall.SIGINT)
	if err := wait(); err != nil {
		t.Error(err)
	}
	if text, err := os.ReadFile("done.txt"); string(text) != strings.Repeat("jobs\r\n", jobs) {
		t.Errorf("the jobs have written %q: %v", text, err)
	}
	expectNoFileErrors(t, n)
}

// testPair sends QoS 2 into a shared group of a Linux node and a Windows node. Each fault begins with a backlog.
func (w *wine) testPair(t *testing.T) {
	ctx := t.Context()
	r := formPlainRing(t, chooseSeed(t), 1, clustertest.Bin(), clustertest.PairSettings()...)
	linux, win := r.nodes[0], w.newNode(t, "windows", clustertest.PairSettings()...)
	r.nodes = append(r.nodes, win)
	r.start(ctx, win)
	if err := win.Join(ctx, linux); err != nil {
		t.Fatal(err)
	}
	stop := func() {
		w.expect(t, 0, "ok", "broker", win.Args("stop")...)
		if t.Failed() || win.ExitCode() != 0 {
			t.Fatal("the node has not stopped cleanly")
		}
	}
	kill := func() {
		r.kill(win)
		w.stopServer(t) // it keeps some connections of a killed process open, and these clients have no keepalive
		w.startServer(t)
	}
	wipe := func(n *clustertest.Node) { shell(t, "rm -r '%s/messages'", n.DataDir()) }
	for _, fault := range []struct {
		name   string
		victim *clustertest.Node
		inject func()
	}{
		{"no fault", nil, func() { mustRun(ctx, t, win, "backup", w.path("pair.backup")) }},
		{"Windows is stopped", win, stop},
		{"Windows is killed", win, kill},
		{"Windows loses its messages", win, func() { kill(); wipe(win) }},
		{"Linux is killed", linux, func() { r.kill(linux) }},
		{"Linux loses its messages", linux, func() { r.kill(linux); wipe(linux) }},
	} {
		awaitPair(ctx, r)
		f := startBacklog(ctx, r)
		awaitPair(ctx, r)
		f.receive(ctx)
		fault.inject()
		f.advance(ctx, 100)
		if fault.victim != nil {
			r.start(ctx, fault.victim)
			awaitPair(ctx, r)
			f.advance(ctx, 100)
		}
		o := f.end(ctx)
		if t.Logf("%s: %+v", fault.name, o); o.Lost+o.Twice+o.Forgotten+o.Refused > 0 || o.Wrong != "" {
			t.FailNow()
		}
	}
	r.await(ctx, func(context.Context) error { return checkTemporaryCopies(win) })
	expectNoFileErrors(t, win)
}

// checkTemporaryCopies returns an error if a deleted checkpoint still takes space. Wine removes the name of a file only when no
// link to it is open, so such names may be left.
func checkTemporaryCopies(n *clustertest.Node) error {
	left, _ := filepath.Glob(filepath.Join(n.DataDir(), "messages", "replicas", "*.tmp", "*"))
	for _, name := range left {
		if info, err := os.Stat(name); err == nil && info.Sys().(*syscall.Stat_t).Nlink == 1 {
			return errors.New(name + " was not deleted")
		}
	}
	return nil
}

// awaitPair waits until both nodes run and have a current copy. It asks only the Linux node for the copies, through its Unix socket.
func awaitPair(ctx context.Context, r *ring) {
	r.t.Helper()
	r.whole(ctx)
	r.await(ctx, func(ctx context.Context) error {
		copies, err := r.nodes[0].Copies(ctx)
		for _, n := range r.nodes {
			if err == nil && copies[n.Name].State != clustertest.CopyCurrent {
				err = fmt.Errorf("the copies are not current: %v", copies)
			}
		}
		return err
	})
}

// startBacklog starts publishers on each node, for a group whose members are offline. The backlog is large enough to be written to
// the tables of the store, which a copy shares with hard links.
func startBacklog(ctx context.Context, r *ring) *traffic {
	const backlog = 300 // messages of each publisher
	f := r.ownTraffic(true)
	for _, n := range r.nodes {
		f.subscriber(ctx, n)
		f.publishers(n)
	}
	for _, p := range f.pubs {
		p.qos, p.interval = 2, 5*time.Millisecond
		p.suffix = func(n int) string {
			if n >= backlog {
				return ""
			}
			return strings.Repeat(" ", 16<<10)
		}
	}
	f.send(ctx)
	f.advance(ctx, backlog)
	return f
}

// testService installs the service with a configuration file that has a relative path, and controls it from another directory.
func (w *wine) testService(t *testing.T) {
	ctx := t.Context()
	w.stopServer(t) // after its first start, Wine gives services another environment than consoles
	w.startServer(t)
	w.enter(t, "the service")
	settings := []string{
		"listener.tcp.default = 127.0.0.1:1883", "allow_anonymous = on", "vmq_acl.acl_file = rules.acl", "plugins.vmq_passwd = off", "log.syslog = on",
	}
	writeText(t, "broker.conf", settings...)
	writeText(t, "rules.acl", "topic #")
	w.expect(t, 0, "is installed", "broker", "install", "--config", "broker.conf")
	w.expect(t, 1, "already exists", "broker", "install", "--config", "broker.conf")

	w.enter(t, "elsewhere")
	w.expect(t, 0, "is running", "broker", "start")
	w.expect(t, 0, `already running \(pid`, "broker", "start")
	w.expect(t, 0, "pong", "broker", "ping")
	w.expect(t, 0, "ok", "broker", "reload")
	w.expect(t, 0, "Done", "mqadmin", "group", "add", "name=jobs", "topic=jobs")
	if t.Failed() {
		return
	}
	r := &ring{t: t, h: newReferee(nil)}
	r.fillGroup(ctx, &clustertest.Node{Config: clustertest.Config{MQTT: "127.0.0.1:1883"}}, 100)

	other := w.newNode(t, "other")
	r.start(ctx, other)
	w.expect(t, 0, "ok", "broker", other.Args("stop")...)
	w.expect(t, 1, "not running", "broker", other.Args("stop")...)
	w.expect(t, 0, "pong", "mqadmin", "node", "ping")

	w.expect(t, 0, "is running", "broker", "restart", "--config", `c:\THE SERVICE\broker.conf`)
	w.expect(t, 0, `^100\s*$`, "mqadmin", "group", "show", "--jq", ".groups[0].waiting")
	writeText(t, w.path("the service/broker.conf"), "allow_anonymous = perhaps")
	w.expect(t, 0, "ok", "broker", "stop")
	w.expect(t, 5, "no broker is running", "mqadmin", "node", "ping")
	w.expect(t, 2, "allow_anonymous", "broker", "start")

	writeText(t, w.path("the service/broker.conf"), settings...)
	taken, err := net.Listen("tcp", "127.0.0.1:1883")
	if err != nil {
		t.Fatal(err)
	}
	w.expect(t, 1, "stopped during startup", "broker", "start")
	taken.Close()
	w.expect(t, 0, "is running", "broker", "start")
	w.expect(t, 0, "was removed", "broker", "uninstall")
	w.expect(t, 5, "no broker is running", "mqadmin", "node", "ping")
	w.expect(t, 1, "is not installed", "broker", "uninstall")
}
