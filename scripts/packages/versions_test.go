package packages

import (
	"cmp"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"
)

// release is an earlier release that had packages.
type release struct {
	number, commit string
	version        string // of its programs and packages
}

// listReleases returns the releases of the changelog, newest first. It leaves out 0.1.0, which had no packages.
func listReleases(t *testing.T) []release {
	t.Helper()
	changelog, err := os.ReadFile("../../CHANGELOG.md")
	if err != nil {
		t.Fatal(err)
	}
	heading := regexp.MustCompile("\n## (\\S+) .*\\s+Commit ([0-9a-f]+)\\.(?: Its programs print the version `(.+?)`)?")
	var releases []release
	for _, m := range heading.FindAllStringSubmatch(string(changelog), -1) {
		if m[1] != "0.1.0" {
			releases = append(releases, release{number: m[1], commit: m[2], version: cmp.Or(m[3], m[1])})
		}
	}
	if len(releases) < 3 {
		t.Fatalf("CHANGELOG.md gives the commit and version of too few releases: %v", releases)
	}
	return releases
}

// toPackageVersion returns a version as nfpm writes it into a package.
func toPackageVersion(version string) string { return strings.Replace(version, "-", "~", 1) }

// Both package managers take each release for an upgrade of the one before it, and of its own development builds.
func TestSystemVersionOrder(t *testing.T) {
	number, _, _ := strings.Cut(strings.TrimSpace(run(t, nil, "../version.sh")), "-")
	newestFirst := []string{number, number + "-dev.10000.g0123abcd", number + "-dev.9999.gfedc3210"}
	for _, r := range listReleases(t) {
		if r.number != number {
			newestFirst = append(newestFirst, r.version)
		}
	}
	for manager, isNewer := range map[string]func(t *testing.T, a, b string) bool{
		"dpkg": func(_ *testing.T, a, b string) bool {
			return exec.Command("dpkg", "--compare-versions", a, "gt", b).Run() == nil
		},
		"rpm": func(t *testing.T, a, b string) bool {
			return run(t, nil, "rpm", "--eval", fmt.Sprintf("%%{lua:print(rpm.vercmp(%q, %q))}", a, b)) == "1\n"
		},
	} {
		t.Run(manager, func(t *testing.T) {
			need(t, manager)
			for i := range len(newestFirst) - 1 {
				newer, older := toPackageVersion(newestFirst[i]), toPackageVersion(newestFirst[i+1])
				if !isNewer(t, newer, older) {
					t.Errorf("%s does not upgrade %s", newer, older)
				}
			}
		})
	}
}
