package broker

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/protobuf/types/known/durationpb"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/config"
	"github.com/mqadmin/mqadmin/internal/observe/logging"
)

// secretLines sets every secret setting that takes a value of its own, and a URL with
// credentials. Each holds the word "hidden".
func secretLines(t *testing.T) (lines []string) {
	t.Helper()
	for _, key := range config.Keys() {
		if s, _ := config.Lookup(key); s.Secret && s.Status != config.Refused {
			lines = append(lines, strings.ReplaceAll(key, "$name", "x")+" = hidden-"+fmt.Sprint(len(lines)))
		}
	}
	if len(lines) < 5 {
		t.Fatalf("only %d secret settings: %v", len(lines), lines)
	}
	return append(lines, "vmq_webhooks.x.hook = auth_on_register", "vmq_webhooks.x.endpoint = http://ann:hidden@127.0.0.1:9/hook?token=hidden")
}

// A report has the data that a maintainer needs, and no secret.
func TestReportWithoutSecrets(t *testing.T) {
	dir := t.TempDir()
	lines := secretLines(t)
	logs := logging.Options{Console: "file", ConsoleFile: logging.File{Path: filepath.Join(dir, "console.log")}}
	b := testBrokerWith(t, logs, func() []string { return lines }, dir)
	runBroker(t, b)
	c := dialClient(t, "tcp", addressOf(t, b, "listener.tcp.default"))
	c.connect(4, "in-the-log", "ann", "hidden")
	conn, err := grpc.NewClient("unix:"+b.cfg.String("admin.socket"), grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	stream, err := pb.NewDiagnosisServiceClient(conn).ReportNode(t.Context(), &pb.ReportNodeRequest{CpuDuration: durationpb.New(50 * time.Millisecond)})
	if err != nil {
		t.Fatal(err)
	}
	files := unpack(t, stream.Recv)
	for name, want := range map[string]string{
		"status.json": `"num_online"`, "cluster.json": `"has_quorum"`, "listeners.json": "127.0.0.1", "plugins.json": "{", "certificates.json": "{",
		"metrics.txt": "mqtt_connect_received", "system.txt": "go: go1.", "settings.conf": "distributed_cookie = <redacted>", "metadata.json": `"Quorum"`,
		"log/console.log": "client_id=in-the-log", "heap.pprof": "\x1f\x8b", "goroutines.txt": "goroutine profile: total", "cpu.pprof": "\x1f\x8b",
	} {
		if !strings.Contains(files[name], want) {
			t.Errorf("%s has no %q: %.300s", name, want, files[name])
		}
	}
	for name, text := range files {
		if strings.HasSuffix(name, ".pprof") {
			text = inflate(t, text)
		}
		if i := strings.Index(text, "hidden"); i >= 0 {
			t.Errorf("a secret is in %s: %s", name, text[max(i-60, 0):min(i+60, len(text))])
		}
	}
}

// unpack reads an archive that comes in parts; names are those below its directory.
func unpack[T interface{ GetData() []byte }](t *testing.T, next func() (T, error)) map[string]string {
	t.Helper()
	var b bytes.Buffer
	for {
		part, err := next()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			t.Fatal(err)
		}
		b.Write(part.GetData())
	}
	files := map[string]string{}
	archive := tar.NewReader(strings.NewReader(inflate(t, b.String())))
	for {
		h, err := archive.Next()
		if errors.Is(err, io.EOF) {
			return files
		}
		if err != nil {
			t.Fatal(err)
		}
		text, err := io.ReadAll(archive)
		if err != nil {
			t.Fatal(err)
		}
		_, name, _ := strings.Cut(h.Name, "/")
		files[name] = string(text)
	}
}

func inflate(t *testing.T, text string) string {
	t.Helper()
	r, err := gzip.NewReader(strings.NewReader(text))
	if err != nil {
		t.Fatal(err)
	}
	out, err := io.ReadAll(r)
	if err != nil {
		t.Fatal(err)
	}
	return string(out)
}
