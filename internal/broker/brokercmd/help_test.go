package brokercmd

import (
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/mqadmin/mqadmin/internal/test/clitest"
)

func TestEveryHelpFitsATerminal(t *testing.T) {
	const columns = 80
	var text strings.Builder
	root := Tree()
	root.SetOut(&text)
	fitHelp(root, columns)
	for commands := []*cobra.Command{root}; len(commands) > 0; commands = append(commands[1:], commands[0].Commands()...) {
		text.Reset()
		if err := commands[0].Help(); err != nil || !strings.Contains(text.String(), "Usage:") {
			t.Errorf("%s: %v\n%s", commands[0].CommandPath(), err, &text)
		}
		clitest.CheckWidth(t, commands[0].CommandPath(), text.String(), columns)
	}
}
