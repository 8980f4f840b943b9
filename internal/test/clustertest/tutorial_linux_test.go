package clustertest_test

import (
	"context"
	"fmt"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/mqadmin/mqadmin/internal/test/kit/manualtest"
)

// repository is the top of the tree.
const repository = "../../.."

// block is a code block of the manual. The comment before it says what to do with it: "run: WHERE" in a tutorial, or
// "job: NAME, WHERE" in a guide, optionally followed by "; password: TEXT" or "; prints: TEXT".
type block struct {
	line     int
	language string
	verb     string // "run", "job", or empty if there is no comment
	where    []string
	options  map[string]string
	body     []string
}

// readTutorial returns the blocks of a page. A shell block without a comment is an error, because
// it would not be tested.
func readTutorial(t *testing.T, page string) []block {
	t.Helper()
	var out []block
	for _, b := range readBlocks(t, page) {
		if b.verb != "" {
			out = append(out, b)
		} else if b.language == "sh" || b.language == "console" {
			t.Errorf("%s:%d: a comment <!-- run: … --> must say where these commands run", page, b.line)
		}
	}
	if len(out) < 3 {
		t.Fatalf("%s has only %d blocks with a comment", page, len(out))
	}
	return out
}

func readBlocks(t *testing.T, page string) []block {
	t.Helper()
	text := manualtest.Read(t, filepath.Join(repository, page))
	comment := regexp.MustCompile(`^<!-- (run|job): ([^;]*?)(?:; (password|prints): (.*?))? -->$`)
	var out []block
	var next block
	inside := false
	for i, line := range strings.Split(text, "\n") {
		m := comment.FindStringSubmatch(line)
		switch {
		case m != nil:
			next = block{verb: m[1], where: strings.Split(m[2], ", "), options: map[string]string{m[3]: m[4]}}
		case strings.HasPrefix(line, "```") && !inside:
			inside, next.line, next.language = true, i+1, strings.TrimPrefix(line, "```")
		case strings.HasPrefix(line, "```"):
			out = append(out, next)
			inside, next = false, block{}
		case inside:
			next.body = append(next.body, line)
		case strings.TrimSpace(line) != "":
			next = block{} // a comment belongs to the block right after it
		}
	}
	return out
}

// commands splits a block into shell commands, some of which have several lines.
func (b block) commands() (commands []string) {
	for _, line := range b.body {
		if last := len(commands) - 1; last >= 0 && strings.HasPrefix(line, " ") {
			commands[last] += "\n" + line
		} else {
			commands = append(commands, line)
		}
	}
	return commands
}

// TestSystemReadme follows the README's steps for production.
func TestSystemReadme(t *testing.T) {
	t.Parallel()
	if r := newReader(t, 3); r != nil {
		r.hosts[0].lab.install(t)
		r.follow(t, "README.md")
		awaitMembers(t, r.hosts[0].Node, r.hosts[1].Node, r.hosts[2].Node)
	}
}

// reader follows a tutorial on the hosts of a lab.
type reader struct {
	hosts       []*host // 192.168.100.123 and up
	workstation *host
	printed     string // the output of the latest command
	stop        func() // ends the command in the background
}

// newReader creates the hosts. Outside a lab it runs the test again in one, and returns nil.
func newReader(t *testing.T, hosts int) *reader {
	t.Helper()
	skipShort(t)
	if why := missing(); why != "" {
		t.Skip("cannot create the tutorial's hosts: " + why)
	}
	for _, program := range []string{"mosquitto_pub", "mosquitto_sub", "setpriv"} {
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
		h := l.newHost(t, "broker", fmt.Sprint(123+i))
		// The pages promise that doctor finds nothing, but the disk of this machine may be nearly full.
		h.ok(t, "mount -t tmpfs -o mode=755 tmpfs /var/lib")
		r.hosts = append(r.hosts, h)
	}
	ssh := "#!/bin/sh\ncase $1 in\n"
	for _, h := range append(r.hosts, r.workstation) {
		h.ok(t, "mkdir /etc/ssl "+h.file("home")+" && touch /etc/ssl/openssl.cnf && ln -s "+bin()+" "+h.file("home", "bin"))
		ssh += fmt.Sprintf("%s) exec nsenter -t %d -n -m -- sh -c \"$2\" ;;\n", h.address(), h.holder)
	}
	writeFile(t, filepath.Join(l.dir, "system", "ssh"), ssh+"esac\nexit 255\n", 0o755)
	return r
}

func (h *host) address() string {
	_, address, _ := strings.Cut(h.Name, "@")
	return address
}

func (r *reader) follow(t *testing.T, page string) {
	defer func() {
		if r.stop != nil {
			r.stop()
		}
	}()
	for _, b := range readTutorial(t, page) {
		if slices.Contains([]string{"empty folder", "second terminal"}, b.where[0]) { // the quick start has its own test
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
	t.Helper()
	commands := b.commands()
	if slices.Contains(b.where, "in the background") {
		last := len(commands) - 1
		for _, command := range commands[:last] {
			h.ok(t, h.atHome(command))
		}
		r.startInBackground(t, h, commands[last], b.options["prints"])
		return
	}
	for _, command := range commands {
		r.run(t, h, b, command)
	}
}

// startInBackground runs a command until the end of the page, and waits until it has printed want.
func (r *reader) startInBackground(t *testing.T, h *host, command, want string) {
	t.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	args := h.enter(h.atHome("exec " + command))
	cmd := exec.CommandContext(ctx, args[0], args[1:]...)
	var out lockedBuffer
	cmd.Stdout, cmd.Stderr = &out, &out
	r.stop = func() { cancel(); _ = cmd.Wait() }
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	await(t, func() error {
		if !strings.Contains(out.String(), want) {
			return fmt.Errorf("%s printed %q, not %q", command, out.String(), want)
		}
		return nil
	})
}

// atHome makes a command run in the reader's directory on the host, and stop at its first error.
func (h *host) atHome(command string) string { return "set -e; cd " + h.file("home") + "; " + command }

func (r *reader) run(t *testing.T, h *host, b block, command string) {
	t.Helper()
	if target, ok := strings.CutPrefix(command, "make "); ok {
		must(t, "make -C "+repository+" -n "+target) // the targets have their own tests
		return
	}
	if password := b.options["password"]; password != "" && strings.Contains(command, "user add") { // the test has no terminal for the prompt
		command = "echo " + password + " | " + command + " --password-stdin"
	}
	if strings.Contains(command, "cluster replace") { // nor for the confirmation
		command += " --yes"
	}
	r.printed = h.ok(t, h.atHome(command))
	if want := b.options["prints"]; !strings.Contains(r.printed, want) {
		t.Errorf("%s does not print %q", command, want)
	}
}
