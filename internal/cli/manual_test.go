package cli

import (
	"regexp"
	"strings"
	"testing"

	"github.com/mqadmin/mqadmin/internal/admin/manual"
	"github.com/mqadmin/mqadmin/internal/test/clitest"
)

func TestTheManualListsItsChaptersInOrder(t *testing.T) {
	rest := runOnTerminal(t, "help manual")
	for _, chapter := range manual.ListChapters() {
		var isListed bool
		if _, rest, isListed = strings.Cut(rest, "\n"+chapter.Title+":\n  "+chapter.Entries[0].Page+" "); !isListed {
			t.Fatalf("the list lacks %s, or has it in another place", chapter.Title)
		}
	}
}

func TestASearchPrintsCommandsThatOpenItsHits(t *testing.T) {
	found := runOnTerminal(t, "help manual search dead letter")
	clitest.CheckWidth(t, "the hits", found, terminalWidth)
	commands := regexp.MustCompile(`(?m)^  mqadmin (help manual .*)`).FindAllStringSubmatch(strings.ReplaceAll(found, "\\\n", ""), -1)
	if len(commands) != manualHits || !strings.Contains(found, "These are the best 10 of ") {
		t.Fatal(found)
	}
	for _, m := range commands {
		if section := strings.ToLower(runOnTerminal(t, m[1])); !strings.Contains(section, "dead") {
			t.Errorf("%s prints:\n%s", m[1], section)
		}
	}
	if text := runOnTerminal(t, "help manual search xylophone"); !strings.HasPrefix(text, "No section") {
		t.Error(text)
	}
}

func TestAnUnknownPageLeadsToASectionOrASearch(t *testing.T) {
	for line, want := range map[string]string{
		"help manual recovery a-node-is-down":          "A node is down",
		"help " + "docs/guides/" + "tls.md":            "TLS",
		"help manual clustering when-a-node-is-silent": "When a node is silent",
		"help manual load-balancers":                   "Load balancers",
		"help manual two-nodes":                        "hint: to search the manual, run: mqadmin help manual search two nodes",
	} {
		f, out, stderr := clitest.Factory(t, &clitest.API{})
		executeLine(t.Context(), f, newTree(f), strings.Fields(line))
		if title, _, _ := strings.Cut(out.String(), "\n"); !strings.Contains(title+stderr.String(), want) {
			t.Errorf("%s does not print %q:\n%s%s", line, want, out, stderr)
		}
	}
}
