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
	// writeDetails adds text for a row below the table of the human format. It may be nil.
	writeDetails func(w io.Writer, row Row)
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
	rows, failures, err := l.fetchRows(&p)
	if err != nil {
		return err
	}
	t, messages := f.Table(l.columns...), []command.Message{}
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
	if p.token != "" {
		f.Note("there are more rows; add --no-limit, or for the next page --page-token=%s", p.token)
	}
	return cmp.Or(err, command.PartialFailures(failures))
}

func (l listing[Resp, Row]) listUnneeded(rows []Row) (columns []string) {
	for column, isNeeded := range l.isNeeded {
		if !slices.ContainsFunc(rows, isNeeded) {
			columns = append(columns, column)
		}
	}
	return columns
}

// fetchRows leaves the token of the next page in p.
func (l listing[Resp, Row]) fetchRows(p *paging) (rows []Row, failures []*pb.NodeFailure, _ error) {
	for {
		resp, err := l.fetch(p.limit-uint32(len(rows)), p.token)
		if err != nil {
			return nil, nil, err
		}
		for _, n := range resp.GetFailures() {
			if !slices.ContainsFunc(failures, func(o *pb.NodeFailure) bool { return o.GetNode() == n.GetNode() }) {
				failures = append(failures, n)
			}
		}
		rows, p.token = append(rows, l.rowsOf(resp)...), resp.GetNextPageToken()
		if p.token == "" || uint32(len(rows)) >= p.limit {
			return rows, failures, nil
		}
	}
}
