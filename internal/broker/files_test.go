package broker

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/mqadmin/mqadmin/internal/config"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/observe/logging"
)

func TestOpenFilesAreShared(t *testing.T) {
	if f := shareFiles(0); f != (openFiles{}) || f.boundAdmin(1000) != 1000 {
		t.Errorf("without a known limit: %+v", f)
	}
	for limit, clients := range map[int]int{64: 32, 256: 128, 400: 247, 1024: 832, 10_240: 9472, 262_144: 257_920} {
		f := shareFiles(limit)
		if f.clients != clients {
			t.Errorf("%d files: %d clients, want %d", limit, f.clients, clients)
		}
		if rest := f.requests + f.refusals + f.admin + f.store; f.clients+rest > limit || min(f.requests, f.refusals, f.admin, f.store) < 1 {
			t.Errorf("%d files: %+v", limit, f)
		}
	}
	if f := shareFiles(262_144); f.boundAdmin(1000) != 1000 || f.store < 1000 {
		t.Errorf("an ordinary limit bounds what it need not: %+v", f)
	}
}

// TestClientsLeaveFilesToOthers: a broker that may have few files open refuses the
// clients for which it has none, says at its start that it will, and answers
// machines meanwhile.
func TestClientsLeaveFilesToOthers(t *testing.T) {
	dir := t.TempDir()
	cfg, err := config.Parse("test.conf", []byte(testConfig(dir)), config.Options{})
	if err != nil {
		t.Fatal(err)
	}
	console := filepath.Join(dir, "console.log")
	sys := operatingSystem()
	sys.OpenFiles = 20
	b := newBroker(t, logging.Options{Console: "file", ConsoleFile: logging.File{Path: console}}, Options{Config: cfg, System: sys})
	runBroker(t, b)
	text, err := os.ReadFile(console)
	if err != nil || strings.Count(string(text), "max_connections exceeds what the open file limit allows") != 1 {
		t.Errorf("%v\n%s", err, text)
	}
	address := addressOf(t, b, "listener.tcp.default")
	for i := range b.limits.clients {
		if r := dialClient(t, "tcp", address).connect(4, string(rune('a'+i)), "", ""); r.Failed() {
			t.Fatalf("client %d: %s", i, r)
		}
	}
	for range 3 { // more than there are places for refusals
		more := dialClient(t, "tcp", address)
		_, _ = more.nc.Write(packet.Append(nil, 4, &packet.Connect{Version: 4, ClientID: "more", CleanStart: true}))
		b := make([]byte, 4)
		if _, err := io.ReadFull(more.nc, b); err != nil || string(b) != "\x20\x02\x00\x03" {
			t.Errorf("% x, %v", b, err)
		}
	}
	page := dialClient(t, "tcp", addressOf(t, b, "listener.http.default"))
	_, _ = io.WriteString(page.nc, "GET /health/ping HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n")
	if got, _ := io.ReadAll(page.nc); !strings.HasPrefix(string(got), "HTTP/1.1 200 ") {
		t.Errorf("%s", got)
	}
	if n := metric(b, "listener_connections_refused_by_file_limit", "listener=tcp.default"); n != 3 {
		t.Errorf("%d refusals were counted", n)
	}
}
