package manual

import (
	"bytes"
	"fmt"
	"slices"
	"strings"

	"github.com/yuin/goldmark/ast"
	tables "github.com/yuin/goldmark/extension/ast"
)

// RenderHTML returns the document as HTML, without pictures and without any HTML that its source has. addressOf
// returns the address of an embedded page. A link to any other file of the repository becomes plain text.
// RenderHTML changes the document, so call it only once.
func (d *Document) RenderHTML(addressOf func(Reference) string) (string, error) {
	for _, picture := range collect[*ast.Image](d.Blocks) {
		picture.Parent().RemoveChild(picture.Parent(), picture)
	}
	for _, link := range collect[*ast.Link](d.Blocks) {
		switch target, isEmbedded := d.resolveLink(link); {
		case isEmbedded:
			link.Destination = []byte(addressOf(target))
		case !bytes.HasPrefix(link.Destination, []byte("https://")):
			unwrapLink(link)
		}
	}
	for _, table := range collect[*tables.Table](d.Blocks) {
		d.labelCells(table)
	}
	var b strings.Builder
	renderer := newMarkdown().Renderer()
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
	table.SetAttributeString("class", []byte("prose"))
	if width >= manyColumns {
		table.SetAttributeString("class", []byte("prose wide"))
	}
	for i, cell := range cells[width:] {
		cell.SetAttributeString("data-label", []byte(strings.ReplaceAll(d.Text(cells[i%width]), "`", "")))
		if isProse[i%width] {
			cell.SetAttributeString("class", []byte("sentence"))
		}
	}
}

// unwrapLink replaces a link with its text.
func unwrapLink(link *ast.Link) {
	parent := link.Parent()
	for link.HasChildren() {
		parent.InsertBefore(parent, link, link.FirstChild())
	}
	parent.RemoveChild(parent, link)
}
