package cli

import (
	"cmp"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/mqadmin/mqadmin/internal/admin/manual"
	"github.com/mqadmin/mqadmin/internal/cli/command"
	"github.com/mqadmin/mqadmin/internal/cli/kv"
	"github.com/mqadmin/mqadmin/internal/cli/manualtext"
)

// manualTopic is the help topic that page completes with the list of the manual's pages.
const manualTopic = "manual"

// manualWidth is the width of the manual in a pipe and on a wider terminal.
const manualWidth = 80

func newManualTopic() *cobra.Command {
	return &cobra.Command{
		Use:   manualTopic,
		Short: "The guides of the manual",
		Long: `This program contains the manual. To read a page, or one of its sections, run:

  mqadmin help manual recovery
  mqadmin help manual recovery a-node-is-down

"mqadmin help" also accepts a path that a message names, such as docs/guides/recovery.md.`,
	}
}

func listManualPages(w io.Writer) {
	var rows [][2]string
	for _, entry := range manual.ListPages() {
		rows = append(rows, [2]string{entry.Page, entry.Title})
	}
	columns(w, "Pages", rows)
}

// printManual prints the page that the first word names, or the section of it that the second word names.
func printManual(f *command.Factory, words []string) error {
	ref := manual.ParseReference(words[0])
	switch {
	case len(words) == 2 && ref.Section == "":
		ref.Section = words[1]
	case len(words) > 1:
		return command.Usage("give one page of the manual, and at most one section")
	}
	d, err := manual.Open(ref)
	if err != nil {
		return &kv.Error{Message: err.Error(), Hint: "to list the pages, run: " + f.Name + " help manual"}
	}
	room := min(cmp.Or(f.IO.Room(f.IO.OutTTY), manualWidth), manualWidth)
	_, err = fmt.Fprint(f.IO.Out, manualtext.Format(d, f.Name, room))
	return err
}

func isManualPage(word string) bool {
	_, err := manual.Open(manual.Reference{Page: manual.ParseReference(word).Page})
	return err == nil
}
