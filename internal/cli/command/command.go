// Package command contains the code that all mqadmin commands share: the standard streams, the connection to the broker
// and error reporting. A command gets all of these from a *Factory, so a test can replace them.
package command

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/grpc"

	"github.com/mqadmin/mqadmin/internal/base/human"
	"github.com/mqadmin/mqadmin/internal/base/pipe"
	"github.com/mqadmin/mqadmin/internal/cli/output"
)

// IO has the streams of the process and the properties of its terminal.
type IO struct {
	In                    io.Reader
	Out, Err              io.Writer
	InTTY, OutTTY, ErrTTY bool
	// Pipe is the standard output if that is a pipe, also while a command has replaced Out.
	Pipe *pipe.Writer
	// Size returns how many columns and lines the terminal behind Out, or else Err, has; nil or 0 when
	// that is not known.
	Size func() (columns, lines int)
}

func (s IO) size() (columns, lines int) {
	if s.Size == nil {
		return 0, 0
	}
	return s.Size()
}

// Globals are the flags of every command.
type Globals struct {
	Format            string
	Color             string
	Socket, Address   string
	CACert, Cert, Key string
	ServerName        string
	TokenFile         string
	ContextName       string
	Timeout           time.Duration
	Yes               bool
	TimeoutSet        bool
	// Node is the node to which the connected broker forwards the calls. All runs the command on each node in turn.
	Node string
	All  bool
	// AllNodes is --all-nodes. On a per-node command it sets the flag --all.
	AllNodes bool
	// DryRun makes a changing command report what it would change.
	DryRun bool
	// MustChange makes a changing command fail if it has nothing to do.
	MustChange bool
	// Watch repeats a command at that interval; 0 runs it once.
	Watch time.Duration
	// Wide shows the columns that the human format hides by default.
	Wide bool
	// NoHeaders prints tables as bare rows.
	NoHeaders bool
	// Query is the compiled --jq expression, or nil.
	Query *output.Query
}

// VerneMQName is the Name under which the program behaves as VerneMQ's command does.
const VerneMQName = "vmq-admin"

// Factory provides the resources of commands on demand.
type Factory struct {
	// Name is the name under which the program was started: mqadmin or vmq-admin.
	Name string
	IO   IO
	// HTTP is set if the command came through the broker's HTTP API, whose JSON must match VerneMQ's.
	HTTP bool
	Globals
	Getenv func(string) string
	// Dial connects to the broker once; commands call Conn.
	Dial func(ctx context.Context) (grpc.ClientConnInterface, error)
	// Reach connects to servers outside the cluster. If it is nil, a net.Dialer is used.
	Reach func(ctx context.Context, network, address string) (net.Conn, error)
	// Close ends the connection, if one was made.
	Close func()
	// merged collects the results of the nodes during --all.
	merged *merged
	// isNodeImplied is set if the command acts on the connected node. Failing over would make it act on another one.
	isNodeImplied bool
	// hasChanged is set once the command has reported a change on any node.
	hasChanged bool
	// hidden are the columns that the running command shows with Wide only.
	hidden []string
	// minor are the columns that the running command omits first on a narrow terminal.
	minor []string
	// widths keeps the columns in place during --watch; otherwise it is nil.
	widths output.Widths
	// result collects the output of --format api while a command runs; nil in other formats.
	result *apiResult
}

// OutputFormat returns the format in which a command writes its tables, messages and errors.
// For --format api that is JSON, which runWithAPIFormat replaces with the response.
func (f *Factory) OutputFormat() output.Format {
	switch {
	case f.Format == "":
		return output.Human
	case f.IsAPIFormat():
		return output.JSON
	}
	return output.Format(f.Format)
}

// DefaultTimeout bounds a call when --timeout is not given.
const DefaultTimeout = 10 * time.Second

// CompletionContext limits how long a shell waits for candidates from the broker.
func (f *Factory) CompletionContext(ctx context.Context) (context.Context, context.CancelFunc) {
	d, err := human.ParseDuration(f.Getenv("MQADMIN_COMPLETION_TIMEOUT"))
	if err != nil { // a completion cannot report it
		d = 300 * time.Millisecond
	}
	return context.WithTimeout(ctx, d)
}

// Context gives a call its deadline.
func (f *Factory) Context(ctx context.Context) (context.Context, context.CancelFunc) {
	d := f.Timeout
	if d == 0 {
		d = DefaultTimeout
	}
	return context.WithTimeout(ctx, d)
}

// LongContext returns the context for a long operation that reports progress. It has a deadline only if --timeout was
// given.
func (f *Factory) LongContext(ctx context.Context) (context.Context, context.CancelFunc) {
	if f.TimeoutSet {
		return f.Context(ctx)
	}
	return context.WithCancel(ctx)
}

// Done prints a message as the result. With --all, the message of each node becomes a row.
func (f *Factory) Done(s string) error {
	if f.merged == nil && f.IsForTerminal() {
		return f.Text(s)
	}
	if f.merged == nil {
		return output.Text(f.IO.Out, f.OutputFormat(), s)
	}
	t := f.Table("Result")
	if err := t.Row(s); err != nil {
		return err
	}
	return t.Close()
}

// Table starts a table on stdout. With --all its rows belong to one table for all members, whose
// first column is Node.
func (f *Factory) Table(columns ...string) *output.Table {
	if f.merged != nil {
		return f.merged.table(columns)
	}
	return f.newTable(columns...)
}

// CloseTable closes a table. If the table is empty, the human format gets the note none instead.
func (f *Factory) CloseTable(t *output.Table, none string) error {
	if err := t.Close(); err != nil {
		return err
	}
	if t.Rows() == 0 && f.merged == nil && f.OutputFormat() == output.Human {
		f.Note("%s", none)
	}
	return nil
}

// MarkShortened returns an error if a list has more rows, and the caller uses HTTP. That caller sees no notes, and gets the error as a header.
func (f *Factory) MarkShortened(isShortened bool) error {
	if !f.HTTP || !isShortened {
		return nil
	}
	return &Failure{Code: ExitPartial, Message: "the list is truncated; raise --limit, or select fewer rows"}
}

// HideColumns adds to the columns that the human format shows only with --wide, for one table.
func (f *Factory) HideColumns(t *output.Table, columns ...string) {
	if !f.Wide {
		t.Hide(append(columns, f.hidden...)...)
	}
}

func (f *Factory) newTable(columns ...string) *output.Table {
	format := f.OutputFormat()
	if f.NoHeaders {
		format = format.WithoutHeader()
	}
	t := output.NewTable(f.IO.Out, format, columns...)
	t.KeepWidths(f.widths)
	f.HideColumns(t)
	t.Fit(f.Room())
	t.OmitFirst(f.minor...)
	if f.Wide {
		t.KeepColumns()
	}
	if f.colour(f.IO.OutTTY) {
		t.Colour()
	}
	return t
}

// Lines prints a human-readable result that is not a table. With --all, the node's name precedes it.
func (f *Factory) Lines(write func(io.Writer)) error {
	w := bufio.NewWriter(f.IO.Out)
	if f.merged != nil {
		f.merged.heading(w)
	}
	f.writeFitted(w, write)
	return w.Flush()
}

// Note writes a human-readable remark to stderr.
func (f *Factory) Note(format string, args ...any) {
	text := f.wrapRemark(output.Escape(fmt.Sprintf(format, args...)))
	if f.colour(f.IO.ErrTTY) {
		if rest, ok := strings.CutPrefix(text, "warning:"); ok {
			text = yellow + "warning:" + plain + rest
		}
	}
	fmt.Fprintln(f.IO.Err, text)
}

// ErrRefused is returned by Confirm when the answer at the prompt was no.
var ErrRefused = errors.New("canceled at the prompt; nothing was changed")

// Confirm asks the user to confirm a destructive action. Unless both stdin and stdout are terminals it does not ask, so
// scripts written for vmq-admin never hang. It does not ask in a dry run either.
func (f *Factory) Confirm(question string) error {
	if !f.AsksFirst() {
		return nil
	}
	fmt.Fprint(f.IO.Err, output.Fill("", output.Escape(question)+" [y/N]", "", f.IO.Room(f.IO.ErrTTY))+" ")
	var answer strings.Builder
	b := make([]byte, 1)
	for answer.Len() < 16 {
		if n, err := f.IO.In.Read(b); n == 0 || err != nil || b[0] == '\n' {
			break
		}
		answer.WriteByte(b[0])
	}
	switch strings.ToLower(strings.TrimSpace(answer.String())) {
	case "y", "yes":
		if f.merged != nil {
			f.Yes = true // one answer for all members
		}
		return nil
	}
	return ErrRefused
}

// AsksFirst reports whether Confirm would show a prompt.
func (f *Factory) AsksFirst() bool { return !f.Yes && !f.DryRun && f.IO.InTTY && f.IO.OutTTY }

// WarnIfUnconfirmed is for a sweeping deletion that scripts have always been able to make without --yes.
func (f *Factory) WarnIfUnconfirmed(what string) {
	if !f.Yes && !f.DryRun && (!f.IO.InTTY || !f.IO.OutTTY) {
		f.Note("warning: %s, and there is no terminal to ask for confirmation; preview with --dry-run, and confirm with --yes", what)
	}
}

// NewGroup returns a command that only has subcommands.
func NewGroup(use, short, long, example string, children ...*cobra.Command) *cobra.Command {
	cmd := &cobra.Command{
		Use: use, Short: short, Long: long, Example: example,
		Args: Subcommand,
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	mark(group, "true", []*cobra.Command{cmd})
	cmd.AddCommand(children...)
	return cmd
}
