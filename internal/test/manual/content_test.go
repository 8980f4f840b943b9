package manual

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

const top = "../../../"

func readFile(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func findFiles(t *testing.T, patterns ...string) (names []string) {
	t.Helper()
	for _, pattern := range patterns {
		found, _ := filepath.Glob(top + pattern)
		if len(found) == 0 {
			t.Fatalf("no file matches %s", pattern)
		}
		names = append(names, found...)
	}
	return names
}

// TestPagesMentionOnlyWhatExists checks the targets of the links in this test and the next.
func TestEveryAlertLinksToItsRemedy(t *testing.T) {
	rules := strings.Split(readFile(t, top+"docs/guides/monitor/alerts.yaml"), "- alert: ")[1:]
	if len(rules) == 0 {
		t.Fatal("found no alert")
	}
	runbook := regexp.MustCompile(`runbook_url: https://\S+/docs/\S+\.md#\w`)
	for _, rule := range rules {
		if !runbook.MatchString(rule) {
			t.Errorf("%s has no runbook_url with a section of the manual", strings.Fields(rule)[0])
		}
	}
}

// The test reads the source, so that it also covers a new finding that no test provokes.
func TestEveryFindingLinksToItsRemedy(t *testing.T) {
	positions, count := token.NewFileSet(), 0
	for _, name := range findFiles(t, "internal/admin/doctor/*.go") {
		if strings.HasSuffix(name, "_test.go") {
			continue
		}
		file, err := parser.ParseFile(positions, name, nil, 0)
		if err != nil {
			t.Fatal(err)
		}
		for node := range ast.Preorder(file) {
			if literal, ok := node.(*ast.CompositeLit); ok && isFinding(literal) {
				if count++; !hasField(literal, "Manual") {
					t.Errorf("%s: the problem has no field Manual", positions.Position(literal.Pos()))
				}
			}
		}
	}
	if count < 20 {
		t.Errorf("found only %d problems", count)
	}
}

func isFinding(literal *ast.CompositeLit) bool {
	if literal.Type == nil { // an element of a slice
		return hasField(literal, "severity")
	}
	return slices.Contains([]string{"Problem", "pb.Problem"}, types.ExprString(literal.Type))
}

func hasField(literal *ast.CompositeLit, name string) bool {
	return slices.ContainsFunc(literal.Elts, func(e ast.Expr) bool {
		pair, ok := e.(*ast.KeyValueExpr)
		return ok && types.ExprString(pair.Key) == name
	})
}
