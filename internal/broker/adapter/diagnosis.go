package adapter

import (
	"bytes"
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
	"time"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin"
	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/base/redact"
	"github.com/mqadmin/mqadmin/internal/base/version"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
	"github.com/mqadmin/mqadmin/internal/cluster/meta"
	"github.com/mqadmin/mqadmin/internal/config"
	"github.com/mqadmin/mqadmin/internal/observe/logging"
)

// Diagnosis implements admin.Diagnosis.
type Diagnosis struct {
	Started   time.Time
	OpenFiles int // that the process may have
	Settings  *config.Live
	Meta      *meta.Store
	Log       *logging.Logger
}

// Profile implements admin.Diagnosis.
func (a Diagnosis) Profile(ctx context.Context, kind pb.ProfileKind, d time.Duration, w io.Writer) error {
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

// logTail is how much of the end of each log file a report has.
const logTail = 1 << 20

// Files implements admin.Diagnosis.
func (a Diagnosis) Files() []admin.ReportFile {
	files := []admin.ReportFile{
		{Name: "system.txt", Write: a.writeSystem},
		{Name: "settings.conf", Write: a.writeSettings},
		{Name: "metadata.json", Write: func(w io.Writer) error {
			e := json.NewEncoder(w)
			e.SetIndent("", "  ")
			return e.Encode(a.Meta.Status())
		}},
	}
	a.Log.Flush()
	seen := map[string]bool{}
	for _, h := range a.Log.Handlers() {
		if h.File == "" || seen[h.File] {
			continue
		}
		seen[h.File] = true
		files = append(files, admin.ReportFile{Name: "log/" + filepath.Base(h.File), Write: func(w io.Writer) error { return writeTail(w, h.File) }})
	}
	return files
}

// withoutCredentials is a text that may leave the operator's hands: plugins call URLs, and
// name them when they fail.
func withoutCredentials(text []byte) []byte {
	return []byte(redact.URLs(string(text)))
}

// writeSettings writes all that have a value.
func (a Diagnosis) writeSettings(w io.Writer) error {
	var b bytes.Buffer
	if err := a.Settings.Config().Effective(&b); err != nil {
		return err
	}
	_, err := w.Write(withoutCredentials(b.Bytes()))
	return err
}

// writeSystem writes the version, machine and operating system.
func (a Diagnosis) writeSystem(w io.Writer) error {
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	lines := [][2]any{
		{"version", version.String()},
		{"go", runtime.Version()},
		{"system", runtime.GOOS + "/" + runtime.GOARCH},
		{"processors", fmt.Sprintf("%d, of which %d are used", runtime.NumCPU(), runtime.GOMAXPROCS(0))},
		{"started", a.Started.UTC().Format(time.RFC3339)},
		{"goroutines", runtime.NumGoroutine()},
		{"heap", fmt.Sprintf("%d bytes in use, %d from the system", m.HeapInuse, m.Sys)},
		{"memory limit", fmt.Sprintf("%d bytes", debug.SetMemoryLimit(-1))},
		{"open files allowed", a.OpenFiles},
	}
	for _, l := range lines {
		if _, err := fmt.Fprintf(w, "%v: %v\n", l[0], l[1]); err != nil {
			return err
		}
	}
	return nil
}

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
