package admin

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"context"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/observe/metrics"
)

// report writes an archive about this node. A file that cannot be made has the reason
// in its place, as a report is wanted most when something does not work.
func (s *Server) report(ctx context.Context, cpu time.Duration, w io.Writer) error {
	now := time.Now().UTC()
	zipped := gzip.NewWriter(w)
	archive := tar.NewWriter(zipped)
	dir := "report-" + s.cfg.Name + "-" + now.Format("20060102T150405Z") + "/"
	for _, f := range s.reportFiles(ctx, cpu) {
		if ctx.Err() != nil {
			return ctx.Err()
		}
		var b bytes.Buffer
		if err := f.Write(&b); err != nil {
			f.Name += ".error"
			b.Reset()
			fmt.Fprintln(&b, err)
		}
		h := &tar.Header{Name: dir + f.Name, Mode: 0o600, Size: int64(b.Len()), ModTime: now, Typeflag: tar.TypeReg}
		if err := archive.WriteHeader(h); err != nil {
			return fmt.Errorf("writing %s: %w", f.Name, err)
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

func (s *Server) reportFiles(ctx context.Context, cpu time.Duration) []ReportFile {
	files := []ReportFile{
		answerFile("status.json", func() (proto.Message, error) { return nodeService{s: s}.GetNodeStatus(ctx, nil) }),
		answerFile("cluster.json", func() (proto.Message, error) { return clusterService{s: s}.ShowCluster(ctx, nil) }),
		answerFile("listeners.json", func() (proto.Message, error) { return listenerService{s: s}.ShowListeners(ctx, nil) }),
		answerFile("plugins.json", func() (proto.Message, error) { return pluginService{s: s}.ShowPlugins(ctx, nil) }),
		answerFile("certificates.json", func() (proto.Message, error) { return tlsService{s: s}.ShowCertificates(ctx, nil) }),
		{"metrics.txt", func(w io.Writer) error { return writeSamples(w, s.cfg.Metrics.Samples()) }},
	}
	files = append(files, s.cfg.Diagnosis.Files()...)
	profile := func(name string, kind pb.ProfileKind, d time.Duration) {
		files = append(files, ReportFile{name, func(w io.Writer) error { return s.cfg.Diagnosis.Profile(ctx, kind, d, w) }})
	}
	profile("heap.pprof", pb.ProfileKind_PROFILE_KIND_HEAP, 0)
	profile("goroutines.txt", pb.ProfileKind_PROFILE_KIND_GOROUTINES, 0)
	if cpu > 0 {
		profile("cpu.pprof", pb.ProfileKind_PROFILE_KIND_CPU, cpu)
	}
	return files
}

// answerFile has the answer of a call of this API.
func answerFile(name string, ask func() (proto.Message, error)) ReportFile {
	return ReportFile{name, func(w io.Writer) error {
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
