package clustertest_test

import (
	"crypto/tls"
	"io"
	"net/http"
	"net/http/cookiejar"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/mqadmin/mqadmin/internal/test/clustertest"
)

// visitConsole opens an address with a browser that has no cookies yet, and returns the path of the page that it arrives at.
func visitConsole(t *testing.T, address string, trust *tls.Config) (path string, status int) {
	t.Helper()
	jar, _ := cookiejar.New(nil)
	browser := &http.Client{Jar: jar, Transport: &http.Transport{TLSClientConfig: trust, DisableKeepAlives: true}}
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, address, nil)
	if err != nil {
		t.Fatal(err)
	}
	resp, err := browser.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	_, _ = io.Copy(io.Discard, resp.Body)
	return resp.Request.URL.Path, resp.StatusCode
}

// checkLoginLink checks that the console needs a login, which the link gives once.
func checkLoginLink(t *testing.T, link string, trust *tls.Config) {
	t.Helper()
	origin, _, _ := strings.Cut(link, "/console/")
	if path, _ := visitConsole(t, origin, trust); path != "/console/login" {
		t.Errorf("a visitor without a login arrives at %s", path)
	}
	if path, status := visitConsole(t, link, trust); path != "/console/" || status != http.StatusOK {
		t.Errorf("the link leads to %s with status %d", path, status)
	}
	if _, status := visitConsole(t, link, trust); status != http.StatusUnauthorized {
		t.Errorf("the second use of the link has status %d", status)
	}
}

func TestConsoleWithoutConfiguration(t *testing.T) {
	t.Parallel()
	n, err := clustertest.New(clustertest.Config{Bin: bin(), Dir: t.TempDir()}) // for its ports and paths
	if err != nil {
		t.Fatal(err)
	}
	start := exec.CommandContext(t.Context(), filepath.Join(bin(), "broker"), "start", "--data-dir", n.Dir)
	start.Env = append(os.Environ(), "BROKER_LISTENER__TCP__DEFAULT="+n.MQTT, "BROKER_LISTENER__VMQ__CLUSTERING="+n.Cluster,
		"BROKER_LISTENER__HTTP__DEFAULT="+n.HTTP, "BROKER_LOG__CONSOLE__LEVEL=debug", "BROKER_LOG__LEVEL=debug")
	printed, err := start.CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %s", err, printed)
	}
	defer clustertest.Run(t.Context(), filepath.Join(bin(), "broker"), "stop", "--data-dir", n.Dir)
	if !strings.Contains(string(printed), "http://"+n.HTTP+"/console/") {
		t.Errorf("the start does not print the console's address: %s", printed)
	}
	link := strings.TrimSpace(n.Admin(t.Context(), "console").Stdout)
	checkLoginLink(t, link, nil)

	_, secret, _ := strings.Cut(link, "=")
	logs := n.Admin(t.Context(), "audit", "show").Stdout
	files, _ := filepath.Glob(filepath.Join(n.Dir, "log", "*"))
	for _, file := range files {
		text, _ := os.ReadFile(file)
		logs += string(text)
	}
	if !strings.Contains(logs, "CreateConsoleLink") || strings.Contains(logs, secret) {
		t.Errorf("the logs must have the call, but not the link %s:\n%s", link, logs)
	}
}
