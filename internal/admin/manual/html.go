package manual

import (
	"fmt"
	"slices"
	"strings"

	"github.com/yuin/goldmark/v2/ast"
	"github.com/yuin/goldmark/v2/extension"
	tables "github.com/yuin/goldmark/v2/extension/ast"
	"github.com/yuin/goldmark/v2/renderer/html"
	"github.com/yuin/goldmark/v2/text"
)

// RenderHTML returns the document as HTML, without pictures and without any HTML that its source has. addressOf
// returns the address of an embedded page or file. A link to any other file of the repository becomes plain text.
// RenderHTML changes the document, so call it only once.
func (d *Document) RenderHTML(addressOf func(Reference) string) (string, error) {
	for _, picture := range collect[*ast.Image](d.Blocks) {
		picture.Parent().RemoveChild(picture)
	}
	for _, link := range collect[*ast.Link](d.Blocks) {
		target, isEmbedded := d.resolveLink(link)
		isRelative := !strings.HasPrefix(link.Destination.Value(d.source), "https://")
		_, isOffered := ReadFile(target.Page)
		switch {
		case isEmbedded, isOffered && isRelative:
			link.Destination = text.NewSingleLineValueFromString(addressOf(target), text.IdentityDecoder)
		case isRelative:
			unwrapLink(link)
		}
	}
	for _, table := range collect[*tables.Table](d.Blocks) {
		d.labelCells(table)
	}
	var b strings.Builder
	// The console's policy forbids the style attribute, which is the default for aligned cells.
	renderer := html.New(html.WithExtensions(extension.NewTableHTMLRenderer(extension.WithTableCellAlignMethod(extension.TableCellAlignAttribute))))
	for _, block := range d.Blocks {
		if err := renderer.Render(&b, d.source, block); err != nil {
			return "", fmt.Errorf("rendering %s: %w", d.file, err)
		}
	}
	return b.String(), nil
}

// labelCells lets the style sheet show a table of sentences as a list, where its columns would be too narrow. Such a table gets
// the class prose, and also wide if it has many columns. Its cells get their column's title, and the class sentence in a column of sentences.
func (d *Document) labelCells(table *tables.Table) {
	const sentenceLength, manyColumns = 80, 4
	cells, width := collect[*tables.TableCell]([]ast.Node{table}), table.FirstChild().ChildCount()
	isProse := make([]bool, width)
	for i, cell := range cells {
		isProse[i%width] = isProse[i%width] || len(d.Text(cell)) > sentenceLength
	}
	if !slices.Contains(isProse, true) {
		return
	}
	setAttribute(table, "class", "prose")
	if width >= manyColumns {
		setAttribute(table, "class", "prose wide")
	}
	for i, cell := range cells[width:] {
		setAttribute(cell, "data-label", strings.ReplaceAll(d.Text(cells[i%width]), "`", ""))
		if isProse[i%width] {
			setAttribute(cell, "class", "sentence")
		}
	}
}

// unwrapLink replaces a link with its text.
func unwrapLink(link *ast.Link) {
	parent := link.Parent()
	for link.HasChildren() {
		parent.InsertBefore(link, link.FirstChild())
	}
	parent.RemoveChild(link)
}
