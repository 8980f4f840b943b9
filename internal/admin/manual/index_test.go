package manual

import (
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/mqadmin/mqadmin/docs"
)

func TestEveryPageIsInTheIndex(t *testing.T) {
	count := map[string]int{}
	for line := range strings.Lines(docs.Index) {
		if m := indexLine.FindStringSubmatch(line); m != nil {
			count[m[2]]++
		} else if strings.HasPrefix(line, "- ") {
			t.Errorf("want the form - [Title](file): Summary, not %s", line)
		}
	}
	err := fs.WalkDir(os.DirFS("../../../docs"), ".", func(file string, _ fs.DirEntry, err error) error {
		listed := count[file]
		if strings.HasPrefix(file, "internals/") { // the design decisions and the checklists are listed as folders
			listed += count[path.Dir(file)]
		}
		if path.Ext(file) == ".md" && file != "README.md" && listed != 1 {
			t.Errorf("docs/README.md must list %s once, not %d times", file, listed)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}

func TestChaptersFollowTheIndex(t *testing.T) {
	chapters := ListChapters()
	if first, last := chapters[0], chapters[len(chapters)-1]; first.Entries[0].Page != "install" || last.Title != "Reference" {
		t.Errorf("the manual runs from %v to %s", first, last.Title)
	}
	pages := ListPages()
	if len(pages) != len(listFiles()) {
		t.Errorf("the index has %d of %d embedded pages", len(pages), len(listFiles()))
	}
	for _, reference := range []string{"commands", "configuration", "metrics", "api"} {
		if !slices.ContainsFunc(pages, func(e Entry) bool { return e.Page == reference }) {
			t.Errorf("the manual lacks the reference %s", reference)
		}
	}
}
