// Command typecheck reports the type errors that the packages and tests of some modules have for $GOOS and $GOARCH. It takes seconds,
// whereas go vet would first compile every dependency for that system.
package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

func main() {
	for _, module := range os.Args[1:] {
		if err := checkModule(module); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
	}
}

// listedPackage is a part of the output of "go list -json".
type listedPackage struct {
	ImportPath, Dir string
	GoFiles         []string
	ImportMap       map[string]string
	DepOnly         bool

	checked map[string]*types.Package // by ImportPath
}

// Import implements types.Importer.
func (p listedPackage) Import(path string) (*types.Package, error) {
	if path == "unsafe" {
		return types.Unsafe, nil
	}
	if variant, ok := p.ImportMap[path]; ok {
		path = variant
	}
	return p.checked[path], nil
}

func checkModule(dir string) error {
	list := exec.Command("go", "-C", dir, "list", "-json=ImportPath,Dir,GoFiles,ImportMap,DepOnly", "-deps", "-test", "./...")
	list.Stderr = os.Stderr
	out, err := list.Output()
	if err != nil {
		return fmt.Errorf("listing the packages in %s: %w", dir, err)
	}
	var errs []error
	files, checked := token.NewFileSet(), map[string]*types.Package{}
	for packages := json.NewDecoder(bytes.NewReader(out)); packages.More(); { // each follows its dependencies
		p := listedPackage{checked: checked}
		if err := packages.Decode(&p); err != nil {
			return err
		}
		if !strings.HasSuffix(p.ImportPath, ".test") { // the generated main function
			errs = append(errs, p.check(files)...)
		}
	}
	return errors.Join(errs...)
}

func (p listedPackage) check(files *token.FileSet) (errs []error) {
	var parsed []*ast.File
	for _, name := range p.GoFiles {
		file, err := parser.ParseFile(files, filepath.Join(p.Dir, name), nil, parser.SkipObjectResolution)
		if err != nil {
			return []error{err}
		}
		parsed = append(parsed, file)
	}
	config := types.Config{Importer: p, IgnoreFuncBodies: p.DepOnly, Error: func(err error) { errs = append(errs, err) }}
	path, _, _ := strings.Cut(p.ImportPath, " ")
	p.checked[p.ImportPath], _ = config.Check(path, files, parsed, nil) // errs has that error too
	return errs
}
