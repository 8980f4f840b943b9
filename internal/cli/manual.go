package cli

import (
	"cmp"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/mqadmin/mqadmin/internal/admin/manual"
	"github.com/mqadmin/mqadmin/internal/cli/command"
	"github.com/mqadmin/mqadmin/internal/cli/kv"
)

// manualTopic is the help topic that page completes with the list of the manual's pages.
const manualTopic = "manual"

// manualWidth is the width of the manual in a pipe and on a wider terminal.
const manualWidth = 80

// searchWord takes the place of a page's name to search all pages. manualHits is the number of sections that it prints.
const (
	searchWord = "search"
	manualHits = 10
)

func newManualTopic() *cobra.Command {
	return &cobra.Command{
		Use:   manualTopic,
		Short: "The manual, with a search",
		Long: `This program contains the manual. To read a page, or one of its sections, run:

  mqadmin help manual troubleshooting
  mqadmin help manual troubleshooting a-node-is-down

To find the sections that contain some words, run:

  mqadmin help manual search dead letter

"mqadmin help" also accepts a path that a message names, such as docs/guides/sizing.md.`,
	}
}

func listManualPages(w io.Writer) {
	width := 0
	for _, entry := range manual.ListPages() {
		width = max(width, len(entry.Page))
	}
	for _, chapter := range manual.ListChapters() {
		var rows [][2]string
		for _, entry := range chapter.Entries {
			rows = append(rows, [2]string{entry.Page, entry.Summary})
		}
		table(w, chapter.Title, width, rows)
	}
}

// printManual prints the page that the first word names, or the section of it that the second word names. If there is none,
// it prints a section of that name from another page.
func printManual(f *command.Factory, words []string) error {
	if content, isFile := manual.ReadFile(words[0]); isFile && len(words) == 1 {
		_, err := f.IO.Out.Write(content)
		return err
	}
	ref := manual.ParseReference(words[0])
	switch {
	case words[0] == searchWord:
		return searchManual(f, words[1:])
	case len(words) == 2 && ref.Section == "":
		ref.Section = words[1]
	case len(words) > 1:
		return command.Usage("give one page of the manual, and at most one section; to search for words, run: %s help manual search WORDS", f.Name)
	}
	d, err := manual.Open(ref)
	wanted := cmp.Or(ref.Section, ref.Page)
	if err != nil {
		if elsewhere, ok := manual.FindSection(wanted); ok {
			d, err = manual.Open(elsewhere)
		}
	}
	if err != nil {
		return &kv.Error{Message: err.Error(), Hint: "to search the manual, run: " + f.Name + " help manual search " + strings.ReplaceAll(wanted, "-", " ")}
	}
	_, err = fmt.Fprint(f.IO.Out, formatManualPage(d, f.Name, measureManualRoom(f.IO)))
	return err
}

func searchManual(f *command.Factory, words []string) error {
	if len(words) == 0 {
		return command.Usage("give the words to search for, as in: %s help manual search dead letter", f.Name)
	}
	hits, total := manual.Search(strings.Join(words, " "), manualHits)
	_, err := fmt.Fprint(f.IO.Out, formatManualHits(hits, total, f.Name, measureManualRoom(f.IO)))
	return err
}

func measureManualRoom(streams command.IO) int {
	return min(cmp.Or(streams.Room(streams.OutTTY), manualWidth), manualWidth)
}

func isManualPage(word string) bool {
	_, err := manual.Open(manual.Reference{Page: manual.ParseReference(word).Page})
	return err == nil || strings.HasPrefix(word, "docs/")
}
