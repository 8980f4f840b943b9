package manual

import (
	"bytes"
	"fmt"
	"strings"

	"github.com/yuin/goldmark/ast"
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
	var b strings.Builder
	renderer := newMarkdown().Renderer()
	for _, block := range d.Blocks {
		if err := renderer.Render(&b, d.source, block); err != nil {
			return "", fmt.Errorf("rendering %s: %w", d.file, err)
		}
	}
	return b.String(), nil
}

// unwrapLink replaces a link with its text.
func unwrapLink(link *ast.Link) {
	parent := link.Parent()
	for link.HasChildren() {
		parent.InsertBefore(parent, link, link.FirstChild())
	}
	parent.RemoveChild(parent, link)
}
