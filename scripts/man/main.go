// Command man writes the man pages of both programs into a directory, and their
// completions into another one. SOURCE_DATE_EPOCH fixes the date of the pages.
package main

import (
	"bytes"
	"context"
	"flag"
	"fmt"
	"os"
	"path/filepath"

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

// complete writes one directory for each shell, with the names that it looks for.
func complete(dir string) error {
	programs := map[string]func(args []string, out *bytes.Buffer) int{
		"mqadmin": func(args []string, out *bytes.Buffer) int {
			return cli.Run(context.Background(), args, cli.System{Out: out, Err: os.Stderr, Getenv: func(string) string { return "" }})
		},
		"broker": func(args []string, out *bytes.Buffer) int {
			return brokercmd.Main(context.Background(), args, brokercmd.Stdio{Out: out, Err: os.Stderr})
		},
	}
	for shell, name := range map[string]string{"bash": "%s", "zsh": "_%s", "fish": "%s.fish"} {
		if err := os.MkdirAll(filepath.Join(dir, shell), 0o755); err != nil {
			return err
		}
		for program, run := range programs {
			var out bytes.Buffer
			if code := run([]string{program, "completion", shell}, &out); code != 0 {
				return fmt.Errorf("%s completion %s: exit status %d", program, shell, code)
			}
			if err := os.WriteFile(filepath.Join(dir, shell, fmt.Sprintf(name, program)), out.Bytes(), 0o644); err != nil {
				return err
			}
		}
	}
	return nil
}
