package doctorcmd

import (
	"fmt"
	"io"
	"strings"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/manual"
	"github.com/mqadmin/mqadmin/internal/admin/remedy"
	"github.com/mqadmin/mqadmin/internal/cli/command"
	"github.com/mqadmin/mqadmin/internal/cli/output"
)

// printParagraphs prints the problems for a person at a terminal.
func printParagraphs(f *command.Factory, problems []*pb.Problem) error {
	var b strings.Builder
	for _, p := range problems {
		writeParagraph(&b, f, f.Room(), severityOf(p), p)
	}
	_, err := io.WriteString(f.IO.Out, b.String())
	return err
}

// printNotes leaves the notes out of tables for scripts, which take each row for a problem.
func printNotes(f *command.Factory, notes []*pb.Problem) error {
	if len(notes) == 0 || f.OutputFormat() != output.Human || f.NoHeaders {
		return nil
	}
	var b strings.Builder
	for _, p := range notes {
		writeParagraph(&b, f, f.Room(), "note", p)
	}
	_, err := io.WriteString(f.IO.Out, b.String())
	return err
}

// writeParagraph prints the details between the problem and its advice.
func writeParagraph(w io.Writer, f *command.Factory, room int, severity string, p *pb.Problem, details ...string) {
	const indent = "  "
	label := severity + ":"
	title := output.WrapMessage(label+" "+output.Escape(p.GetText()), room)
	fmt.Fprintln(w, f.Highlight(label, p.GetCritical())+strings.TrimPrefix(title, label))
	for _, text := range append(details, remedy.ReadExplanation(p)) {
		if text != "" {
			fmt.Fprintln(w, output.Fill(indent, output.Escape(text), indent, room))
		}
	}
	if lines := remedy.ListCommands(p); lines != nil {
		fmt.Fprintln(w)
		for _, line := range lines {
			fmt.Fprintln(w, output.WrapCommand(indent+indent, output.Escape(line), room))
		}
		fmt.Fprintln(w)
	}
	if p.GetManual() != "" {
		opener := manual.ParseReference(p.GetManual()).Command(f.Name)
		fmt.Fprintln(w, output.Wrap(indent+"Read more: "+output.Escape(opener), room))
	}
	fmt.Fprintln(w)
}
