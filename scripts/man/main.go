// Command man generates documentation from the command trees of both programs: man pages, shell completion scripts
// and, through its test, docs/reference/commands.md. SOURCE_DATE_EPOCH sets the date of the man pages.
package main

import (
	"bytes"
	"context"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/cobra/doc"

	"github.com/mqadmin/mqadmin/internal/base/version"
	"github.com/mqadmin/mqadmin/internal/broker/brokercmd"
	"github.com/mqadmin/mqadmin/internal/cli"
)

func main() {
	completion := flag.String("completion", "", "`directory` for the completions of bash, zsh and fish")
	flag.Parse()
	if flag.NArg() != 1 {
		fmt.Fprintln(os.Stderr, "usage: man [-completion directory] <directory>")
		os.Exit(2)
	}
	err := run(flag.Arg(0))
	if err == nil && *completion != "" {
		err = complete(*completion)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "man:", err)
		os.Exit(1)
	}
}

// run writes the man pages.
func run(dir string) error {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	for title, tree := range map[string]*cobra.Command{"MQADMIN": cli.Tree(), "BROKER": brokercmd.Tree()} {
		err := doc.GenManTree(tree, &doc.GenManHeader{
			Title: title, Section: "1", Source: "mqadmin " + version.String(), Manual: "mqadmin manual",
		}, dir)
		if err != nil {
			return err
		}
	}
	return nil
}

// runProgram runs a command line of mqadmin or broker in this process and returns its output.
func runProgram(args ...string) ([]byte, error) {
	var out bytes.Buffer
	var code int
	if args[0] == "broker" {
		code = brokercmd.Main(context.Background(), args, brokercmd.Stdio{Out: &out, Err: os.Stderr})
	} else {
		code = cli.Run(context.Background(), args, cli.System{Out: &out, Err: os.Stderr, Getenv: func(string) string { return "" }})
	}
	if code != 0 {
		return nil, fmt.Errorf("%s: exit status %d", strings.Join(args, " "), code)
	}
	return out.Bytes(), nil
}

// complete writes one directory for each shell, with the file names that the shell looks for.
func complete(dir string) error {
	for shell, name := range map[string]string{"bash": "%s", "zsh": "_%s", "fish": "%s.fish"} {
		if err := os.MkdirAll(filepath.Join(dir, shell), 0o755); err != nil {
			return err
		}
		for _, program := range []string{"mqadmin", "broker"} {
			script, err := runProgram(program, "completion", shell)
			if err != nil {
				return err
			}
			if err := os.WriteFile(filepath.Join(dir, shell, fmt.Sprintf(name, program)), script, 0o644); err != nil {
				return err
			}
		}
	}
	return nil
}
