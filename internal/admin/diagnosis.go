package admin

import (
	"archive/tar"
	"bufio"
	"bytes"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"runtime/pprof"
	"strconv"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/base/redact"
	"github.com/mqadmin/mqadmin/internal/base/version"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
	"github.com/mqadmin/mqadmin/internal/observe/metrics"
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

// reportFile is one file of a report.
type reportFile struct {
	name  string
	write func(w io.Writer) error
}

// report writes an archive about this node. A file that cannot be made has the reason
// in its place, as a report is wanted most when something does not work.
func (s *Server) report(ctx context.Context, cpu time.Duration, w io.Writer) error {
	now := time.Now().UTC()
	zipped := gzip.NewWriter(w)
	archive := tar.NewWriter(zipped)
	dir := "report-" + s.cfg.Name + "-" + now.Format("20060102T150405Z") + "/"
	for _, f := range s.listReportFiles(ctx, cpu) {
		if ctx.Err() != nil {
			return ctx.Err()
		}
		var b bytes.Buffer
		if err := f.write(&b); err != nil {
			f.name += ".error"
			b.Reset()
			fmt.Fprintln(&b, err)
		}
		h := &tar.Header{Name: dir + f.name, Mode: 0o600, Size: int64(b.Len()), ModTime: now, Typeflag: tar.TypeReg}
		if err := archive.WriteHeader(h); err != nil {
			return fmt.Errorf("writing %s: %w", f.name, err)
		}
		if _, err := b.WriteTo(archive); err != nil {
			return err // the caller has gone
		}
	}
	if err := archive.Close(); err != nil {
		return err
	}
	return zipped.Close()
}

func (s *Server) listReportFiles(ctx context.Context, cpu time.Duration) []reportFile {
	files := []reportFile{
		answerFile("status.json", func() (proto.Message, error) { return nodeService{s: s}.GetNodeStatus(ctx, nil) }),
		answerFile("cluster.json", func() (proto.Message, error) { return clusterService{s: s}.ShowCluster(ctx, nil) }),
		answerFile("listeners.json", func() (proto.Message, error) { return s.cfg.Listeners.ShowListeners(ctx, nil) }),
		answerFile("plugins.json", func() (proto.Message, error) { return pluginService{s: s}.ShowPlugins(ctx, nil) }),
		answerFile("certificates.json", func() (proto.Message, error) { return s.cfg.Certificates.ShowCertificates(ctx, nil) }),
		{"metrics.txt", func(w io.Writer) error { return writeSamples(w, s.cfg.Metrics.Samples()) }},
		{"system.txt", s.writeSystem},
		{"settings.conf", s.writeSettings},
		{"metadata.json", func(w io.Writer) error {
			e := json.NewEncoder(w)
			e.SetIndent("", "  ")
			return e.Encode(s.cfg.Meta.Status())
		}},
	}
	s.cfg.Log.Flush()
	seen := map[string]bool{}
	for _, h := range s.cfg.Log.Handlers() {
		if h.File != "" && !seen[h.File] {
			seen[h.File] = true
			files = append(files, reportFile{"log/" + filepath.Base(h.File), func(w io.Writer) error { return writeTail(w, h.File) }})
		}
	}
	profile := func(name string, kind pb.ProfileKind, d time.Duration) {
		files = append(files, reportFile{name, func(w io.Writer) error { return writeProfile(ctx, kind, d, w) }})
	}
	profile("heap.pprof", pb.ProfileKind_PROFILE_KIND_HEAP, 0)
	profile("goroutines.txt", pb.ProfileKind_PROFILE_KIND_GOROUTINES, 0)
	if cpu > 0 {
		profile("cpu.pprof", pb.ProfileKind_PROFILE_KIND_CPU, cpu)
	}
	return files
}

// answerFile has the answer of a call of this API.
func answerFile(name string, ask func() (proto.Message, error)) reportFile {
	return reportFile{name, func(w io.Writer) error {
		m, err := ask()
		if err != nil {
			return err
		}
		b, err := protojson.MarshalOptions{Multiline: true, UseProtoNames: true, EmitUnpopulated: true}.Marshal(m)
		if err == nil {
			_, err = w.Write(append(b, '\n'))
		}
		return err
	}}
}

// writeSamples writes a line for each value; histograms have their count and sum.
func writeSamples(w io.Writer, samples []metrics.Sample) error {
	for _, m := range samples {
		var labels []string
		for _, l := range m.Labels {
			labels = append(labels, fmt.Sprintf("%s=%q", l.Name, l.Value))
		}
		name := m.Name
		if len(labels) > 0 {
			name += "{" + strings.Join(labels, ",") + "}"
		}
		value := strconv.FormatInt(m.Value, 10)
		if m.Distribution != nil {
			value = fmt.Sprintf("count=%v sum=%v", m.Distribution.Count, m.Distribution.Sum)
		}
		if _, err := fmt.Fprintln(w, name, value); err != nil {
			return err
		}
	}
	return nil
}

// writeSystem writes the version, machine and operating system.
func (s *Server) writeSystem(w io.Writer) error {
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	lines := [][2]any{
		{"version", version.String()},
		{"go", runtime.Version()},
		{"system", runtime.GOOS + "/" + runtime.GOARCH},
		{"processors", fmt.Sprintf("%d, of which %d are used", runtime.NumCPU(), runtime.GOMAXPROCS(0))},
		{"started", s.cfg.Started.UTC().Format(time.RFC3339)},
		{"goroutines", runtime.NumGoroutine()},
		{"heap", fmt.Sprintf("%d bytes in use, %d from the system", m.HeapInuse, m.Sys)},
		{"memory limit", fmt.Sprintf("%d bytes", debug.SetMemoryLimit(-1))},
		{"open files allowed", s.cfg.OpenFiles},
	}
	for _, l := range lines {
		if _, err := fmt.Fprintf(w, "%v: %v\n", l[0], l[1]); err != nil {
			return err
		}
	}
	return nil
}

// writeSettings writes all settings that have a value.
func (s *Server) writeSettings(w io.Writer) error {
	var b bytes.Buffer
	if err := s.cfg.Settings.Config().Effective(&b); err != nil {
		return err
	}
	_, err := w.Write(withoutCredentials(b.Bytes()))
	return err
}

// logTail is how much of the end of each log file a report has.
const logTail = 1 << 20

// writeTail writes the last lines of a log file. One that has not been needed yet is
// empty.
func writeTail(w io.Writer, name string) error {
	f, err := os.Open(name)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return err
	}
	from := max(info.Size()-logTail, 0)
	b := make([]byte, info.Size()-from)
	n, err := f.ReadAt(b, from)
	if err != nil && !errors.Is(err, io.EOF) { // it may have been rotated
		return err
	}
	b = b[:n]
	if from > 0 {
		_, b, _ = bytes.Cut(b, []byte("\n"))
	}
	_, err = w.Write(withoutCredentials(b))
	return err
}

// withoutCredentials removes the credentials from URLs, because operators pass reports on. Plugins call URLs, and log them when they fail.
func withoutCredentials(text []byte) []byte {
	return []byte(redact.URLs(string(text)))
}

type doctorService struct {
	pb.UnsafeDoctorServiceServer // a new method must not compile until written
	s                            *Server
}

func (d doctorService) CheckCluster(ctx context.Context, _ *pb.CheckClusterRequest) (*pb.CheckClusterResponse, error) {
	return d.s.cfg.CheckCluster(ctx)
}
