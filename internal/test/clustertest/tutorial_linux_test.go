package clustertest_test

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/mqadmin/mqadmin/internal/test/clustertest"
)

// repository is the top of the tree.
const repository = "../../.."

// block is a code block of a tutorial. The comment before it says what to do with it: "run: WHERE"
// or "file: WHERE, PATH", optionally followed by "; stdin: TEXT", "; password: TEXT" or "; prints: TEXT".
// In a "text" block, each line "$ COMMAND" is followed by the command's output.
type block struct {
	line     int
	language string
	verb     string // "run", "file", or empty if there is no comment
	where    []string
	options  map[string]string
	body     []string
}

// readTutorial returns the blocks of a page. A shell block without a comment is an error, because
// it would not be tested.
func readTutorial(t *testing.T, page string) []block {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(repository, page))
	if err != nil {
		t.Fatal(err)
	}
	comment := regexp.MustCompile(`^<!-- (run|file): ([^;]*?)(?:; (stdin|password|prints): (.*?))? -->$`)
	var out []block
	var next block
	inside := false
	for i, line := range strings.Split(string(text), "\n") {
		m := comment.FindStringSubmatch(line)
		switch {
		case m != nil:
			next = block{verb: m[1], where: strings.Split(m[2], ", "), options: map[string]string{m[3]: m[4]}}
		case strings.HasPrefix(line, "```") && !inside:
			inside, next.line, next.language = true, i+1, strings.TrimPrefix(line, "```")
		case strings.HasPrefix(line, "```"):
			if next.verb != "" {
				out = append(out, next)
			} else if next.language == "sh" {
				t.Errorf("%s:%d: a comment <!-- run: … --> must say where these commands run", page, next.line)
			}
			inside, next = false, block{}
		case inside:
			next.body = append(next.body, line)
		case strings.TrimSpace(line) != "":
			next = block{} // a comment belongs to the block right after it
		}
	}
	if len(out) < 3 {
		t.Fatalf("%s has only %d blocks with a comment", page, len(out))
	}
	return out
}

// commands splits a block into shell commands, some of which have several lines.
func (b block) commands() (commands []string) {
	for _, line := range b.body {
		if last := len(commands) - 1; last >= 0 && (strings.HasPrefix(line, " ") || line == "done") {
			commands[last] += "\n" + line
		} else {
			commands = append(commands, line)
		}
	}
	return commands
}

func TestSystemReadme(t *testing.T) {
	t.Parallel()
	r := newReader(t, 2)
	if r == nil {
		return
	}
	for _, b := range readTutorial(t, "docs/getting-started/first-cluster.md") { // the README leaves these steps to the tutorial
		if strings.Contains(b.body[0], "cluster join") {
			break
		}
		for _, h := range r.findHosts(t, b) {
			r.followBlock(t, h, b)
		}
	}
	r.follow(t, "README.md")
	awaitMembers(t, r.hosts[0].Node, r.hosts[1].Node)
}

func TestSystemFirstClusterTutorial(t *testing.T) {
	t.Parallel()
	if r := newReader(t, 2); r != nil {
		r.follow(t, "docs/getting-started/first-cluster.md")
		awaitMembers(t, r.hosts[0].Node, r.hosts[1].Node)
	}
}

func TestSystemSecureClusterTutorial(t *testing.T) {
	t.Parallel()
	r := newReader(t, 3)
	if r == nil {
		return
	}
	l := r.hosts[0].lab
	l.install(t)
	writeFile(t, filepath.Join(l.dir, "system", "systemctl"), "#!/bin/sh\nexec broker \"$1\"\n", 0o755)
	writeFile(t, filepath.Join(l.dir, "system", "scp"), "#!/bin/sh\nhost=${3%:}\nexec cp \"$1\" \"$2\" "+l.dir+"/host-${host##*.}/home\n", 0o755)
	packaged, err := filepath.Abs(filepath.Join(repository, "scripts", "packages", "files"))
	if err != nil {
		t.Fatal(err)
	}
	for _, h := range r.hosts { // what installing the package does
		h.ok(t, "echo mqadmin:x:64000: >>/etc/group && mkdir /etc/mqadmin && cd "+packaged+
			" && install -m 640 -g mqadmin broker.conf vmq.acl vmq.passwd /etc/mqadmin && broker start")
	}
	r.follow(t, "docs/getting-started/secure-cluster.md")
	awaitMembers(t, r.hosts[0].Node, r.hosts[1].Node, r.hosts[2].Node)
}

// reader follows a tutorial on the hosts of a lab.
type reader struct {
	hosts       []*host // 192.168.100.123 and up
	workstation *host
	background  *lockedBuffer // output of the command in the background
	stop        func()        // ends that command
}

// newReader creates the hosts. Outside a lab it runs the test again in one, and returns nil.
func newReader(t *testing.T, hosts int) *reader {
	t.Helper()
	skipShort(t)
	if why := missing(); why != "" {
		t.Skip("cannot create the tutorial's hosts: " + why)
	}
	for _, program := range []string{"mosquitto_pub", "mosquitto_sub", "openssl"} {
		if _, err := exec.LookPath(program); err != nil {
			t.Skip("the tutorial needs " + program)
		}
	}
	if !insideLab() {
		runLab(t)
		return nil
	}
	l := newLab(t)
	r := &reader{workstation: l.newHost(t, "workstation", "10")}
	for i := range hosts {
		r.hosts = append(r.hosts, l.newHost(t, "broker", fmt.Sprint(123+i)))
	}
	for _, h := range append(r.hosts, r.workstation) {
		h.ok(t, "mkdir /etc/ssl "+h.file("home")+" && touch /etc/ssl/openssl.cnf && ln -s "+bin()+" "+h.file("home", "bin"))
	}
	return r
}

func (r *reader) follow(t *testing.T, page string) {
	defer func() {
		if r.stop != nil {
			r.stop()
		}
	}()
	for _, b := range readTutorial(t, page) {
		if slices.Contains(b.where, "package") { // the tests of scripts/packages install packages
			continue
		}
		ok := t.Run(fmt.Sprintf("line %d", b.line), func(t *testing.T) {
			for _, h := range r.findHosts(t, b) {
				r.followBlock(t, h, b)
			}
		})
		if !ok {
			t.FailNow() // the next blocks depend on this one
		}
	}
}

func (r *reader) findHosts(t *testing.T, b block) (hosts []*host) {
	t.Helper()
	for _, where := range b.where {
		switch i := slices.Index([]string{"first host", "second host", "third host"}, where); {
		case i >= 0:
			hosts = append(hosts, r.hosts[i])
		case where == "each host":
			return r.hosts
		case where == "workstation":
			return []*host{r.workstation}
		case where == "clone" && len(b.where) == 1:
			return r.hosts[:1]
		}
	}
	if hosts == nil {
		t.Fatalf("unknown place %q", b.where)
	}
	return hosts
}

func (r *reader) followBlock(t *testing.T, h *host, b block) {
	switch {
	case b.verb == "file":
		text := strings.Join(b.body, "\n")
		if b.where[0] == "each host" {
			text = strings.ReplaceAll(text, "192.168.100.123", strings.TrimPrefix(h.Name, "broker@"))
		}
		h.ok(t, h.atHome("cat >"+b.where[1]+" <<'EOF'\n"+text+"\nEOF"))
	case b.language == "text":
		compareOutput(t, h, b)
	case slices.Contains(b.where, "in the background"):
		r.startConsumer(t, h, b.body[0])
	default:
		for _, command := range b.commands() {
			r.run(t, h, b, command)
		}
	}
}

// atHome makes a command run in the reader's directory on the host, and stop at its first error.
func (h *host) atHome(command string) string { return "set -e; cd " + h.file("home") + "; " + command }

func (r *reader) run(t *testing.T, h *host, b block, command string) {
	t.Helper()
	if target, ok := strings.CutPrefix(command, "make "); ok {
		must(t, "make -C "+repository+" -n "+target) // the targets have their own tests
		return
	}
	if password := b.options["password"]; password != "" { // the test has no terminal for the prompt
		command = "echo " + password + " | " + command + " --password-stdin"
	}
	if stdin := b.options["stdin"]; stdin != "" {
		command = "{ " + command + "; } <<'EOF'\n" + stdin + "\nEOF"
	}
	res := h.sh(t, h.atHome(command))
	if refused := strings.HasSuffix(command, " # refused"); refused != (res.Code != 0) {
		t.Fatalf("%s on %s: exit code %d", command, h.Name, res.Code)
	}
	if want := b.options["prints"]; !strings.Contains(res.Stdout, want) {
		t.Errorf("%s does not print %q", command, want)
	}
	if strings.HasPrefix(command, "mosquitto_pub") && r.background != nil {
		r.awaitDelivery(t, command)
	}
}

// startConsumer runs the subscriber worker-1 in the background, and waits for its subscription.
func (r *reader) startConsumer(t *testing.T, h *host, line string) {
	t.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	args := h.enter("exec " + line)
	cmd := exec.CommandContext(ctx, args[0], args[1:]...)
	var out lockedBuffer
	cmd.Stdout, cmd.Stderr = &out, &out
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	r.stop, r.background = func() { cancel(); _ = cmd.Wait() }, &out
	await(t, func() error {
		res := r.hosts[0].Admin(t.Context(), "session", "show", "--topic", "--is_online=true", "--client_id=worker-1")
		if !strings.Contains(res.Stdout, "jobs") {
			return fmt.Errorf("worker-1 has not subscribed: %s%s", res.Stdout, res.Stderr)
		}
		return nil
	})
}

// awaitDelivery waits until the consumer has printed the publisher's message.
func (r *reader) awaitDelivery(t *testing.T, line string) {
	t.Helper()
	m := regexp.MustCompile(`-m '(.*?)'`).FindStringSubmatch(line)
	if m == nil {
		t.Fatalf("no message in %q", line)
	}
	await(t, func() error {
		if !strings.Contains(r.background.String(), m[1]) {
			return fmt.Errorf("the consumer printed %q, not %q", r.background.String(), m[1])
		}
		return nil
	})
}

// compareOutput runs the commands of a text block until they print the text below them.
func compareOutput(t *testing.T, h *host, b block) {
	for _, part := range strings.Split("\n"+strings.Join(b.body, "\n"), "\n$ ")[1:] {
		command, want, _ := strings.Cut(part, "\n")
		await(t, func() error {
			args := h.enter(h.atHome(command + " 2>&1"))
			res := clustertest.Run(t.Context(), args[0], args[1:]...)
			if diff := diffOf(want, strings.TrimSpace(res.Stdout)); diff != "" {
				return fmt.Errorf("%s (-page +now):\n%s", command, diff)
			}
			return nil
		})
	}
}
