package packages

import (
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"go.yaml.in/yaml/v4"
)

// recipe is a part of nfpm's description of a package.
type recipe struct {
	Scripts  map[string]string
	Contents []content
}

type content struct{ Src, Dst, Packager string }

func readRecipe(t *testing.T, name string) (r recipe) {
	t.Helper()
	text, err := os.ReadFile(name + ".yaml")
	if err != nil {
		t.Fatal(err)
	}
	if err := yaml.Unmarshal(text, &r); err != nil {
		t.Fatal(err)
	}
	return r
}

// TestSystemLife installs the package.
func TestToolsHaveTheProgramsOfTheServerAndNoService(t *testing.T) {
	server, tools := readRecipe(t, "mqadmin"), readRecipe(t, "mqadmin-tools")
	built := slices.DeleteFunc(server.Contents, func(c content) bool { return !strings.HasPrefix(c.Src, "${BUILD}") })
	tools.Contents = slices.DeleteFunc(tools.Contents, func(c content) bool { return strings.HasPrefix(c.Dst, "/usr/share/doc/mqadmin-tools/") })
	if d := cmp.Diff(recipe{Contents: built}, tools); d != "" || len(built) == 0 {
		t.Errorf("-want +got:\n%s", d)
	}
}
