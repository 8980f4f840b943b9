package advice

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"maps"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/mqadmin/mqadmin/internal/admin/finding"
)

// These tests read the source, so that they notice a new finding that no test provokes.

// source is the code of some packages below internal, without their tests.
type source struct {
	positions *token.FileSet
	nodes     []ast.Node
}

func readSource(t *testing.T, packages ...string) source {
	t.Helper()
	s := source{positions: token.NewFileSet()}
	for _, dir := range packages {
		names, err := filepath.Glob(filepath.Join("..", "..", dir, "*.go"))
		if err != nil || names == nil {
			t.Fatalf("found no source in %s: %v", dir, err)
		}
		for _, name := range slices.DeleteFunc(names, func(name string) bool { return strings.HasSuffix(name, "_test.go") }) {
			file, err := parser.ParseFile(s.positions, name, nil, parser.SkipObjectResolution)
			if err != nil {
				t.Fatal(err)
			}
			s.nodes = slices.AppendSeq(s.nodes, ast.Preorder(file))
		}
	}
	return s
}

// listConstants returns the exported names that are declared with a string.
func (s source) listConstants() map[string]string {
	constants := map[string]string{}
	for _, node := range s.nodes {
		spec, ok := node.(*ast.ValueSpec)
		for i := 0; ok && i < len(spec.Values); i++ {
			if value, err := strconv.Unquote(types.ExprString(spec.Values[i])); err == nil && spec.Names[i].IsExported() {
				constants[spec.Names[i].Name] = value
			}
		}
	}
	return constants
}

// literal is a struct literal, with the source text of its fields.
type literal struct {
	position token.Position
	typeName string // empty for an element of a slice
	fields   map[string]string
}

func (s source) listLiterals() (literals []literal) {
	for _, node := range s.nodes {
		composite, ok := node.(*ast.CompositeLit)
		if !ok {
			continue
		}
		l := literal{position: s.positions.Position(node.Pos()), fields: map[string]string{}}
		if composite.Type != nil {
			l.typeName = types.ExprString(composite.Type)
		}
		for _, element := range composite.Elts {
			if pair, ok := element.(*ast.KeyValueExpr); ok {
				l.fields[types.ExprString(pair.Key)] = types.ExprString(pair.Value)
			}
		}
		literals = append(literals, l)
	}
	return literals
}

func listKinds(t *testing.T) (kinds []finding.Kind) {
	for value := range maps.Values(readSource(t, "admin/finding").listConstants()) {
		kinds = append(kinds, finding.Kind(value))
	}
	return slices.Sorted(slices.Values(kinds))
}

func TestEveryKindHasARow(t *testing.T) {
	kinds, rows := listKinds(t), listRows()
	for i, kind := range kinds {
		if !slices.ContainsFunc(rows, func(r row) bool { return r.kind == kind }) {
			t.Errorf("no row follows the advice of %s", kind)
		}
		if i > 0 && kind == kinds[i-1] {
			t.Errorf("two findings are named %s", kind)
		}
	}
	for _, r := range rows {
		if !slices.Contains(kinds, r.kind) {
			t.Errorf("%s has a row, but is not in package finding", r.kind)
		}
	}
}

func TestEveryProblemHasAKind(t *testing.T) {
	count := 0
	for _, l := range readSource(t, "admin/doctor").listLiterals() {
		isElement := l.typeName == "" && (l.fields["severity"] != "" || l.fields["Manual"] != "")
		if !isElement && l.typeName != "Problem" && l.typeName != "pb.Problem" || len(l.fields) == 0 {
			continue
		}
		count++
		if kind := l.fields["kind"] + l.fields["Kind"]; kind == "" || strings.Contains(kind, `"`) {
			t.Errorf("%s: the problem needs a kind from package finding", l.position)
		}
	}
	if count < 20 {
		t.Errorf("found only %d problems", count)
	}
}

// The reasons of nodes and the findings of groups have codes of their own in the API.
func TestEveryCodeHasAKind(t *testing.T) {
	code, kinds := readSource(t, "broker", "admin/readiness", "admin/groupstats"), listKinds(t)
	constants, count := code.listConstants(), 0
	resolve := func(expression string) string {
		if value, err := strconv.Unquote(expression); err == nil {
			return value
		}
		return constants[strings.TrimPrefix(expression, "readiness.")]
	}
	neverReported := []finding.Kind{finding.NotReady("cordoned"), finding.NotReady("routes_loading")} // see package finding
	for _, l := range code.listLiterals() {
		var kind finding.Kind
		switch {
		case l.typeName == "pb.GroupFinding":
			kind = finding.OfGroup(resolve(l.fields["Kind"]))
		case l.fields["Fails"] != "":
			kind = finding.NotReady(resolve(l.fields["Code"]))
		default:
			continue
		}
		if count++; !slices.Contains(kinds, kind) && !slices.Contains(neverReported, kind) {
			t.Errorf("%s: %s is not in package finding", l.position, kind)
		}
	}
	if count < 30 {
		t.Errorf("found only %d codes", count)
	}
}
