package replay

import (
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"strings"

	"github.com/mqadmin/mqadmin/internal/base/human"
)

// testVariable also switches the overlay's changes to the runtime on.
const testVariable = "MQADMIN_REPLAY"

var (
	historyLine = regexp.MustCompile(`(?m)^history (\w+)$`)
	// progressLine matches lines that a reader of the parent's output would take for the parent's own.
	progressLine = regexp.MustCompile(`(?m)^ *(=== [A-Z]+ .*|--- [A-Z]+: .*|PASS|FAIL)\n`)
)

// Process runs one test of this program in a new process, because libraries keep state from one run to the next.
type Process struct {
	// Test is a name as testing.T.Name returns it.
	Test  string
	Flags []string
}

// Outcome is the result of a Process.
type Outcome struct {
	Output string
	// History is the hash of the first bubble. It is empty without the overlay.
	History string
	// Err is nil if the test has passed.
	Err error
}

// Run starts the process and waits for its end.
func (p Process) Run() Outcome {
	program, err := os.Executable()
	if err != nil {
		return Outcome{Err: err}
	}
	pattern := "^" + strings.ReplaceAll(regexp.QuoteMeta(p.Test), "/", "$/^") + "$"
	// The test is always verbose, because that flag changes which locks t.Log takes.
	cmd := exec.Command(program, append([]string{"-test.v", "-test.parallel=1", "-test.timeout=20m", "-test.run=" + pattern}, p.Flags...)...)
	cmd.Env = append(os.Environ(), testVariable+"="+p.Test)
	if IsExact() { // the memory limit protects the machine; a test that reaches it does not replay
		cmd.Env = append(cmd.Env, "GOMAXPROCS=1", "GOGC=off", "GOMEMLIMIT=2GiB", "GODEBUG=", "TZ=UTC")
	}
	output, err := cmd.CombinedOutput()
	outcome := Outcome{Output: progressLine.ReplaceAllString(string(output), ""), Err: err}
	if match := historyLine.FindStringSubmatch(outcome.Output); match != nil {
		outcome.History = match[1]
	}
	if err == nil && !strings.Contains(string(output), "--- PASS: "+p.Test+" ") {
		outcome.Err = fmt.Errorf("the test %s does not exist, or was skipped", p.Test)
	}
	return outcome
}

func (p Process) formatCommand() string {
	command := "make replay TEST=" + human.ShellQuote(strings.ReplaceAll(p.Test, "$", "$$"))
	if len(p.Flags) > 0 {
		command += " FLAGS=" + human.ShellQuote(strings.Join(p.Flags, " "))
	}
	return command
}
