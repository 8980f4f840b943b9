// Package manual lists, opens and searches the pages of the embedded manual.
package manual

import (
	"fmt"
	"io/fs"
	"path"
	"regexp"
	"slices"
	"strings"
	"unicode"

	"github.com/yuin/goldmark/v2/ast"
	"github.com/yuin/goldmark/v2/extension"
	"github.com/yuin/goldmark/v2/parser"
	"github.com/yuin/goldmark/v2/text"

	"github.com/mqadmin/mqadmin/docs"
)

// Reference names a page, such as troubleshooting, and optionally one of its sections, such as a-node-is-down.
type Reference struct{ Page, Section string }

// ParseReference reads a path in the repository, such as docs/guides/troubleshooting.md#a-node-is-down. The folders, the
// extension and the section may be missing.
func ParseReference(s string) Reference {
	file, section, _ := strings.Cut(s, "#")
	return Reference{Page: strings.TrimSuffix(path.Base(file), ".md"), Section: section}
}

// Command returns the command line that prints the page or section.
func (r Reference) Command(program string) string {
	return strings.TrimSpace(program + " help manual " + r.Page + " " + r.Section)
}

// listFiles returns the paths of the pages by their names.
func listFiles() map[string]string {
	files := map[string]string{}
	for _, pattern := range []string{"*.md", "*/*.md"} {
		found, _ := fs.Glob(docs.Pages, pattern) // the patterns are valid
		for _, file := range found {
			files[ParseReference(file).Page] = file
		}
	}
	return files
}

// Document is a page or one of its sections.
type Document struct {
	// Blocks are the headings, paragraphs, lists and tables. The first is the title.
	Blocks []ast.Node
	source []byte
	file   string
}

// Open returns a page, or a section with its subsections.
func Open(ref Reference) (*Document, error) {
	file := listFiles()[ref.Page]
	source, err := docs.Pages.ReadFile(file)
	if err != nil {
		return nil, fmt.Errorf("the manual has no page %q", ref.Page)
	}
	d := &Document{source: source, file: file}
	for block := parser.New(parser.WithExtensions(extension.NewTableParser())).Parse(source).FirstChild(); block != nil; block = block.NextSibling() {
		if block.Kind() != ast.KindHTMLBlock { // a comment for tests and generators
			d.Blocks = append(d.Blocks, block)
		}
	}
	sections := d.nameSections()
	if ref.Section == "" {
		return d, nil
	}
	title, ok := sections[ref.Section]
	if !ok {
		return nil, fmt.Errorf("the page %s has no section %q", ref.Page, ref.Section)
	}
	d.Blocks = d.Blocks[slices.Index(d.Blocks, ast.Node(title)):]
	if end := slices.IndexFunc(d.Blocks, func(block ast.Node) bool {
		heading, isHeading := block.(*ast.Heading)
		return isHeading && heading != title && heading.Level <= title.Level
	}); end >= 0 {
		d.Blocks = d.Blocks[:end]
	}
	return d, nil
}

// nameSections gives each heading the id that GitHub gives it, because the links in the pages use those.
func (d *Document) nameSections() map[string]*ast.Heading {
	sections := map[string]*ast.Heading{}
	for _, block := range d.Blocks {
		heading, ok := block.(*ast.Heading)
		if !ok {
			continue
		}
		base := strings.Map(mapToID, d.Text(heading))
		id := base
		for n := 1; sections[id] != nil; n++ {
			id = fmt.Sprintf("%s-%d", base, n)
		}
		setAttribute(heading, "id", id)
		sections[id] = heading
	}
	return sections
}

func setAttribute(n ast.Node, name, value string) {
	n.SetAttribute(name, text.NewMultiLineValueFromString(value, text.IdentityDecoder))
}

func mapToID(r rune) rune {
	switch {
	case r == ' ':
		return '-'
	case r == '-' || r == '_' || unicode.IsLetter(r) || unicode.IsDigit(r):
		return unicode.ToLower(r)
	}
	return -1
}

// Text returns the words of a heading, paragraph or cell on one line, without pictures. Only code keeps its markup.
func (d *Document) Text(n ast.Node) string {
	var b strings.Builder
	for child := n.FirstChild(); child != nil; child = child.NextSibling() {
		switch c := child.(type) {
		case *ast.Text:
			b.WriteString(c.Value.Value(d.source))
			if c.SoftLineBreak() || c.HardLineBreak() {
				b.WriteByte(' ')
			}
		case *ast.CodeSpan:
			b.WriteString("`" + c.Value.Value(d.source) + "`")
		case *ast.AutoLink:
			b.WriteString(c.Label.Value(d.source))
		case *ast.Image:
		default:
			b.WriteString(d.Text(c))
		}
	}
	return b.String()
}

// Code returns the lines of a block of code.
func (d *Document) Code(block *ast.CodeBlock) []string {
	return strings.Split(strings.TrimSuffix(block.Value.Str(d.source), "\n"), "\n")
}

// ListLinks returns the embedded pages and sections to which the document links, each once.
func (d *Document) ListLinks() (targets []Reference) {
	for _, link := range collect[*ast.Link](d.Blocks) {
		if target, ok := d.resolveLink(link); ok && !slices.Contains(targets, target) {
			targets = append(targets, target)
		}
	}
	return targets
}

// resolveLink returns the target of a link, and whether it is embedded.
func (d *Document) resolveLink(link *ast.Link) (target Reference, isEmbedded bool) {
	relative, section, _ := strings.Cut(link.Destination.Value(d.source), "#")
	file := d.file
	if relative != "" {
		file = path.Join(path.Dir(d.file), relative)
	}
	return ParseReference(file + "#" + section), isEmbeddedPage(file)
}

// collect returns the nodes of one type at any depth.
func collect[T ast.Node](blocks []ast.Node) (found []T) {
	for _, block := range blocks {
		_ = ast.Walk(block, func(n ast.Node, isEntering bool) (ast.WalkStatus, error) { // the function never fails
			if match, ok := n.(T); ok && isEntering {
				found = append(found, match)
			}
			return ast.WalkContinue, nil
		})
	}
	return found
}

// ReadFile returns a file for other programs that the manual offers, such as alerts.yaml. Folders in name are ignored.
func ReadFile(name string) (content []byte, exists bool) {
	content, err := docs.Files.ReadFile("guides/monitor/" + path.Base(name))
	return content, err == nil
}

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
