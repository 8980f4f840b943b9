package cli

import (
	"regexp"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/mqadmin/mqadmin/internal/cli/command"
	"github.com/mqadmin/mqadmin/internal/test/clitest"
)

func suggestion(t *testing.T, root *cobra.Command, line string) string {
	t.Helper()
	words := strings.Fields(line)
	group, _, err := root.Find(words[:len(words)-1])
	if err != nil {
		t.Fatal(err)
	}
	err = command.Subcommand(group, words[len(words)-1:])
	if err == nil {
		t.Fatalf("%s is no mistake", line)
	}
	if m := regexp.MustCompile(`did you mean "(.*)"`).FindStringSubmatch(err.Error()); m != nil {
		return m[1]
	}
	return ""
}

func TestSuggestions(t *testing.T) {
	f, _, _ := clitest.Factory(t, &clitest.API{})
	root := newRoot(f)
	for line, want := range map[string]string{
		"cluser": "cluster", "get": "show", "cluster jion": "join",
		// A word for reading never suggests a command that ends something.
		"node shw": "show", "node info": "show", "cluster lst": "list", "session view": "show",
		"listener status": "show", "retain get": "show",
		// A word for ending something may suggest a similar command.
		"node stp": "stop", "retain delet": "delete", "context destroy": "delete", "session disconect": "disconnect",
		"node fly": "",
	} {
		if got := suggestion(t, root, line); got != want {
			t.Errorf("%s: did you mean %q, want %q", line, got, want)
		}
	}
}

// TestNoSuggestionDestroys types every verb that only reads, with up to one letter
// missing, behind every noun.
func TestNoSuggestionDestroys(t *testing.T) {
	f, _, _ := clitest.Factory(t, &clitest.API{})
	root := newRoot(f)
	for _, noun := range root.Commands() {
		if noun.Name() == "completion" || !noun.HasSubCommands() {
			continue
		}
		for _, verb := range []string{"show", "list", "status", "get", "info", "describe"} {
			for i := range len(verb) + 1 {
				word := verb
				if i < len(verb) {
					word = verb[:i] + verb[i+1:]
				}
				if c, _, err := root.Find([]string{noun.Name(), word}); err != nil || c != noun {
					continue
				}
				s := suggestion(t, root, noun.Name()+" "+word)
				if s == "" {
					continue
				}
				if c, _, _ := root.Find([]string{noun.Name(), s}); c.Annotations[command.Destructive] != "" {
					t.Errorf("%s %s: did you mean %q?", noun.Name(), word, s)
				}
			}
		}
	}
}
