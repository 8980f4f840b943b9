package manual

import (
	"bytes"
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/mqadmin/mqadmin/internal/base/version"
)

// measuringPages may say at which commit a figure was measured.
var measuringPages = []string{
	"README.md", "docs/guides/sizing.md", "docs/internals/benchmarks.md", "docs/internals/fault-tests.md",
}

var (
	releaseCommit = regexp.MustCompile(`(?m)^Commit ([0-9a-f]{7})`)
	leadingHash   = regexp.MustCompile(`^s?[\s/#]+([0-9a-f]{7,12})\b`)
	measuredAt    = regexp.MustCompile(`(?i)\bcommit\s+[0-9a-f]{7,12}\b`)
)

func TestChangelogNamesEachRelease(t *testing.T) {
	sections := strings.Split(readFile(t, top+"CHANGELOG.md"), "\n## ")[1:]
	title := regexp.MustCompile(`^\d+\.\d+\.\d+ \((?:unreleased|\d{4}-\d\d-\d\d)\)\n`)
	for i, section := range sections {
		name, _, _ := strings.Cut(section, "\n")
		opening, _, _ := strings.Cut(section, "\n### ")
		if !title.MatchString(section) {
			t.Errorf("%s: want a number and a date", name)
		}
		_, summary, _ := strings.Cut(section, "\n### Summary\n")
		summary, _, _ = strings.Cut(summary, "\n### ")
		isRecent := i < 2 // older releases keep only their notes for an upgrade
		if points := strings.Count(summary, "\n- "); isRecent && (points < 3 || points > 7) {
			t.Errorf("%s: want a summary of about five points; it has %d", name, points)
		}
		if i > 0 && !releaseCommit.MatchString(opening) {
			t.Errorf("%s does not give its commit", name)
		}
	}
	name, _, _ := strings.Cut(sections[0], "\n")
	if !strings.HasPrefix(name, version.Release()+" ") || strings.Contains(name, "unreleased") == version.IsReleased() {
		t.Errorf("the changelog begins with %s, but the source has the version %s", name, version.String())
	}
}

func TestNoHashNamesAVersion(t *testing.T) {
	var commits []string
	for _, m := range releaseCommit.FindAllStringSubmatch(readFile(t, top+"CHANGELOG.md"), -1) {
		commits = append(commits, m[1])
	}
	if len(commits) < 4 {
		t.Fatalf("the changelog has only the commits %q", commits)
	}
	root := os.DirFS(path.Clean(top))
	err := fs.WalkDir(root, ".", func(name string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && slices.Contains([]string{".git", "bin", "dist", "data"}, name):
			return fs.SkipDir
		case !d.Type().IsRegular():
			return nil
		}
		text, err := fs.ReadFile(root, name)
		if !bytes.Contains(text, []byte{0}) {
			for _, hash := range findHashes(name, string(text), commits) {
				t.Errorf("%s: name the release by its number, not as %s", name, hash)
			}
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}

func TestHashesAreFound(t *testing.T) {
	const known, other = "abc1234", "fed98765"
	for _, c := range []struct {
		file, text string
		want       int
	}{
		{"a.go", "// A node with " + known + "d cannot read it.", 1},
		{"a.go", "// It is new in release\n// " + other + ".", 1},
		{"a.md", "Measured at commit " + other, 1},
		{"README.md", "Measured at commit " + known, 0},
		{"README.md", "Compared with release " + other, 1},
		{"CHANGELOG.md", "Commit " + known + ". It prints g" + known, 0},
		{"CHANGELOG.md", "- Upgrade from " + known, 1},
		{"a.go", "version 12345678 of release 0.4.0", 0},
	} {
		if got := findHashes(c.file, c.text, []string{known}); len(got) != c.want {
			t.Errorf("%s: %q: found %q", c.file, c.text, got)
		}
	}
}

// findHashes returns the commits of releases in a file, and other hashes that it calls a release, version or commit.
func findHashes(file, text string, commits []string) (found []string) {
	if file == "CHANGELOG.md" {
		text = regexp.MustCompile(`(?m)^Commit .*`).ReplaceAllString(text, "")
	} else if slices.Contains(measuringPages, file) {
		text = measuredAt.ReplaceAllString(text, "")
	}
	for _, commit := range commits {
		if strings.Contains(text, commit) {
			found = append(found, commit)
		}
	}
	for _, word := range []string{"elease", "ersion", "ommit"} { // with either case of the first letter
		for _, rest := range strings.Split(text, word)[1:] {
			m := leadingHash.FindStringSubmatch(rest)
			if m != nil && strings.ContainsAny(m[1], "abcdef") && strings.ContainsAny(m[1], "0123456789") {
				found = append(found, m[1])
			}
		}
	}
	return found
}

func TestOnlyThePageOnUpgradesNamesAPastRelease(t *testing.T) {
	release := regexp.MustCompile(`(?i)\b(?:releases?|before|since|until|runs?|node of)\s+(?:before\s+)?0\.\d+(?:\.\d+\b|\s+or later)|\breleases?\s+0\.\d`)
	const allowed = "docs/guides/upgrade.md"
	for _, name := range findFiles(t, "docs/reliability.md", "docs/getting-started/*.md", "docs/guides/*.md", "docs/reference/*.md") {
		if found := release.FindAllString(readFile(t, name), -1); found != nil && name != top+allowed {
			t.Errorf("%s: move %q to %s", name, found, allowed)
		}
	}
}
