package clustertest_test

import (
	"crypto/tls"
	"errors"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/coder/websocket"

	"github.com/mqadmin/mqadmin/internal/test/browser"
	"github.com/mqadmin/mqadmin/internal/test/clustertest"
	"github.com/mqadmin/mqadmin/internal/test/kit/certtest"
	"github.com/mqadmin/mqadmin/internal/test/kit/machine"
	"github.com/mqadmin/mqadmin/internal/test/kit/manualtest"
)

// TestSystemBrowserGuide runs the page of the guide in Chromium, with the guide's listeners on one node of a pair.
func TestSystemBrowserGuide(t *testing.T) {
	t.Parallel()
	site := t.TempDir()
	writeMQTTJS(t, filepath.Join(site, "mqtt.min.js"))
	server := httptest.NewServer(http.FileServer(http.Dir(site)))
	t.Cleanup(server.Close)
	b := browser.Start(t, server.URL+"/")

	plain, errPlain := machine.FreeAddress()
	secure, errSecure := machine.FreeAddress()
	guide := manualtest.Read(t, "../../../docs/guides/clients.md#browsers-and-websocket")
	if err := errors.Join(errPlain, errSecure); err != nil {
		t.Fatal(err)
	}
	ca := certtest.NewCA()
	cert, key := ca.Issue("broker", certtest.Hosts("127.0.0.1")).Files(t)
	local := strings.NewReplacer("127.0.0.1:8080", plain, "0.0.0.0:8084", secure, "/etc/mqadmin/broker.crt", cert, "/etc/mqadmin/broker.key", key)
	blocks := map[string][]string{}
	for _, m := range regexp.MustCompile("(?s)```(\\w+)\n(.*?)\n```").FindAllStringSubmatch(local.Replace(guide), -1) {
		blocks[m[1]] = append(blocks[m[1]], m[2])
	}
	if err := os.WriteFile(filepath.Join(site, "index.html"), []byte(blocks["html"][0]), 0o644); err != nil {
		t.Fatal(err)
	}
	const closed = "allow_anonymous = off\nplugins.vmq_passwd = off\nplugins.vmq_acl = off"
	first, second := newNode(t, "n1", append(blocks["ini"], closed)...), newNode(t, "n2", closed)
	start(t, first)
	start(t, second)
	if err := second.Join(t.Context(), first); err != nil {
		t.Fatal(err)
	}
	awaitMembers(t, first, second)
	runShell := func(script string) string {
		script = strings.Replace(script, "mqadmin user add", "echo secret | mqadmin user add --password-stdin", 1) // the test has no terminal
		r := clustertest.Run(t.Context(), "env", "PATH="+bin()+":"+os.Getenv("PATH"), "MQADMIN_SOCKET="+second.Socket(), "sh", "-ec", script)
		if r.Code != 0 {
			t.Fatalf("%s: %s", script, r.Stderr)
		}
		return strings.TrimSpace(r.Stdout)
	}
	runShell(blocks["sh"][0] + "\nmqadmin group add name=reports 'topic=jobs/#'")

	logIn := func(password, state string) {
		b.Open("", "#login")
		b.Do("logging in", browser.Type("#user", "ann"), browser.Type("#password", password+browser.Enter),
			browser.WaitVisible(`//p[contains(., "`+state+`")]`))
	}
	logIn("wrong", "Bad User Name or Password")
	logIn("secret", "Subscribed")
	runShell(blocks["sh"][1] + "\nmqadmin pub topic=plant/8 'message=<b>bold</b>'")
	b.Do("receiving", browser.WaitVisible(`//li[.="plant/7/temperature: 21.5"]`), browser.WaitVisible(`//li[.="plant/8: <b>bold</b>"]`))
	b.Do("publishing", browser.Click("#order"), browser.WaitVisible(`//p[.="Ordered"]`))
	if waiting := runShell("mqadmin group show name=reports --jq '.groups[0].waiting'"); waiting != "1" {
		t.Errorf("%s jobs wait", waiting)
	}

	trusting := &http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: ca.Pool()}}}
	conn, _, err := websocket.Dial(t.Context(), "wss://"+secure+"/mqtt", &websocket.DialOptions{HTTPClient: trusting, Subprotocols: []string{"mqtt"}})
	if err != nil {
		t.Fatal(err)
	}
	conn.CloseNow()
}

// writeMQTTJS writes the build of MQTT.js for browsers. Debian's package lacks it, so browserify builds it from that package's source.
func writeMQTTJS(t *testing.T, file string) {
	t.Helper()
	_, modules, err := clustertest.FindNodeModule("mqtt")
	if err != nil {
		t.Skip(err)
	}
	build := exec.CommandContext(t.Context(), "cp", filepath.Join(modules, "mqtt/dist/mqtt.min.js"), file)
	if _, err := os.Stat(build.Args[1]); err != nil {
		build = exec.CommandContext(t.Context(), "browserify", "--standalone=mqtt", filepath.Join(modules, "mqtt/lib/connect/index.js"), "--outfile="+file)
		build.Env = append(os.Environ(), "NODE_PATH="+modules)
	}
	if out, err := build.CombinedOutput(); errors.Is(err, exec.ErrNotFound) {
		t.Skip("needs MQTT.js from npm, or the Debian package node-browserify")
	} else if err != nil {
		t.Fatalf("%v: %s", err, out)
	}
}
