package groupcmd

import (
	"cmp"
	"io"
	"math"
	"slices"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/proto"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cli/command"
	"github.com/mqadmin/mqadmin/internal/cli/kv"
	"github.com/mqadmin/mqadmin/internal/cli/output"
)

// paging has the flags that select the rows of a list.
type paging struct {
	limit uint32
	all   bool
	token string
}

func (p *paging) addFlags(cmd *cobra.Command) {
	fs := cmd.Flags()
	fs.Uint32Var(&p.limit, "limit", 100, "maximum number of rows")
	fs.BoolVar(&p.all, "no-limit", false, "print all rows")
	fs.StringVar(&p.token, "page-token", "", "token for the next page, as printed at the end of the previous page")
	kv.CompleteFlag(cmd, "page-token", cobra.NoFileCompletions)
}

// page is a response with a part of a list.
type page interface {
	GetNextPageToken() string
	GetFailures() []*pb.NodeFailure
}

// listing describes a list that the broker returns in pages.
type listing[Resp page, Row proto.Message] struct {
	// field is the name of the rows in the response, and none the note for an empty list.
	field, none string
	columns     []string
	fetch       func(limit uint32, token string) (Resp, error)
	rowsOf      func(Resp) []Row
	cellsOf     func(Row) []any
	// isNeeded has the columns that the human format shows only with --wide, or if a row needs them.
	isNeeded map[string]func(Row) bool
	// isLong: the rows may not fit into memory, so the formats that allow it print each page as it arrives.
	isLong bool
	// writeDetails adds text for a row below the table of the human format. It may be nil.
	writeDetails func(w io.Writer, row Row)
	// warn writes the warnings about a row. It may be nil.
	warn func(Row)
}

// printPages prints the selected rows as one table or one response.
func (l listing[Resp, Row]) printPages(cmd *cobra.Command, f *command.Factory, p paging) error {
	switch {
	case p.limit == 0:
		return command.Usage("--limit must be a positive number of rows")
	case p.all && cmd.Flags().Changed("limit"):
		return command.Usage("--no-limit and --limit cannot be used together")
	case p.all:
		p.limit = math.MaxUint32
	}
	var rows []Row
	t, messages := f.Table(l.columns...), []command.Message{}
	failures, err := l.fetchRows(&p, func(row Row) error {
		if l.isLong && f.OutputFormat() != output.Human && !f.IsAPIFormat() {
			return t.Row(l.cellsOf(row)...)
		}
		rows = append(rows, row)
		return nil
	})
	if err != nil && t.Rows() > 0 {
		return cmp.Or(t.Flush(), err) // the output then ends with a whole row
	} else if err != nil {
		return err
	}
	f.HideColumns(t, l.listUnneeded(rows)...)
	for _, row := range rows {
		messages = append(messages, command.Message{Message: row})
		if err := t.Row(l.cellsOf(row)...); err != nil {
			return err
		}
	}
	f.SetField(l.field, messages)
	f.SetField("truncated", p.token != "")
	err = f.CloseTable(t, l.none)
	if err == nil && l.writeDetails != nil && f.OutputFormat() == output.Human && !f.NoHeaders {
		err = f.Lines(func(w io.Writer) {
			for _, row := range rows {
				l.writeDetails(w, row)
			}
		})
	}
	for i := 0; l.warn != nil && i < len(rows); i++ {
		l.warn(rows[i])
	}
	if p.token != "" {
		f.Note("there are more rows; add --no-limit, or for the next page --page-token=%s", p.token)
	}
	return cmp.Or(err, command.PartialFailures(failures), f.MarkShortened(p.token != ""))
}

func (l listing[Resp, Row]) listUnneeded(rows []Row) (columns []string) {
	for column, isNeeded := range l.isNeeded {
		if !slices.ContainsFunc(rows, isNeeded) {
			columns = append(columns, column)
		}
	}
	return columns
}

// fetchRows calls add for each row, and leaves the token of the next page in p.
func (l listing[Resp, Row]) fetchRows(p *paging, add func(Row) error) (failures []*pb.NodeFailure, _ error) {
	for count := uint32(0); ; {
		resp, err := l.fetch(p.limit-count, p.token)
		if err != nil {
			return nil, err
		}
		for _, n := range resp.GetFailures() {
			if !slices.ContainsFunc(failures, func(o *pb.NodeFailure) bool { return o.GetNode() == n.GetNode() }) {
				failures = append(failures, n)
			}
		}
		for _, row := range l.rowsOf(resp) {
			if err := add(row); err != nil {
				return nil, err
			}
			count++
		}
		if p.token = resp.GetNextPageToken(); p.token == "" || count >= p.limit {
			return failures, nil
		}
	}
}
