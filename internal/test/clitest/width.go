package clitest

import (
	"strings"
	"testing"

	"github.com/charmbracelet/x/ansi"
)

// CheckWidth fails the test for each line of a text that is wider than a terminal. A line may be wider if it has
// only one word, because keys, paths and links are not broken.
func CheckWidth(t testing.TB, what, text string, columns int) {
	t.Helper()
	for line := range strings.SplitSeq(text, "\n") {
		isOneWord := len(strings.Fields(strings.TrimSuffix(line, `\`))) == 1 && !strings.ContainsAny(line, "|+")
		if width := ansi.StringWidth(line); width > columns && !isOneWord {
			t.Errorf("%s: a line has %d columns:\n%s", what, width, line)
		}
	}
}
