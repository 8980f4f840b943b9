package command

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"google.golang.org/grpc"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/base/human"
	"github.com/mqadmin/mqadmin/internal/cli/output"
)

// RunJob makes a streaming call that reports progress, and returns its last response, which has the result.
// It has no deadline unless --timeout is given.
func RunJob[C, Req, Resp any](ctx context.Context, f *Factory, newClient func(grpc.ClientConnInterface) C,
	call func(C, context.Context, Req, ...grpc.CallOption) (grpc.ServerStreamingClient[Resp], error), req Req, show func(*Progress, *Resp),
) (last *Resp, err error) {
	ctx, cancel := f.LongContext(ctx)
	defer cancel()
	conn, err := f.Conn(ctx)
	if err != nil {
		return nil, err
	}
	stream, err := call(newClient(conn), ctx, req)
	report := f.Progress()
	defer report.Close()
	for err == nil {
		var resp *Resp
		if resp, err = stream.Recv(); err == nil {
			show(report, resp)
			last = resp
		}
	}
	if errors.Is(err, io.EOF) {
		return last, nil
	}
	return nil, err
}

// ShowSessions is the progress report of RunJob for operations that count sessions.
func ShowSessions[Resp interface{ GetProgress() *pb.JobProgress }](report *Progress, resp Resp) {
	if p := resp.GetProgress(); p.GetTotal() > 0 {
		report.Report(fmt.Sprintf("Processed %d/%d sessions", p.GetDone(), p.GetTotal()),
			Bar{Name: "sessions", Done: int64(p.GetDone()), Total: int64(p.GetTotal())})
	}
}

// Figure is a column of a summary. Its value is a cell of output.Table.
type Figure struct {
	Name  string
	Value any
}

// Summary prints the result of a change: a sentence for people, and one row of figures in the other formats.
func (f *Factory) Summary(sentence string, figures ...Figure) error {
	if f.OutputFormat() == output.Human {
		return f.Done(sentence)
	}
	columns, cells := make([]string, len(figures)), make([]any, len(figures))
	for i, p := range figures {
		columns[i], cells[i] = p.Name, p.Value
	}
	t := f.Table(columns...)
	if err := t.Row(cells...); err != nil {
		return err
	}
	return t.Close()
}

// Tense returns the words for what was done, or in a dry run for what would be done.
func Tense(dryRun bool, did, would string) string {
	if dryRun {
		return would
	}
	return did
}

// DescribeAge returns a duration in the largest unit that divides it, such as "90 minutes".
func DescribeAge(age time.Duration) string {
	for _, unit := range []struct {
		length time.Duration
		name   string
	}{{24 * time.Hour, "day"}, {time.Hour, "hour"}, {time.Minute, "minute"}, {time.Second, "second"}} {
		if age%unit.length == 0 {
			return human.Count(uint64(age/unit.length), unit.name)
		}
	}
	return age.String()
}
