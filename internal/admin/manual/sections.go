package manual

import (
	"strings"
	"sync"

	"github.com/yuin/goldmark/v2/ast"
	tables "github.com/yuin/goldmark/v2/extension/ast"
)

// section is the text between two headings, prepared for a search.
type section struct {
	Reference
	pageTitle, heading passage
	passages           []passage
	isInGuide          bool
}

// passage is a paragraph, an item of a list, a row of a table, or a block of code, on one line.
type passage struct {
	text   string
	folded string // text in lower case
}

func newPassage(text string) passage {
	text = strings.Join(strings.Fields(strings.ReplaceAll(text, "`", "")), " ")
	return passage{text, strings.ToLower(text)}
}

// listSections returns all sections in the order of the index. They take about 4 MB, so only the first search reads them.
var listSections = sync.OnceValue(func() (sections []section) {
	for _, entry := range ListPages() {
		if d, err := Open(Reference{Page: entry.Page}); err == nil { // ListPages returns only pages that exist
			sections = append(sections, d.splitSections(entry)...)
		}
	}
	return sections
})

// FindSection returns the first section with this id, on whichever page it is. Nodes of another release can name a page that
// this one does not have.
func FindSection(id string) (ref Reference, ok bool) {
	for _, s := range listSections() {
		if id != "" && s.Section == id {
			return s.Reference, true
		}
	}
	return Reference{}, false
}

// splitSections also gives the first section the page's summary, so that a search finds the words of the index.
func (d *Document) splitSections(entry Entry) []section {
	title := newPassage(entry.Title)
	newSection := func(id string, heading passage) section {
		return section{Reference: Reference{entry.Page, id}, pageTitle: title, heading: heading, isInGuide: !strings.HasPrefix(d.file, "reference/")}
	}
	sections := []section{newSection("", title)}
	sections[0].passages = []passage{newPassage(entry.Summary)}
	for _, block := range d.Blocks[1:] {
		if id, isHeading := block.Attribute("id"); isHeading {
			sections = append(sections, newSection(id.Value(d.source), newPassage(d.Text(block))))
			continue
		}
		last := &sections[len(sections)-1]
		last.passages = d.appendPassages(last.passages, block)
	}
	return sections
}

func (d *Document) appendPassages(passages []passage, block ast.Node) []passage {
	switch b := block.(type) {
	case *ast.Paragraph:
		return append(passages, newPassage(d.Text(block)))
	case *ast.CodeBlock:
		return append(passages, newPassage(strings.Join(d.Code(b), " ")))
	case *tables.TableRow:
		var cells []string
		for cell := block.FirstChild(); cell != nil; cell = cell.NextSibling() {
			if text := d.Text(cell); text != "" {
				cells = append(cells, text)
			}
		}
		return append(passages, newPassage(strings.Join(cells, " · ")))
	case *tables.TableHeader:
		return passages
	}
	for child := block.FirstChild(); child != nil; child = child.NextSibling() {
		passages = d.appendPassages(passages, child)
	}
	return passages
}
