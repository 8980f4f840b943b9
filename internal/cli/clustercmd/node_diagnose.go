package clustercmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/types/known/durationpb"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/base/platform"
	"github.com/mqadmin/mqadmin/internal/cli/command"
	"github.com/mqadmin/mqadmin/internal/cli/kv"
)

// profileKinds are the profiles by their names.
var profileKinds = map[string]pb.ProfileKind{
	"cpu": pb.ProfileKind_PROFILE_KIND_CPU, "heap": pb.ProfileKind_PROFILE_KIND_HEAP, "goroutines": pb.ProfileKind_PROFILE_KIND_GOROUTINES,
}

// diagnosis has the arguments of both commands.
type diagnosis struct {
	kind, file string
	duration   time.Duration
}

const maxProfileDuration = time.Hour

func newProfile(f *command.Factory) *cobra.Command {
	var o diagnosis
	cmd := &cobra.Command{
		Use:   "profile",
		Short: "Save a CPU, heap or goroutine profile of the broker",
		Long: "Saves a profile of the broker's process and prints the file name. A cpu profile shows where CPU time\n" +
			"is spent, and a heap profile shows where memory is used. Read cpu and heap profiles with \"go tool\n" +
			"pprof\". A goroutines profile is a text file with the stack of every goroutine. The broker keeps\n" +
			"running while it is profiled, but is slightly slower.",
		Example: "  mqadmin node profile cpu --for 10s\n" +
			"  mqadmin node profile heap file=heap.pprof",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if cmd.Flags().Changed("for") && o.kind != "cpu" {
				return command.Usage("--for applies only to cpu profiles; a %s profile is a snapshot and has no duration", o.kind)
			}
			if o.duration <= 0 || o.duration > maxProfileDuration {
				return command.Usage("--for must be a positive duration of at most 1h")
			}
			return writeProfile(cmd.Context(), f, o)
		},
	}
	kv.Bind(cmd,
		kv.Arg{Key: "kind", Usage: "type of profile", Value: &o.kind, Required: true, Bare: true, Enum: []string{"cpu", "heap", "goroutines"}},
		kv.Arg{Key: "file", Usage: "output file, or - for standard output (default: a name with the type and time)", Value: &o.file})
	cmd.Flags().DurationVar(&o.duration, "for", 30*time.Second, "duration of a cpu profile")
	command.MarkAnyOneNode(cmd)
	return cmd
}

func writeProfile(ctx context.Context, f *command.Factory, o diagnosis) error {
	ending := ".pprof"
	if o.kind == "goroutines" {
		ending = ".txt"
	}
	return saveDiagnosis(ctx, f, o.file, o.kind+formatTimeSuffix()+ending, func(ctx context.Context, w io.Writer) error {
		conn, err := f.Conn(ctx)
		if err != nil {
			return err
		}
		if o.kind == "cpu" {
			f.Note("note: measuring for %v", o.duration)
		}
		s, err := pb.NewDiagnosisServiceClient(conn).ProfileNode(ctx, &pb.ProfileNodeRequest{Kind: profileKinds[o.kind], Duration: durationpb.New(o.duration)})
		if err != nil {
			return err
		}
		return receiveFile(w, s.Recv)
	})
}

func newReport(f *command.Factory) *cobra.Command {
	var o diagnosis
	cmd := &cobra.Command{
		Use:   "report",
		Short: "Collect diagnostics for a bug report",
		Long: "Saves an archive with diagnostics of one node and prints its file name. The archive contains the\n" +
			"settings (without secrets), version numbers, metrics and profiles. The archive also contains the\n" +
			"cluster state, the state of the cluster metadata, and the last part of each log file.\n\n" +
			"Review the archive before you share it, because the logs contain client ids, user names, addresses\n" +
			"and topics.",
		Example: "  mqadmin node report\n" +
			"  mqadmin node report file=n1.tar.gz --for 30s",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if o.duration < 0 || o.duration > maxProfileDuration {
				return command.Usage("--for must be a duration of at most 1h")
			}
			return writeReport(cmd.Context(), f, o)
		},
	}
	kv.Bind(cmd, kv.Arg{Key: "file", Usage: "output file, or - for standard output (default: a name with the time)", Value: &o.file})
	cmd.Flags().DurationVar(&o.duration, "for", 5*time.Second, "duration of the CPU profile; 0 omits it")
	command.MarkAnyOneNode(cmd)
	return cmd
}

func writeReport(ctx context.Context, f *command.Factory, o diagnosis) error {
	return saveDiagnosis(ctx, f, o.file, "report"+formatTimeSuffix()+".tar.gz", func(ctx context.Context, w io.Writer) error {
		conn, err := f.Conn(ctx)
		if err != nil {
			return err
		}
		s, err := pb.NewDiagnosisServiceClient(conn).ReportNode(ctx, &pb.ReportNodeRequest{CpuDuration: durationpb.New(o.duration)})
		if err != nil {
			return err
		}
		return receiveFile(w, s.Recv)
	})
}

func formatTimeSuffix() string { return time.Now().UTC().Format("-20060102T150405Z") }

// receiveFile writes the parts of a file until the stream ends.
func receiveFile[T interface{ GetData() []byte }](w io.Writer, next func() (T, error)) error {
	for {
		part, err := next()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		if _, err := w.Write(part.GetData()); err != nil {
			return err
		}
	}
}

// saveDiagnosis writes a file atomically and prints its name. Only the owner can read the file.
func saveDiagnosis(ctx context.Context, f *command.Factory, name, otherwise string, write func(context.Context, io.Writer) error) error {
	ctx, cancel := f.LongContext(ctx)
	defer cancel()
	if name == "-" && f.IsAPIFormat() {
		return command.Usage("writing to standard output (file=-) cannot be combined with --format api or --jq")
	}
	if name == "-" {
		return write(ctx, f.IO.Out)
	}
	if name == "" {
		name = otherwise
	}
	tmp, err := platform.CreatePrivateTemp(filepath.Dir(name), ".mqadmin-*")
	if err != nil {
		return fmt.Errorf("writing %s: %w", name, err)
	}
	defer os.Remove(tmp.Name()) // fails once it has its name
	err = write(ctx, tmp)
	if closed := tmp.Close(); err == nil {
		err = closed
	}
	if err != nil {
		return err
	}
	if err := os.Rename(tmp.Name(), name); err != nil {
		return fmt.Errorf("writing %s: %w", name, err)
	}
	f.DropResponse()
	f.SetField("file", name)
	return f.Done(name)
}
