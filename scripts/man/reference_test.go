package main

import (
	"bytes"
	"fmt"
	"os"
	"runtime"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/spf13/cobra"

	"github.com/mqadmin/mqadmin/internal/broker/brokercmd"
	"github.com/mqadmin/mqadmin/internal/cli"
)

const referenceIntro = `# Command reference

This page has the help text of every command of the two programs: [mqadmin](#mqadmin) manages a running cluster, and
[broker](#broker) runs one node. Add ` + "`--help`" + ` to a command to see the same text in a terminal.
[Output formats](../guides/scripting.md#output-formats) describes what the commands print.

The page is generated. To update it, run ` + "`UPDATE_GOLDEN=1 go test ./scripts/man`" + `.
`

func TestCommandReferenceIsCurrent(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("the help texts have other paths and commands on Windows")
	}
	const path = "../../docs/reference/commands.md"
	want, err := renderReference()
	if err != nil {
		t.Fatal(err)
	}
	if os.Getenv("UPDATE_GOLDEN") != "" {
		if err := os.WriteFile(path, want, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	got, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if d := cmp.Diff(string(got), string(want)); d != "" {
		t.Errorf("%s is out of date; run UPDATE_GOLDEN=1 go test ./scripts/man\n%s", path, d)
	}
}

// renderReference returns docs/reference/commands.md.
func renderReference() ([]byte, error) {
	page := bytes.NewBufferString(referenceIntro)
	for _, root := range []*cobra.Command{cli.Tree(), brokercmd.Tree()} {
		fmt.Fprintf(page, "\n## %s\n\n| Command | Purpose |\n|---|---|\n", root.Name())
		commands := listCommands(root)
		for _, cmd := range commands[1:] {
			fmt.Fprintf(page, "| [%s](#%s) | %s |\n", titleOf(cmd), strings.ReplaceAll(titleOf(cmd), " ", "-"), cmd.Short)
		}
		for _, cmd := range commands {
			text, err := renderHelp(cmd)
			if err != nil {
				return nil, err
			}
			if cmd != root {
				fmt.Fprintf(page, "\n### %s\n", titleOf(cmd))
			}
			fmt.Fprintf(page, "\n```text\n%s\n```\n", text)
		}
	}
	return page.Bytes(), nil
}

// listCommands returns cmd and all commands below it, except those that cobra adds for help and for each shell.
func listCommands(cmd *cobra.Command) []*cobra.Command {
	list := []*cobra.Command{cmd}
	for _, child := range cmd.Commands() {
		if child.Name() != "help" && cmd.Name() != "completion" {
			list = append(list, listCommands(child)...)
		}
	}
	return list
}

// titleOf returns the words that run a command or show a help topic.
func titleOf(cmd *cobra.Command) string {
	if cmd.IsAdditionalHelpTopicCommand() {
		return cmd.Root().Name() + " help " + cmd.Name()
	}
	return cmd.CommandPath()
}

// renderHelp returns the help text of a command. The global flags are left out.
func renderHelp(cmd *cobra.Command) (string, error) {
	out, err := runProgram(append(strings.Fields(cmd.CommandPath()), "--help")...)
	text := string(out)
	if cmd.HasParent() {
		text, _, _ = strings.Cut(text, "\nGlobal Flags:")
		text, _, _ = strings.Cut(text, "\nFor global flags")
	}
	return strings.TrimSpace(text), err
}
