package tracecmd

import (
	"context"
	"errors"
	"io"
	"math"
	"sync"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cli/command"
	"github.com/mqadmin/mqadmin/internal/cli/output"
)

// limits are the flags that both kinds of trace have.
type limits struct {
	rateMax, rateInterval, truncate int
	duration                        time.Duration
}

// bind adds the flags to cmd. unit is the noun for the counted items in the help of the rate limit.
func (l *limits) bind(cmd *cobra.Command, unit string) {
	fs := cmd.Flags()
	fs.IntVar(&l.rateMax, "rate-max", 2000, "end the trace if there are more "+unit+" than this within --rate-interval")
	l.rateInterval = 100
	fs.Var(command.InMilliseconds(&l.rateInterval), "rate-interval", "period for --rate-max")
	fs.IntVar(&l.truncate, "trunc-payload", 200, "maximum number of payload bytes to show")
	fs.DurationVar(&l.duration, "for", 0, "stop after this duration (default: when interrupted)")
}

func (l limits) check() error {
	switch {
	case l.rateMax <= 0 || l.rateMax > math.MaxInt32:
		return command.Usage("--rate-max must be a positive number")
	case l.rateInterval <= 0:
		return command.Usage("--rate-interval must be a positive number of milliseconds")
	case l.truncate < 0 || l.truncate > math.MaxInt32:
		return command.Usage("--trunc-payload must be a number of bytes")
	case l.duration < 0:
		return command.Usage("--for must be a positive duration")
	}
	return nil
}

func (l limits) interval() *durationpb.Duration {
	return durationpb.New(time.Duration(l.rateInterval) * time.Millisecond)
}

// stream is one kind of trace, which consists of values of Line.
type stream[Line any] struct {
	limits
	columns []string // of the formats for programs
	open    func(context.Context, pb.TraceServiceClient) (grpc.ServerStreamingClient[Line], error)
	// format returns a line for people, and cells returns it as a row.
	format func(*Line) string
	cells  func(*Line) []any
}

// startTimeout is how long a trace with a shorter --for waits for the broker to begin it.
const startTimeout = 5 * time.Second

// follow prints each line at once, until the trace ends.
func (s stream[Line]) follow(ctx context.Context, f *command.Factory) error {
	if err := s.check(); err != nil {
		return err
	}
	ctx, cancel := f.UntilOutputCloses(ctx)
	defer cancel()
	conn, err := f.Conn(ctx)
	if err != nil {
		return err
	}
	f.StreamResponses()
	t := f.Table(s.columns...)
	onStart := func() {}
	if s.duration > 0 { // the time counts from the first event, which says that the trace has begun
		timer := time.AfterFunc(max(s.duration, startTimeout), cancel)
		defer timer.Stop()
		onStart = sync.OnceFunc(func() { timer.Reset(s.duration) })
	}
	receive := command.Follow(ctx, f, func(ctx context.Context) (grpc.ServerStreamingClient[Line], error) {
		return s.open(ctx, pb.NewTraceServiceClient(conn))
	})
	for err == nil {
		var line *Line
		if line, err = receive(); err == nil {
			onStart()
			err = s.write(f, t, line)
		}
	}
	ended := errors.Is(err, io.EOF) || ctx.Err() != nil && (status.Code(err) == codes.Canceled || errors.Is(err, context.Canceled))
	if !ended { // the caller has not ended it
		return err
	}
	if f.OutputFormat() == output.Human {
		return nil
	}
	return t.Close()
}

func (s stream[Line]) write(f *command.Factory, t *output.Table, line *Line) error {
	if f.OutputFormat() == output.Human {
		_, err := io.WriteString(f.IO.Out, output.Wrap(s.format(line), f.Room()))
		return err
	}
	if err := t.Row(s.cells(line)...); err != nil {
		return err
	}
	return t.Flush()
}

// formatOrigin returns the beginning of a line.
func formatOrigin(at *timestamppb.Timestamp, node string) string {
	return at.AsTime().UTC().Format("2006-01-02T15:04:05.000Z") + " " + output.Escape(node)
}

func formatDetail(text string) string { return "    " + output.Escape(text) + "\n" }

func formatPayload(payload []byte, isCut bool) string {
	if isCut {
		return string(payload) + "…"
	}
	return string(payload)
}
