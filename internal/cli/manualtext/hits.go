package manualtext

import (
	"fmt"
	"strings"

	"github.com/mqadmin/mqadmin/internal/admin/manual"
	"github.com/mqadmin/mqadmin/internal/cli/output"
)

// FormatHits returns the title and the excerpt of each hit, with the command that opens it. total is the number of all matching sections.
func FormatHits(hits []manual.Hit, total int, program string, room int) string {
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
