package manual

import (
	"io/fs"
	"regexp"
	"strings"
	"testing"

	"github.com/mqadmin/mqadmin/docs"
)

func TestPagesHaveDistinctNames(t *testing.T) {
	files := listFiles()
	err := fs.WalkDir(docs.Pages, ".", func(file string, entry fs.DirEntry, err error) error {
		if other := files[ParseReference(file).Page]; err == nil && !entry.IsDir() && other != file {
			t.Errorf("%s cannot be opened, because its name leads to %q", file, other)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}

func TestEveryLinkOpens(t *testing.T) {
	targets, foreign := map[Reference]bool{}, regexp.MustCompile(`href="[^/h][^"]*"|<img|<[^>]* style=`)
	exists := map[Reference]bool{}
	for _, entry := range ListPages() {
		d, err := Open(Reference{Page: entry.Page})
		if err != nil {
			t.Fatal(err)
		}
		exists[Reference{Page: entry.Page}] = true
		for id := range d.nameSections() {
			exists[Reference{entry.Page, id}] = true
		}
		page, err := d.RenderHTML(func(target Reference) string { targets[target] = true; return "/" })
		if found := foreign.FindString(page); err != nil || found != "" || !strings.HasPrefix(page, "<h1 id=") {
			t.Errorf("%s: %v, %q in %.100s", entry.Page, err, found, page)
		}
	}
	for target := range targets {
		if _, isFile := ReadFile(target.Page); !exists[target] && !isFile {
			t.Errorf("a link leads to %v, which does not exist", target)
		}
	}
	if len(targets) < 50 {
		t.Errorf("found only %d links", len(targets))
	}
}

func TestASectionEndsAtTheNextOne(t *testing.T) {
	page, _ := Open(Reference{Page: "troubleshooting"})
	section, err := Open(ParseReference("docs/guides/troubleshooting.md#a-node-is-down"))
	if err != nil {
		t.Fatal(err)
	}
	html, _ := section.RenderHTML(func(Reference) string { return "/" })
	if section.Text(section.Blocks[0]) != "A node is down" || len(section.Blocks) >= len(page.Blocks) || strings.Count(html, "<h2") != 1 {
		t.Error(html)
	}
	for _, missing := range []Reference{{}, {Page: "guides"}, {Page: "../go.mod"}, {Page: "troubleshooting", Section: "nothing"}} {
		if _, err := Open(missing); err == nil {
			t.Errorf("%v was opened", missing)
		}
	}
}

func TestOnlyTablesOfSentencesHaveLabels(t *testing.T) {
	for reference, want := range map[string]string{
		"configuration#sessions-and-messages": `(?s)<table class="prose wide">.*<td data-label="default">.*<td data-label="description" class="sentence">`,
		"sizing#memory-of-large-tables":       `<table>`,
	} {
		d, err := Open(ParseReference(reference))
		if err != nil {
			t.Fatal(err)
		}
		if html, _ := d.RenderHTML(func(Reference) string { return "/" }); !regexp.MustCompile(want).MatchString(html) {
			t.Errorf("%s does not match %s: %.600s", reference, want, html)
		}
	}
}
