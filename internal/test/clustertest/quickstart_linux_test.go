package clustertest_test

import (
	"fmt"
	"os/exec"
	"regexp"
	"strings"
	"testing"
)

// randomID matches the ID of a job, and that of a worker.
var randomID = regexp.MustCompile(`\b(?:[0-9a-f]{32}|[A-Z2-7]{12})\b`)

// TestSystemReadmeQuickStart types the commands of the quick start, and expects the output that the README shows. It needs a host of
// its own, because the commands use the default ports.
func TestSystemReadmeQuickStart(t *testing.T) {
	t.Parallel()
	skipShort(t)
	if why := missing(); why != "" {
		t.Skip("cannot create a host for the quick start: " + why)
	}
	if !insideLab() {
		runLab(t)
		return
	}
	l := newLab(t)
	l.install(t)
	h := l.newHost(t, "broker", "123")
	// The README promises that doctor finds nothing, but the disk of this machine may be nearly full.
	h.ok(t, "mount -t tmpfs tmpfs /var/lib")
	const enterFolder = "cd /var/lib; "
	shell := enterFolder // each command gets a new shell, which repeats the exports
	for _, b := range readTutorial(t, "README.md#quick-start") {
		for _, s := range b.listSteps() {
			switch {
			case s.command == "go install github.com/mqadmin/mqadmin/cmd/...@latest": // the lab has the programs of this tree
			case strings.HasPrefix(s.command, "export "):
				shell += s.command + "; "
			case b.where[0] == "second terminal":
				h.keepRunning(t, enterFolder, s)
			case b.language == "sh":
				h.ok(t, shell+s.command)
			case strings.HasPrefix(s.command, "mqadmin metrics show "): // the metrics of groups lag by up to two seconds
				await(t, func() error { return s.compare(h.ok(t, shell+s.command)) })
			default:
				if err := s.compare(h.ok(t, shell+s.command)); err != nil {
					t.Fatal(err)
				}
			}
		}
	}
}

// typedCommand is a command of a block, with the output that follows it in a transcript.
type typedCommand struct{ command, output string }

func (b block) listSteps() (steps []typedCommand) {
	if b.language == "sh" {
		for _, command := range b.commands() {
			steps = append(steps, typedCommand{command: command})
		}
		return steps
	}
	for _, part := range strings.Split("\n"+strings.Join(b.body, "\n"), "\n$ ")[1:] {
		command, output, _ := strings.Cut(part, "\n")
		steps = append(steps, typedCommand{command, output})
	}
	return steps
}

func (c typedCommand) compare(printed string) error {
	if randomID.ReplaceAllString(strings.TrimSpace(printed), "ID") != randomID.ReplaceAllString(c.output, "ID") {
		return fmt.Errorf("%s printed %q, not %q", c.command, printed, c.output)
	}
	return nil
}

// keepRunning runs a command until the end of the test, and waits for its output.
func (h *host) keepRunning(t *testing.T, shell string, c typedCommand) {
	t.Helper()
	args := h.enter(shell + "exec " + c.command)
	cmd := exec.CommandContext(t.Context(), args[0], args[1:]...)
	var out lockedBuffer
	cmd.Stdout, cmd.Stderr = &out, &out
	t.Cleanup(func() { _ = cmd.Wait() }) // t.Context ends before and kills it
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	await(t, func() error { return c.compare(out.String()) })
}
