// Command plain reports statements that hide an effect or pack too much into one line. docs/contributing.md describes the rules.
//
//	go run ./scripts/plain PATH...
//
// A path is a Go file, or a directory that is checked with its subdirectories. Tests and generated files are skipped. The command only
// parses the files, so they need not compile.
package main

import (
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
)

func main() {
	if err := run(os.Stdout, os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "plain:", err)
		os.Exit(1)
	}
}

// run prints the findings below some paths, and fails if there are any.
func run(w io.Writer, paths []string) error {
	if len(paths) == 0 {
		return errors.New("name at least one Go file or directory")
	}
	total := 0
	for _, root := range paths {
		err := filepath.WalkDir(root, func(path string, entry fs.DirEntry, err error) error {
			if err != nil || entry.IsDir() || !isSource(path) {
				return err
			}
			n, err := checkFile(w, path)
			total += n
			return err
		})
		if err != nil {
			return err
		}
	}
	if total > 0 {
		return fmt.Errorf("findings: %d; see \"Plain conditions\" in docs/contributing.md", total)
	}
	return nil
}

func isSource(path string) bool {
	return strings.HasSuffix(path, ".go") && !strings.HasSuffix(path, "_test.go")
}

// checkFile prints the findings in one file, and returns their number.
func checkFile(w io.Writer, path string) (int, error) {
	positions := token.NewFileSet()
	file, err := parser.ParseFile(positions, path, nil, parser.ParseComments|parser.SkipObjectResolution)
	if err != nil || ast.IsGenerated(file) {
		return 0, err
	}
	findings := applyRules(file)
	for _, f := range findings {
		fmt.Fprintf(w, "%s: %s\n", positions.Position(f.at), f.text)
	}
	return len(findings), nil
}
