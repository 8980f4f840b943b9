package upgradecheck

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/manual"
	"github.com/mqadmin/mqadmin/internal/admin/remedy"
	"github.com/mqadmin/mqadmin/internal/base/version"
)

func TestTableMatchesTheChangelog(t *testing.T) {
	if ToRelease != version.Release() {
		t.Fatalf("the table is that of %s; rewrite it for %s", ToRelease, version.Release())
	}
	changelog, err := os.ReadFile("../../../CHANGELOG.md")
	if err != nil {
		t.Fatal(err)
	}
	sections := strings.Split(string(changelog), "\n## ")
	if !strings.HasPrefix(sections[1], ToRelease+" ") || !strings.HasPrefix(sections[2], FromRelease+" ") {
		t.Errorf("the changelog must begin with %s, and continue with %s", ToRelease, FromRelease)
	}
	var listed, checked []string
	row := regexp.MustCompile("^\\| `(\\w+)`: [^|]+ \\| [^|]+ \\| [^|]+ \\|\n$")
	for line := range strings.Lines(sections[1]) {
		if m := row.FindStringSubmatch(line); m != nil {
			listed = append(listed, m[1])
		} else if strings.HasPrefix(line, "| ") && !strings.HasPrefix(line, "| Change |") {
			t.Errorf("a row needs a name, who is affected, and what to do: %s", line)
		}
	}
	for _, ch := range listChanges() {
		checked = append(checked, ch.name)
		if _, err := manual.Open(manual.ParseReference(ch.manual)); ch.manual != "" && err != nil {
			t.Errorf("%s: %v", ch.name, err)
		}
	}
	if !slices.Equal(listed, checked) {
		t.Errorf("the changelog has\n%q\nbut the command checks\n%q", listed, checked)
	}
}

// newPair returns a cluster that no change affects.
func newPair() *Cluster {
	c := &Cluster{view: &pb.ShowClusterResponse{Node: "n1"}}
	for _, name := range []string{"n1", "n2"} {
		c.view.Members = append(c.view.Members, &pb.Member{Node: name, Running: true, Version: FromRelease})
	}
	return c
}

func TestCheck(t *testing.T) {
	found := map[string]bool{}
	for name, test := range map[string]struct {
		prepare func(*Cluster)
		want    []string
	}{
		"nothing":       {func(*Cluster) {}, nil},
		"an older node": {func(c *Cluster) { c.view.Members[1].Version = "0.8.0" }, []string{"required other_release: n2 (0.8.0)"}},
		"not finalized": {func(c *Cluster) { c.view.FinalizePending = true }, []string{"required not_finalized: n1, n2; mqadmin cluster finalize"}},
		"asking an upgraded node": {func(c *Cluster) {
			c.view.FinalizePending, c.view.Members[0].Version = true, ToRelease+"-dev.g1"
		}, nil},
	} {
		c := newPair()
		test.prepare(c)
		var got []string
		for _, f := range c.Check() {
			found[f.Name] = true
			line := fmt.Sprintf("%s %s: %s", f.Level, f.Name, f.SummarizeAffected())
			got = append(got, strings.Join(append([]string{line}, remedy.ListCommands(f.Advice)...), "; "))
		}
		if !slices.Equal(got, test.want) {
			t.Errorf("%s:\ngot  %q\nwant %q", name, got, test.want)
		}
	}
	for _, ch := range listChanges() {
		if !found[ch.name] {
			t.Errorf("no case finds %s", ch.name)
		}
	}
}
