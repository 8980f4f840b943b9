package broker

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/mqadmin/mqadmin/internal/admin/audit"
	"github.com/mqadmin/mqadmin/internal/cluster/apikey"
	"github.com/mqadmin/mqadmin/internal/engine/listener"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

// allModules are settings of a listener that serves everything.
const allModules = "listener.http.default.http_modules = [vmq_metrics_http,vmq_http_mgmt_api,vmq_http_v2_api,vmq_http_pub,rest_api]"

// key makes an API key.
func key(t testing.TB, b *Broker, scope, role string) string {
	t.Helper()
	secret, _, err := b.keys.Create(t.Context(), apikey.Request{Scope: scope, Role: role})
	if err != nil {
		t.Fatal(err)
	}
	return secret
}

// compareFile compares a text with a golden file.
func compareFile(t *testing.T, name, got string) {
	t.Helper()
	path := filepath.Join("testdata", name)
	if update {
		writeFile(t, path, got)
	}
	if d := cmp.Diff(readFile(t, path), got); d != "" {
		t.Errorf("%s (UPDATE_GOLDEN=1 renews it): %s", path, d)
	}
}

// TestSystemVerneMQRequests sends typical requests of scripts for VerneMQ. The golden file has the
// answers that they parse.
func TestSystemVerneMQRequests(t *testing.T) {
	b := serveBroker(t, append(openACL(t), allModules, "plugins.vmq_webhooks = on", "plugins.vmq_bridge = on", "allow_multiple_sessions = off")...)
	url := "http://" + addressOf(t, b, "listener.http.default")
	mgmt, api2 := key(t, b, apikey.Management, ""), key(t, b, apikey.API2, "")
	device := enter(t, b, "dev7", packet.Connect{Username: "u", HasUsername: true, SessionExpiry: 3600, HasSessionExpiry: true})
	device.watch("lab/t")
	enter(t, b, "a+b", packet.Connect{CleanStart: true})
	device.write(&packet.Publish{Topic: "lab/t", Payload: []byte("21.5"), Retain: true})
	if _, ok := device.read().(*packet.Publish); !ok {
		t.Fatal("the message did not come back")
	}
	var got strings.Builder
	ask := func(request string) {
		t.Helper()
		secret := mgmt
		if strings.HasPrefix(request, "/api/v2/") {
			secret = api2
		}
		status, body := curl(t, "--user", secret+":", url+request)
		body = strings.ReplaceAll(body, b.name, "VerneMQ@a")
		fmt.Fprintf(&got, "$ curl -u KEY: http://127.0.0.1:8888%s\n%s %s\n\n", request, status, strings.TrimSpace(body))
	}
	for _, request := range []string{
		"/api/v1/session/show?--client_id&--user&--is_online&--node&--limit=1000",
		"/api/v1/session/show?--client_id=abc&--limit=5",
		"/api/v1/session/show?--client_id=a%2Bb&--user&--is_online",
		"/api/v1/sessions?--client_id&--client_id=dev7",
		"/api/v1/session/show?--topic&--qos&--client_id=dev7",
		"/api/v1/retain/show?--topic=lab/t&--payload",
		"/api/v1/set?max_inflight_messages=50",
		"/api/v1/set?allow_publish_during_netsplit=on&--all",
		"/api/v1/show?max_inflight_messages",
		"/api/v1/webhooks/show",
		"/api/v1/webhooks/register?hook=on_register&endpoint=http://127.0.0.1:1/x",
		"/api/v1/webhooks/register?hook=on_register&endpoint=http://127.0.0.1:1/x",
		"/api/v1/webhooks/show",
		"/api/v1/bridge/show",
		"/api/v1/api-key/show?scope=httppub",
		"/api/v1/plugins?--plugin=vmq_acl",
		"/api/v2/client?client_id=dev7",
		"/api/v2/client?client_id=dev7&topics",
		"/api/v2/client?client_id=a%2Bb&topics",
		"/api/v2/client?client_id=nobody",
		"/api/v2/client",
		"/api/v2/disconnect?client_id=dev7",
		"/api/v2/client?client_id=dev7",
		"/api/v2/disconnect?client_id=dev7&cleanup=true",
		"/api/v2/client?client_id=dev7",
		"/api/v2/disconnect?client_id=nobody",
		"/api/v2/nonsense",
		"/api/v1/session/disconnect?client-id=a%2Bb&--cleanup",
		"/api/v1/session/disconnect?client-id=nobody",
		"/api/v1/nonsense",
		"/api/v1/session/show?--nonsense",
		"/api/v1/session/disconnect",
		"/api/v1/context/list",
	} {
		ask(request)
	}
	compareFile(t, "http/vernemq.golden", got.String())
	if status, body := curl(t, "--user", mgmt+":", url+"/api/v1/metrics/show"); status != "200" ||
		!strings.HasPrefix(body, `{"type":"text","text":"`) || !strings.Contains(body, `\ncounter.mqtt_publish_received = 1\n`) {
		t.Errorf("metrics: %s %.200s", status, body)
	}
}

// TestSystemRolesOverHTTP: the API keys of HTTP have the same rights, errors and audit lines as over
// gRPC, and pages of other sites cannot use the credentials in a browser.
func TestSystemRolesOverHTTP(t *testing.T) {
	b := serveBroker(t, allModules, "log.audit = on")
	url := "http://" + addressOf(t, b, "listener.http.default")
	viewer, operator, api2 := key(t, b, apikey.Management, "viewer"), key(t, b, apikey.Management, "operator"), key(t, b, apikey.API2, "")
	for _, c := range []struct {
		args []string
		path string
		want string
		has  string
	}{
		{path: "/api/v1/session/show", want: "401"},
		{path: "/api/v1/session/show", args: []string{"-u", api2 + ":"}, want: "401"},
		{path: "/api/v2/client?client_id=x", args: []string{"-u", viewer + ":"}, want: "401"},
		{path: "/api/v1/session/show", args: []string{"-u", viewer + ":"}, want: "200"},
		{
			path: "/api/v1/session/disconnect?client-id=x", args: []string{"-u", viewer + ":"},
			want: "403", has: "has the role viewer, but this call requires operator",
		},
		{path: "/api/v1/session/disconnect?client-id=x", args: []string{"-H", "x-api-key: " + operator}, want: "200", has: "Done"},
		{path: "/api/v1/session/show", args: []string{"-u", viewer + ":", "-H", "Sec-Fetch-Site: cross-site"}, want: "403"},
		{path: "/api/v1/session/show", args: []string{"-u", viewer + ":", "-X", "POST"}, want: "405"},
		{path: "/api/v1/session/show", args: []string{"-u", viewer + ":", "-X", "OPTIONS", "-i"}, want: "200", has: "Access-Control-Allow-Methods: HEAD, GET"},
		{path: "/api/v3/sessions/x/disconnect", args: []string{"-u", viewer + ":", "-X", "POST"}, want: "403", has: `"code":"ROLE_TOO_LOW"`},
		{path: "/api/v3/sessions/x/disconnect", args: []string{"-u", operator + ":", "-X", "POST"}, want: "200"},
	} {
		if status, body := curl(t, append(c.args, url+c.path)...); status != c.want || !strings.Contains(body, c.has) {
			t.Errorf("%s %q: %s %.300s", c.path, c.args, status, body)
		}
	}
	entries, err := b.auditLog().Read(audit.Query{Limit: 10, Method: "SessionService/DisconnectSession"})
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, e := range entries {
		if !strings.HasPrefix(e.Caller, "key ") || !strings.HasPrefix(e.Remote, "127.0.0.1:") {
			t.Errorf("%+v", e)
		}
		got = append(got, e.Code)
	}
	if d := cmp.Diff([]string{"PermissionDenied", "OK", "PermissionDenied", "OK"}, got); d != "" {
		t.Error(d)
	}
}

// An API is open without keys only where the listener is on loopback, or says so itself.
func TestAPIsWantKeysOffLoopback(t *testing.T) {
	b := testBroker(t, t.TempDir(), "http_module.vmq_http_mgmt_api.auth.mode = noauth",
		"listener.http.open.http_module.vmq_http_mgmt_api.auth.mode = noauth", "listener.http.open = 0.0.0.0:0")
	defer b.close()
	for _, c := range []struct {
		name, address, module string
		want                  bool
	}{
		{"default", "127.0.0.1:1", "vmq_http_mgmt_api", false},
		{"default", "0.0.0.0:1", "vmq_http_mgmt_api", true},
		{"open", "0.0.0.0:1", "vmq_http_mgmt_api", false},
		{"default", "127.0.0.1:1", "rest_api", true},
		{"default", "127.0.0.1:1", "vmq_http_v2_api", true},
		{"default", "127.0.0.1:1", "vmq_http_pub", true},
		{"default", "0.0.0.0:1", "vmq_metrics_http", false},
	} {
		l := &listener.Config{Key: listener.Key{Type: "http", Name: c.name}, Network: "tcp", Address: c.address}
		if got := wantsKey(l, c.module, b.cfg, b.log); got != c.want {
			t.Errorf("%+v: %v", c, got)
		}
	}
}

// zeros is a body without end.
type zeros struct{}

func (zeros) Read(p []byte) (int, error) { clear(p); return len(p), nil }

// A body of 100 MB is refused by each module before it is read, while others are served.
func TestSystemLargeBodies(t *testing.T) {
	b := serveBroker(t, allModules, "plugins.vmq_http_pub = on")
	url := "http://" + addressOf(t, b, "listener.http.default")
	for path, secret := range map[string]string{
		"/restmqtt/api/v1/publish?topic=a": key(t, b, apikey.Publish, ""),
		"/api/v3/cluster/join":             key(t, b, apikey.Management, ""),
		"/api/v1/session/show":             key(t, b, apikey.Management, ""),
	} {
		req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, url+path, io.LimitReader(zeros{}, 100<<20))
		if err != nil {
			t.Fatal(err)
		}
		req.ContentLength = 100 << 20
		req.Header.Set("X-Api-Key", secret)
		req.Header.Set("Expect", "100-continue")
		resp, err := (&http.Client{Transport: &http.Transport{ExpectContinueTimeout: time.Minute, DisableKeepAlives: true}}).Do(req)
		if err != nil {
			t.Fatalf("%s: %v", path, err)
		}
		if resp.Body.Close(); resp.StatusCode != http.StatusRequestEntityTooLarge {
			t.Errorf("%s: %s", path, resp.Status)
		}
		if status, _ := curl(t, url+"/metrics"); status != "200" {
			t.Errorf("others get %s", status)
		}
	}
}

// TestREST walks through the REST API as a program does: pages of a list, a change, and
// mistakes with their reasons.
func TestREST(t *testing.T) {
	b := serveBroker(t, allModules)
	url := "http://" + addressOf(t, b, "listener.http.default") + "/api/v3"
	secret := key(t, b, apikey.Management, "")
	for i := range 5 {
		enter(t, b, fmt.Sprintf("c/%d", i), packet.Connect{CleanStart: true})
	}
	ask := func(method, path, body string) (int, map[string]any) {
		t.Helper()
		req, err := http.NewRequestWithContext(t.Context(), method, url+path, strings.NewReader(body))
		if err != nil {
			t.Fatal(err)
		}
		req.SetBasicAuth(secret, "")
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		var out map[string]any
		if err := json.NewDecoder(resp.Body).Decode(&out); err != nil {
			t.Fatalf("%s %s: %s %v", method, path, resp.Status, err)
		}
		return resp.StatusCode, out
	}
	var ids []string
	token := ""
	for page := 0; page == 0 || token != ""; page++ {
		status, list := ask(http.MethodGet, "/sessions?limit=2&fields=client_id&filters=client_id=~^c/&order_by=-client_id&page_token="+token, "")
		if status != http.StatusOK {
			t.Fatalf("%d %v", status, list)
		}
		for _, row := range list["rows"].([]any) {
			ids = append(ids, row.(map[string]any)["client_id"].(string))
		}
		summary := list["summary"].(map[string]any)
		if token = summary["next_page_token"].(string); summary["total"] != float64(5) {
			t.Errorf("%v", summary)
		}
	}
	if d := cmp.Diff([]string{"c/4", "c/3", "c/2", "c/1", "c/0"}, ids); d != "" {
		t.Error(d)
	}
	for _, c := range []struct {
		method, path, body string
		want               int
		has                string
	}{
		{"POST", "/sessions/c%2F1/disconnect", `{"cleanup":true}`, 200, "disconnected:true"},
		{"POST", "/sessions/disconnect", `{"client_ids":["c/2","nobody"]}`, 200, "unknown_client_ids:[nobody]"},
		{"POST", "/sessions/c%2F3/subscriptions", `{"topic":"a/#","qos":1}`, 200, "existed:false"},
		{"DELETE", "/sessions/c%2F3/subscriptions?topic=a/%23", "", 200, "subscriptions_removed:1"},
		{"DELETE", "/sessions/c%2F3/subscriptions?topic=a/%23", "", 404, "code:SUBSCRIPTION_UNKNOWN"},
		{"GET", "/node", "", 200, "started_at:"},
		{"GET", "/settings?keys=max_inflight_messages", "", 200, "max_inflight_messages"},
		{"GET", "/sessions?limit=10001", "", 400, "limit must be at most 10000"},
		{"GET", "/sessions?nonsense=1", "", 400, `there is no parameter "nonsense"`},
		{"GET", "/sessions?limit=x", "", 400, "limit=x: "},
		{"GET", "/sessions?filters=client_id", "", 400, "expected a field"},
		{"GET", "/sessions?filters=nonsense=1", "", 400, "code:UNKNOWN_FIELD"},
		{"POST", "/cluster/join", `{"discovery_node":`, 400, "the body is not valid JSON for a JoinClusterRequest"},
		{"POST", "/cluster/join", `{"nonsense":1}`, 400, `unknown field "nonsense"`},
		{"GET", "/openapi.json", "", 200, "openapi:3.0.3"},
	} {
		status, answer := ask(c.method, c.path, c.body)
		if text := fmt.Sprint(answer); status != c.want || !strings.Contains(text, c.has) {
			t.Errorf("%s %s %s: %d %.300s", c.method, c.path, c.body, status, text)
		}
	}
	req, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, url+"/node", nil)
	req.SetBasicAuth(secret, "")
	req.Header.Set("Mqadmin-Node", "nobody@127.0.0.1")
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	if resp.Body.Close(); resp.StatusCode != http.StatusNotFound {
		t.Errorf("an unknown member: %s", resp.Status)
	}
}

// TestSystemGeneratedClient lists sessions with a client in JavaScript that a generator has made of
// the OpenAPI document.
func TestSystemGeneratedClient(t *testing.T) {
	if testing.Short() {
		t.Skip("slow; not with -short")
	}
	cache, err := os.UserCacheDir()
	if err != nil {
		t.Skip(err)
	}
	generator := filepath.Join(cache, "mqadmin-openapi", "node_modules", ".bin", "swagger-typescript-api")
	node, err := exec.LookPath("node")
	if _, missing := os.Stat(generator); missing != nil || err != nil {
		t.Skip("needs node, and in " + filepath.Join(cache, "mqadmin-openapi") + ": npm install swagger-typescript-api")
	}
	b := serveBroker(t, allModules)
	url, secret := "http://"+addressOf(t, b, "listener.http.default"), key(t, b, apikey.Management, "viewer")
	enter(t, b, "dev7", packet.Connect{CleanStart: true})
	dir := t.TempDir()
	if status, _ := curl(t, "-H", "x-api-key: "+secret, "-o", filepath.Join(dir, "openapi.json"), url+"/api/v3/openapi.json"); status != "200" {
		t.Fatal(status)
	}
	run := func(name string, args ...string) string {
		t.Helper()
		cmd := exec.CommandContext(t.Context(), name, args...)
		cmd.Dir = dir
		out, err := cmd.CombinedOutput()
		if err != nil {
			t.Fatalf("%s: %v: %s", name, err, out)
		}
		return string(out)
	}
	run(generator, "generate", "--path", "openapi.json", "--output", dir, "--js", "--name", "api.js", "--silent")
	writeFile(t, filepath.Join(dir, "package.json"), `{"type":"module"}`)
	writeFile(t, filepath.Join(dir, "list.js"), `import { Api } from './api.js';
const [url, key] = process.argv.slice(2);
const client = new Api({ baseUrl: url, baseApiParams: { headers: { 'x-api-key': key } } });
const { data } = await client.api.showSessions({ fields: ['client_id', 'is_online'], filters: ['client_id=dev7'] });
console.log(data.summary.total, data.rows[0].client_id, data.rows[0].is_online);
`)
	if got := run(node, "list.js", url, secret); got != "1 dev7 true\n" {
		t.Errorf("%q", got)
	}
}

// BenchmarkHTTPClient is GET /api/v2/client without the socket.
func BenchmarkHTTPClient(b *testing.B) {
	broker := serveBroker(b)
	connect(b, addressOf(b, broker, "listener.tcp.default"), "dev7", true)
	secret := key(b, broker, apikey.API2, "")
	h, err := broker.newHTTPHandler(&listener.Config{
		Key: listener.Key{Type: "http", Name: "default"}, Network: "tcp", Address: "127.0.0.1:1", Modules: []string{"vmq_http_v2_api"},
	})
	if err != nil {
		b.Fatal(err)
	}
	for b.Loop() {
		w, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodGet, "/api/v2/client?client_id=dev7", nil)
		r.SetBasicAuth(secret, "")
		if h.ServeHTTP(w, r); w.Body.String() != `{"status":"online"}`+"\n" {
			b.Fatalf("%d %s", w.Code, w.Body)
		}
	}
}
