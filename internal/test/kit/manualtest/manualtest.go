// Package manualtest reads the parts of the manual whose examples a test runs.
package manualtest

import (
	"os"
	"slices"
	"strings"
	"testing"
)

// Read returns a Markdown file. If the path ends in #SECTION, it returns only that section and its subsections, after as many
// empty lines as keep their line numbers. The heading of the section must have no punctuation.
func Read(t testing.TB, path string) string {
	t.Helper()
	file, section, _ := strings.Cut(path, "#")
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	if section == "" {
		return string(text)
	}
	lines := strings.SplitAfter(string(text), "\n")
	headings := listHeadings(lines)
	i := slices.IndexFunc(headings, func(h heading) bool { return h.id == section })
	if i < 0 {
		t.Fatalf("%s has no section %s", file, section)
	}
	first, rest := headings[i], headings[i+1:]
	if next := slices.IndexFunc(rest, func(h heading) bool { return h.level <= first.level }); next >= 0 {
		lines = lines[:rest[next].line]
	}
	return strings.Repeat("\n", first.line) + strings.Join(lines[first.line:], "")
}

type heading struct {
	id          string
	line, level int
}

func listHeadings(lines []string) (headings []heading) {
	isInCode := false
	for i, line := range lines {
		if strings.HasPrefix(line, "```") {
			isInCode = !isInCode
		}
		if marks, title, _ := strings.Cut(line, " "); !isInCode && strings.HasPrefix(marks, "#") {
			headings = append(headings, heading{id: strings.Join(strings.Fields(strings.ToLower(title)), "-"), line: i, level: len(marks)})
		}
	}
	return headings
}
