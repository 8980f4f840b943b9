package cli

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/manual"
	"github.com/mqadmin/mqadmin/internal/cli/command"
	"github.com/mqadmin/mqadmin/internal/test/clitest"
)

const terminalWidth = 80

func useTerminal(f *command.Factory) {
	f.IO.OutTTY, f.IO.ErrTTY, f.IO.Size = true, true, func() (int, int) { return terminalWidth, 24 }
}

// runOnTerminal runs a line that needs no broker, and returns its output.
func runOnTerminal(t *testing.T, line string) string {
	t.Helper()
	var text strings.Builder
	f := &command.Factory{Name: "mqadmin", Getenv: func(string) string { return "" }, IO: command.IO{Out: &text, Err: &text}}
	useTerminal(f)
	if code := executeLine(t.Context(), f, newTree(f), strings.Fields(line)); code != 0 {
		t.Errorf("%s: exit %d: %s", line, code, &text)
	}
	return text.String()
}

func TestEveryHelpFitsATerminal(t *testing.T) {
	removeBreaks := strings.NewReplacer("\\\n", "", "\n", "", " ", "").Replace
	walk(Tree(), func(cmd *cobra.Command) {
		var fitted, piped strings.Builder
		help(cmd, &fitted, terminalWidth)
		help(cmd, &piped, 0)
		clitest.CheckWidth(t, pathOf(cmd), fitted.String(), terminalWidth)
		if removeBreaks(fitted.String()) != removeBreaks(piped.String()) {
			t.Errorf("%s: the terminal has other words than a pipe:\n%s", pathOf(cmd), &fitted)
		}
	})
	clitest.Golden(t, filepath.Join("help", "terminal.txt"), runOnTerminal(t, "group add --help"))
}

// checkTerminal runs the command of a case on a terminal. It is a part of TestContract, which has a case for every command.
func (r contractRun) checkTerminal() {
	flags := []string{"", "--wide"}
	switch {
	case r.kind == streams, r.kind == fails:
		return
	case strings.HasPrefix(r.line, "export"), strings.HasPrefix(r.line, "completion"): // they print files
		return
	case r.kind != reads:
		flags = []string{"--dry-run"}
	}
	for _, flag := range flags {
		result := r.executeWords(strings.Fields(r.expand(r.line+" "+flag)), r.stdin, func(f *command.Factory) {
			useTerminal(f)
			f.IO.ErrTTY = r.kind == reads // progress bars have control sequences
		})
		if r.kind == reads && result.code != command.ExitOK && result.code != command.ExitCheck {
			r.t.Errorf("expected success on a terminal: %s", result)
		}
		clitest.CheckWidth(r.t, result.line, result.stdout, terminalWidth)
		if r.kind == reads {
			clitest.CheckWidth(r.t, result.line, result.stderr, terminalWidth)
		}
	}
}

func TestClusterShowOnATerminal(t *testing.T) {
	api := &clitest.API{ShowClusterFunc: func(*pb.ShowClusterRequest) (*pb.ShowClusterResponse, error) {
		return &pb.ShowClusterResponse{HasQuorum: true, Members: []*pb.Member{
			{Node: "broker@mqtt-1.frankfurt.plant.example.com", Running: true, Role: pb.MemberRole_MEMBER_ROLE_LEADER, Ready: new(true), Sessions: new(int64(12))},
			{Node: "broker@mqtt-2.frankfurt.plant.example.com"},
		}}, nil
	}}
	var text string
	for _, line := range []string{"cluster show", "cluster show --wide", "cluster show --no-headers"} {
		f, stdout, _ := clitest.Factory(t, api)
		useTerminal(f)
		execute(t.Context(), f, strings.Fields(line+" --color=never"))
		text += "$ " + line + "\n" + stdout.String()
	}
	clitest.Golden(t, "terminal_cluster.txt", text)
}

// The test reads the source, so that it covers the remedy of every finding, and the pages that error messages name.
func TestEveryReferenceToTheManualOpens(t *testing.T) {
	literal := regexp.MustCompile(`(?m)^\s*[^/\s].*?["` + "`" + ` ](docs/(?:guides|getting-started)/[\w-]+\.md(?:#[\w-]+)?)`)
	references := map[string]bool{}
	err := filepath.WalkDir("..", func(path string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
			return err
		}
		source, err := os.ReadFile(path)
		if strings.Contains(string(source), "docs/") {
			for _, m := range literal.FindAllStringSubmatch(string(source), -1) {
				references[m[1]] = true
			}
		}
		return err
	})
	if err != nil || len(references) < 15 {
		t.Fatalf("found %d references: %v", len(references), err)
	}
	for reference := range references {
		text := runOnTerminal(t, manual.ParseReference(reference).Command(""))
		if strings.Count(text, "\n") < 4 || text != runOnTerminal(t, "help "+reference) {
			t.Errorf("%s:\n%s", reference, text)
		}
	}
}

func TestTheManualFitsATerminal(t *testing.T) {
	code, index := regexp.MustCompile(`(?m)^ {4}.*$`), runOnTerminal(t, "help manual")
	for _, entry := range manual.ListPages() {
		clitest.CheckWidth(t, entry.Page, code.ReplaceAllString(runOnTerminal(t, "help manual "+entry.Page), ""), terminalWidth)
		if !strings.Contains(index, "\n  "+entry.Page+" ") {
			t.Errorf("the list of pages lacks %s", entry.Page)
		}
	}
}

func TestTerminalChangesNothingForVmqAdmin(t *testing.T) {
	for _, line := range []string{"session disconnect client-id=a --cleanup", "session show --help", "session shwo"} {
		run := func(isTerminal bool) string {
			var text strings.Builder
			code := Run(t.Context(), strings.Fields("vmq-admin "+line+" --socket=missing.sock"), System{
				In: strings.NewReader(""), Out: &text, Err: &text, InTTY: isTerminal, OutTTY: isTerminal, ErrTTY: isTerminal,
				Size: func() (int, int) { return 40, 24 }, Getenv: func(string) string { return "" },
			})
			return fmt.Sprint(code, " ", text.String())
		}
		if piped, onTerminal := run(false), run(true); piped != onTerminal {
			t.Errorf("%s in a pipe:\n%s\non a terminal:\n%s", line, piped, onTerminal)
		}
	}
}
