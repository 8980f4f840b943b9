package admin

import (
	"bufio"
	"bytes"
	"context"
	"io"
	"runtime"
	"runtime/pprof"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/durationpb"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
)

// How long CPU profiles take.
const (
	defaultProfile       = 30 * time.Second
	defaultReportProfile = 5 * time.Second
	maxProfile           = time.Hour
)

// filePart is how many bytes of a file one answer has.
const filePart = 64 << 10

type diagnosisService struct {
	pb.UnsafeDiagnosisServiceServer // a new method must not compile until written
	s                               *Server
}

func (v diagnosisService) ProfileNode(req *pb.ProfileNodeRequest, stream grpc.ServerStreamingServer[pb.ProfileNodeResponse]) error {
	switch req.GetKind() {
	case pb.ProfileKind_PROFILE_KIND_CPU, pb.ProfileKind_PROFILE_KIND_HEAP, pb.ProfileKind_PROFILE_KIND_GOROUTINES:
	case pb.ProfileKind_PROFILE_KIND_UNSPECIFIED:
		return missing("kind", "the profile kind is missing")
	default:
		return apierror.New(pb.ErrorReason_ERROR_REASON_INVALID_ARGUMENT, "this node does not support this profile kind", "argument", "kind")
	}
	d, err := profileDuration(req.GetDuration(), defaultProfile)
	if err != nil {
		return err
	}
	if d == 0 {
		return apierror.New(pb.ErrorReason_ERROR_REASON_INVALID_ARGUMENT, "the duration of a profile must be greater than 0", "argument", "duration")
	}
	w := inParts(func(b []byte) error { return stream.Send(&pb.ProfileNodeResponse{Data: b}) })
	if err := writeProfile(stream.Context(), req.GetKind(), d, w); err != nil {
		return err
	}
	return w.Flush()
}

func (v diagnosisService) ReportNode(req *pb.ReportNodeRequest, stream grpc.ServerStreamingServer[pb.ReportNodeResponse]) error {
	d, err := profileDuration(req.GetCpuDuration(), defaultReportProfile)
	if err != nil {
		return err
	}
	w := inParts(func(b []byte) error { return stream.Send(&pb.ReportNodeResponse{Data: b}) })
	if err := v.s.report(stream.Context(), d, w); err != nil {
		return err
	}
	return w.Flush()
}

func profileDuration(d *durationpb.Duration, absent time.Duration) (time.Duration, error) {
	if d == nil {
		return absent, nil
	}
	if got := d.AsDuration(); got >= 0 && got <= maxProfile {
		return got, nil
	}
	return 0, apierror.New(pb.ErrorReason_ERROR_REASON_INVALID_ARGUMENT, "the duration of a CPU profile must be at most one hour", "argument", "duration")
}

// inParts writes into answers of one size.
func inParts(send func([]byte) error) *bufio.Writer {
	return bufio.NewWriterSize(sender(send), filePart)
}

// sender writes into a stream, which is done with the bytes when it returns.
type sender func([]byte) error

// Write sends b in answers that a client takes.
func (s sender) Write(b []byte) (n int, err error) {
	for n < len(b) {
		end := min(n+filePart, len(b))
		if err := s(b[n:end]); err != nil {
			return n, err
		}
		n = end
	}
	return n, nil
}

// writeProfile measures this process. A CPU profile takes d, unless ctx ends before.
func writeProfile(ctx context.Context, kind pb.ProfileKind, d time.Duration, w io.Writer) error {
	switch kind {
	case pb.ProfileKind_PROFILE_KIND_HEAP:
		runtime.GC() // the profile describes the heap at the last collection, which may be minutes ago
		return pprof.Lookup("heap").WriteTo(w, 0)
	case pb.ProfileKind_PROFILE_KIND_GOROUTINES: // the more detailed text would stop all goroutines meanwhile
		return pprof.Lookup("goroutine").WriteTo(w, 1)
	case pb.ProfileKind_PROFILE_KIND_CPU, pb.ProfileKind_PROFILE_KIND_UNSPECIFIED:
	}
	var b bytes.Buffer // the profiler ignores errors of its writer
	if err := pprof.StartCPUProfile(&b); err != nil {
		return apierror.New(pb.ErrorReason_ERROR_REASON_OPERATION_RUNNING, "another CPU profile is already running")
	}
	cadence.Pause(ctx, d)
	pprof.StopCPUProfile()
	if ctx.Err() != nil {
		return ctx.Err()
	}
	_, err := b.WriteTo(w)
	return err
}
