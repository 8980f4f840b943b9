package manual

import (
	"io/fs"
	"regexp"
	"strings"

	"github.com/mqadmin/mqadmin/docs"
)

// Chapter has the pages for one task, such as operating a cluster.
type Chapter struct {
	Title   string
	Entries []Entry
}

// Entry is a page in the index.
type Entry struct{ Page, Title, Summary string }

// indexLine matches the line of a page in the index, with its title, file and summary.
var indexLine = regexp.MustCompile(`^- \[(.+?)\]\((.+?)\): (.+)`)

// ListChapters returns the embedded pages in the order of docs/README.md.
func ListChapters() (chapters []Chapter) {
	for _, part := range strings.Split(docs.Index, "\n## ")[1:] {
		title, list, _ := strings.Cut(part, "\n")
		chapter := Chapter{Title: strings.TrimSpace(title)}
		for line := range strings.Lines(list) {
			if m := indexLine.FindStringSubmatch(strings.TrimSpace(line)); m != nil && isEmbeddedPage(m[2]) {
				chapter.Entries = append(chapter.Entries, Entry{Page: ParseReference(m[2]).Page, Title: m[1], Summary: m[3]})
			}
		}
		if len(chapter.Entries) > 0 {
			chapters = append(chapters, chapter)
		}
	}
	return chapters
}

// ListPages returns the entries of all chapters.
func ListPages() (entries []Entry) {
	for _, chapter := range ListChapters() {
		entries = append(entries, chapter.Entries...)
	}
	return entries
}

func isEmbeddedPage(file string) bool {
	info, err := fs.Stat(docs.Pages, file)
	return err == nil && !info.IsDir()
}
