package broker

import (
	"crypto/tls"
	"io"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"regexp"
	"strings"
	"testing"

	"github.com/mqadmin/mqadmin/internal/admin/audit"
	"github.com/mqadmin/mqadmin/internal/cluster/apikey"
	"github.com/mqadmin/mqadmin/internal/engine/listener"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/test/kit/certtest"
)

// browse returns a page of the console, behind its redirects.
func browse(t *testing.T, c *http.Client, address string) (path, text string) {
	t.Helper()
	resp, err := c.Get(address)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	b, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return resp.Request.URL.Path, string(b)
}

// TestConsoleWithCertificates: a client certificate with a role opens the console, one without
// does not, and an API key does on the same listener.
func TestConsoleWithCertificates(t *testing.T) {
	ca := certtest.NewCA()
	cert, keyFile := ca.Issue("broker").Files(t)
	b := serveBroker(t, "log.audit = on", "listener.https.console = 127.0.0.1:0", "listener.https.console.http_modules = [console]",
		"listener.https.console.certfile = "+cert, "listener.https.console.keyfile = "+keyFile, "listener.https.console.cafile = "+ca.File(t))
	enter(t, b, "c1", packet.Connect{CleanStart: true})
	base := "https://" + addressOf(t, b, "listener.https.console") + "/console"
	browser := func(name, unit string) *http.Client {
		cfg := &tls.Config{RootCAs: ca.Pool(), ServerName: "localhost", MinVersion: tls.VersionTLS12}
		if name != "" {
			certificate := ca.Issue(name, certtest.Unit(unit)).TLS()
			cfg.Certificates = []tls.Certificate{certificate}
		}
		jar, err := cookiejar.New(nil)
		if err != nil {
			t.Fatal(err)
		}
		return &http.Client{Transport: &http.Transport{TLSClientConfig: cfg, DisableKeepAlives: true}, Jar: jar}
	}
	if path, text := browse(t, browser("", ""), base); path != "/console/login" || strings.Contains(text, "Your certificate") {
		t.Errorf("without a certificate: %s %s", path, text)
	}
	if path, text := browse(t, browser("device-7", ""), base); path != "/console/login" ||
		!strings.Contains(text, "Your certificate, device-7, does not grant a role") {
		t.Errorf("with a device's certificate: %s %s", path, text)
	}
	ann := browser("ann", "operator")
	path, text := browse(t, ann, base+"/client?id=c1")
	token := regexp.MustCompile(`name="token" value="(\w+)"`).FindStringSubmatch(text)
	if path != "/console/client" || token == nil {
		t.Fatalf("with an operator's certificate: %s %s", path, text)
	}
	resp, err := ann.PostForm(base+"/client/disconnect", url.Values{"id": {"c1"}, "token": {token[1]}})
	if err != nil {
		t.Fatal(err)
	}
	resp.Body.Close()
	entries, err := b.auditLog().Read(audit.Query{Limit: 10, Method: "SessionService/DisconnectSession"})
	if err != nil || len(entries) != 1 || entries[0].Caller != "certificate ann" ||
		!strings.HasPrefix(entries[0].Remote, "127.0.0.1:") || entries[0].Code != "OK" {
		t.Errorf("%+v, %v", entries, err)
	}
	guest := browser("", "")
	resp, err = guest.PostForm(base+"/login", url.Values{"key": {key(t, b, apikey.Management, "viewer")}})
	if err != nil {
		t.Fatal(err)
	}
	resp.Body.Close()
	if resp.Request.URL.Path != "/console/" {
		t.Errorf("with a key: %s", resp.Request.URL)
	}
	if path, text := browse(t, guest, base+"/audit"); path != "/console/audit" || !strings.Contains(text, "has the role viewer, but this call requires admin") {
		t.Errorf("the audit log for a viewer: %s %s", path, text)
	}
}

// The console is open without a login only where the listener is on loopback, or says so
// itself.
func TestOpenConsole(t *testing.T) {
	b := serveBroker(t, "http_module.console.auth.mode = noauth", "listener.http.default.http_modules = [console]")
	if path, text := browse(t, http.DefaultClient, "http://"+addressOf(t, b, "listener.http.default")+"/console"); path != "/console/" ||
		strings.Contains(text, "Log out") {
		t.Errorf("%s %s", path, text)
	}
	l := &listener.Config{Key: listener.Key{Type: "http", Name: "default"}, Network: "tcp", Address: "0.0.0.0:1"}
	if !wantsKey(l, "console", b.cfg, b.log) {
		t.Error("everybody is an administrator on a listener that other machines reach")
	}
}
