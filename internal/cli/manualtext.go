package cli

import (
	"fmt"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/yuin/goldmark/v2/ast"
	tables "github.com/yuin/goldmark/v2/extension/ast"

	"github.com/mqadmin/mqadmin/internal/admin/manual"
	"github.com/mqadmin/mqadmin/internal/cli/output"
)

// codeIndent sets code apart from the text around it.
const codeIndent = "    "

// formatManualPage returns a document in lines of at most room columns, followed by the commands that open its links. Only
// code can be wider, because a break would change its meaning.
func formatManualPage(d *manual.Document, program string, room int) string {
	lines := []string{manualFormatter{d}.formatBlocks(d.Blocks, "\n\n", room)}
	if links := d.ListLinks(); len(links) > 0 {
		lines = append(lines, "", "See also:")
		for _, link := range links {
			lines = append(lines, output.WrapCommand("  ", link.Command(program), room))
		}
	}
	return strings.Join(lines, "\n") + "\n"
}

type manualFormatter struct{ *manual.Document }

func listChildren(n ast.Node) (children []ast.Node) {
	for child := n.FirstChild(); child != nil; child = child.NextSibling() {
		children = append(children, child)
	}
	return children
}

func (f manualFormatter) formatBlocks(blocks []ast.Node, separator string, room int) string {
	var texts []string
	for _, block := range blocks {
		if text := f.formatBlock(block, room); text != "" {
			texts = append(texts, text)
		}
	}
	return strings.Join(texts, separator)
}

func (f manualFormatter) formatBlock(block ast.Node, room int) string {
	switch b := block.(type) {
	case *ast.Heading:
		title, rule := f.Text(b), "-"
		if b.Level == 1 {
			rule = "="
		}
		return output.Fill("", title, "", room) + "\n" + strings.Repeat(rule, min(utf8.RuneCountInString(title), room))
	case *ast.CodeBlock:
		return f.formatCode(b, room)
	case *ast.List:
		return f.formatList(b, room)
	case *ast.Blockquote:
		return f.formatBlocks(listChildren(b), "\n\n", room)
	case *tables.Table:
		return f.formatTable(b, room)
	}
	return output.Fill("", f.Text(block), "", room)
}

func (f manualFormatter) formatCode(block *ast.CodeBlock, room int) string {
	lines := f.Code(block)
	for i, line := range lines {
		isWholeCommand := (strings.HasPrefix(line, "mqadmin ") || strings.HasPrefix(line, "broker ")) && !strings.HasSuffix(line, `\`)
		if isWholeCommand {
			lines[i] = output.WrapCommand(codeIndent, line, room)
		} else if line != "" {
			lines[i] = codeIndent + line
		}
	}
	return strings.Join(lines, "\n")
}

func (f manualFormatter) formatList(list *ast.List, room int) string {
	separator := "\n\n"
	if list.IsTight {
		separator = "\n"
	}
	var items []string
	for i, item := range listChildren(list) {
		marker := "- "
		if list.IsOrdered() {
			marker = strconv.Itoa(list.Start+i) + ". "
		}
		text := f.formatBlocks(listChildren(item), separator, max(room-len(marker), 1))
		items = append(items, marker+strings.ReplaceAll(text, "\n", "\n"+strings.Repeat(" ", len(marker))))
	}
	return strings.Join(items, separator)
}

// formatTable returns a paragraph for each row, because the cells are sentences. The first cell is its title.
func (f manualFormatter) formatTable(table *tables.Table, room int) string {
	header := listChildren(table.FirstChild())
	var paragraphs []string
	for _, row := range listChildren(table.LastChild()) {
		var lines []string
		for i, cell := range listChildren(row) {
			switch text := f.Text(cell); {
			case text == "":
			case i == 0:
				lines = append(lines, output.Fill("", text, "", room))
			default:
				lines = append(lines, output.Fill("  ", fmt.Sprintf("%s: %s", f.Text(header[i]), text), codeIndent, room))
			}
		}
		paragraphs = append(paragraphs, strings.Join(lines, "\n"))
	}
	return strings.Join(paragraphs, "\n\n")
}

// formatManualHits returns the title and the excerpt of each hit, with the command that opens it. total is the number of all matching sections.
func formatManualHits(hits []manual.Hit, total int, program string, room int) string {
	var paragraphs []string
	for _, hit := range hits {
		lines := []string{output.Fill("", hit.Title, "", room)}
		var words []string
		for _, word := range hit.Excerpt {
			words = append(words, word.Text)
		}
		if len(words) > 0 {
			lines = append(lines, output.Fill(codeIndent, strings.Join(words, " "), codeIndent, room))
		}
		paragraphs = append(paragraphs, strings.Join(append(lines, output.WrapCommand("  ", hit.Command(program), room)), "\n"))
	}
	switch {
	case total == 0:
		paragraphs = append(paragraphs, output.Fill("", "No section of the manual contains all of these words.", "", room))
	case total > len(hits):
		note := fmt.Sprintf("These are the best %d of %d sections. Add a word to find fewer.", len(hits), total)
		paragraphs = append(paragraphs, output.Fill("", note, "", room))
	}
	return strings.Join(paragraphs, "\n\n") + "\n"
}
