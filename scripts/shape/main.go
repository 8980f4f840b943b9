// Command shape prints the size and complexity of the broker's core packages, with the largest
// files and functions. It only reports; no check depends on its output.
package main

import (
	"bufio"
	"cmp"
	"errors"
	"flag"
	"fmt"
	"go/ast"
	"go/types"
	"io"
	"os"
	"os/exec"
	"path"
	"slices"
	"strings"
	"unicode"

	"golang.org/x/tools/go/packages"
)

func main() {
	heart := flag.String("packages", "engine/session,engine/queue,cluster/router,cluster,cluster/handover,cluster/meta,cluster/meta/state,cluster/peer",
		"packages below internal/, with commas between")
	worst := flag.Int("worst", 5, "how many offenders of each figure are named")
	flag.Parse()
	names := strings.Split(*heart, ",")
	if err := run(os.Stdout, names, *worst); err != nil {
		fmt.Fprintln(os.Stderr, "error:", err)
		os.Exit(1)
	}
}

// run loads the packages and prints a line for each figure.
func run(w io.Writer, names []string, worst int) error {
	patterns := make([]string, len(names))
	for i, n := range names {
		patterns[i] = "./internal/" + n
	}
	loaded, err := packages.Load(&packages.Config{
		Dir:  "../..", // the program runs in its own module: go -C scripts/shape run .
		Mode: packages.NeedName | packages.NeedFiles | packages.NeedSyntax | packages.NeedTypes | packages.NeedTypesInfo | packages.NeedImports | packages.NeedDeps,
	}, patterns...)
	if err != nil {
		return fmt.Errorf("loading packages: %w", err)
	}
	if packages.PrintErrors(loaded) > 0 {
		return errors.New("the packages do not compile")
	}
	s := &shape{}
	locks := newLockGraph()
	for _, p := range loaded {
		for i, file := range p.Syntax {
			if ast.IsGenerated(file) {
				continue
			}
			if err := s.addFile(p, p.GoFiles[i], file); err != nil {
				return err
			}
		}
		locks.add(p)
	}
	chain := locks.longestChain()
	commits, spread, err := spreadOfCommits(names)
	if err != nil {
		return err
	}
	fmt.Fprintf(w, "source lines                                        %d\n", s.lines)
	printWorst(w, "fields of the largest struct", s.structs, worst)
	printWorst(w, "methods of the largest interface", s.interfaces, worst)
	fmt.Fprintf(w, "longest chain of locks                              %d  %s\n", len(chain), strings.Join(chain, " → "))
	fmt.Fprintf(w, "unexported functions named by a single word         %d %%\n", percent(s.singleWords, s.functions))
	fmt.Fprintf(w, "\"what\" and \"who\" in 1,000 words of comment          %.1f\n", 1000*float64(s.pronouns)/float64(max(s.commentWords, 1)))
	fmt.Fprintf(w, "commits of these packages that touch two or more    %d %% of %d\n", percent(spread, commits), commits)
	return nil
}

func percent(part, whole int) int { return 100 * part / max(whole, 1) }

// size is how many parts a declaration has.
type size struct {
	name string
	n    int
}

func printWorst(w io.Writer, title string, sizes []size, worst int) {
	slices.SortFunc(sizes, func(a, b size) int { return cmp.Or(cmp.Compare(b.n, a.n), strings.Compare(a.name, b.name)) })
	var list []string
	for _, s := range sizes[:min(worst, len(sizes))] {
		list = append(list, fmt.Sprintf("%s %d", s.name, s.n))
	}
	largest := 0
	if len(sizes) > 0 {
		largest = sizes[0].n
	}
	fmt.Fprintf(w, "%-51s %d  %s\n", title, largest, strings.Join(list, ", "))
}

// shape collects the figures that single files have.
type shape struct {
	lines                  int
	structs, interfaces    []size
	functions, singleWords int
	commentWords, pronouns int
}

func (s *shape) addFile(p *packages.Package, name string, file *ast.File) error {
	n, err := countLines(name)
	if err != nil {
		return err
	}
	s.lines += n
	for _, group := range file.Comments {
		for word := range strings.FieldsFuncSeq(group.Text(), func(r rune) bool { return !unicode.IsLetter(r) && r != '\'' }) {
			s.commentWords++
			if word = strings.ToLower(word); word == "what" || word == "who" {
				s.pronouns++
			}
		}
	}
	ast.Inspect(file, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.TypeSpec:
			at := p.Name + "." + n.Name.Name
			switch t := n.Type.(type) {
			case *ast.StructType:
				s.structs = append(s.structs, size{at, t.Fields.NumFields()})
			case *ast.InterfaceType:
				if i, ok := p.TypesInfo.TypeOf(t).(*types.Interface); ok { // with the methods of embedded interfaces
					s.interfaces = append(s.interfaces, size{at, i.NumMethods()})
				}
			}
		case *ast.FuncDecl:
			if !n.Name.IsExported() {
				s.functions++
				if strings.ToLower(n.Name.Name) == n.Name.Name {
					s.singleWords++
				}
			}
		}
		return true
	})
	return nil
}

func countLines(name string) (n int, err error) {
	f, err := os.Open(name)
	if err != nil {
		return 0, err
	}
	defer f.Close()
	for scan := bufio.NewScanner(f); scan.Scan(); {
		n++
	}
	return n, nil
}

// spreadOfCommits counts the commits that change any of the packages, and those that change
// two or more.
func spreadOfCommits(names []string) (commits, spread int, err error) {
	args := []string{"log", "--no-merges", "--format=%x00", "--name-only", "--"}
	for _, n := range names {
		args = append(args, "internal/"+n)
	}
	out, err := exec.Command("git", args...).Output()
	if err != nil {
		return 0, 0, fmt.Errorf("git log: %w", err)
	}
	for commit := range strings.SplitSeq(string(out), "\x00") {
		changed := map[string]bool{}
		for name := range strings.FieldsSeq(commit) {
			parts := strings.Split(path.Clean(name), "/")
			if len(parts) > 2 {
				changed[parts[1]] = true
			}
		}
		if len(changed) > 0 {
			commits++
		}
		if len(changed) > 1 {
			spread++
		}
	}
	return commits, spread, nil
}
