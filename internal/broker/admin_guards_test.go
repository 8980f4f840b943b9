package broker

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"io"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/durationpb"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/audit"
	"github.com/mqadmin/mqadmin/internal/cluster/apikey"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/observe/logging"
	"github.com/mqadmin/mqadmin/internal/test/kit/certtest"
	"github.com/mqadmin/mqadmin/internal/test/kit/machine"
	"github.com/mqadmin/mqadmin/internal/test/kit/poll"
)

// everyModule makes the default HTTP listener serve all APIs and the console.
const everyModule = "listener.http.default.http_modules = [vmq_metrics_http,vmq_http_mgmt_api,vmq_http_v2_api,vmq_http_pub,rest_api,console]"

// httpCaller sends requests to the default HTTP listener of a broker.
type httpCaller struct {
	t      *testing.T
	url    string
	header http.Header
}

func newHTTPCaller(t *testing.T, b *Broker, secret string) httpCaller {
	return httpCaller{t, "http://" + addressOf(t, b, "listener.http.default"), http.Header{"X-Api-Key": {secret}}}
}

// open returns the response without reading its body. Redirects are not followed.
func (c httpCaller) open(ctx context.Context, method, path, body string) (*http.Response, error) {
	req, err := http.NewRequestWithContext(ctx, method, c.url+path, strings.NewReader(body))
	if err != nil {
		return nil, err
	}
	req.Header, req.Close = c.header.Clone(), true
	return http.DefaultTransport.RoundTrip(req)
}

func (c httpCaller) send(method, path, body string) (*http.Response, string) {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), 20*time.Second)
	defer cancel()
	resp, err := c.open(ctx, method, path, body)
	if err != nil {
		c.t.Fatalf("%s %.100s: %v", method, path, err)
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err != nil {
		c.t.Fatalf("%s %.100s: %v", method, path, err)
	}
	return resp, string(text)
}

// expect checks the status of a response and a part of its body, which it returns.
func (c httpCaller) expect(method, path, body string, status int, part string) string {
	c.t.Helper()
	resp, text := c.send(method, path, body)
	if resp.StatusCode != status || !strings.Contains(text, part) {
		c.t.Errorf("%s %.100s: %d %.300s, want %d with %q", method, path, resp.StatusCode, text, status, part)
	}
	return text
}

// logIn returns a browser that has logged in to the console.
func logIn(t *testing.T, b *Broker, secret string) httpCaller {
	t.Helper()
	c := newHTTPCaller(t, b, "")
	c.header.Set("Content-Type", "application/x-www-form-urlencoded")
	resp, _ := c.send("POST", "/console/login", "key="+secret)
	for _, cookie := range resp.Cookies() {
		c.header.Set("Cookie", cookie.Name+"="+cookie.Value)
	}
	return c
}

// serveTwoMembers returns a cluster, and a connection to the admin.listener of its first member.
func serveTwoMembers(t *testing.T, lines ...string) (a, b *Broker, conn *grpc.ClientConn) {
	t.Helper()
	ca := certtest.NewCA()
	certFile, keyFile := ca.Issue("broker").Files(t)
	address, err := machine.FreeAddress()
	if err != nil {
		t.Fatal(err)
	}
	lines = append(lines, everyModule, "distributed_cookie = a-cookie-of-some-length")
	listening := []string{"nodename = a@127.0.0.1", "admin.listener = " + address, "admin.certfile = " + certFile, "admin.keyfile = " + keyFile}
	a = serveBroker(t, append(listening, lines...)...)
	b = serveBroker(t, append([]string{"nodename = b@127.0.0.1"}, lines...)...)
	if _, err := b.members.Joiner.Join(t.Context(), "a@"+a.address, func(pb.JoinPhase, string) {}); err != nil {
		t.Fatal(err)
	}
	trust := &tls.Config{RootCAs: ca.Pool(), ServerName: "localhost", MinVersion: tls.VersionTLS13}
	return a, b, dialAdmin(t, "passthrough:///"+address, credentials.NewTLS(trust))
}

func dialAdmin(t *testing.T, target string, creds credentials.TransportCredentials) *grpc.ClientConn {
	t.Helper()
	conn, err := grpc.NewClient(target, grpc.WithTransportCredentials(creds))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	return conn
}

// withKey returns the context of calls with an API key.
func withKey(t *testing.T, secret string) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	t.Cleanup(cancel)
	return metadata.AppendToOutgoingContext(ctx, "authorization", "Bearer "+secret)
}

// followEvents returns a stream of events once it is live.
func followEvents(ctx context.Context, conn *grpc.ClientConn) (grpc.ServerStreamingClient[pb.WatchEventsResponse], error) {
	stream, err := pb.NewEventServiceClient(conn).WatchEvents(ctx, &pb.WatchEventsRequest{Follow: true})
	for live := false; err == nil && !live; {
		var resp *pb.WatchEventsResponse
		resp, err = stream.Recv()
		live = resp.GetLive()
	}
	return stream, err
}

// readToEnd returns the error that ends a stream.
func readToEnd[T any](stream grpc.ServerStreamingClient[T], err error) error {
	for err == nil {
		_, err = stream.Recv()
	}
	return err
}

func TestStreamsEndWithTheirKey(t *testing.T) {
	if testing.Short() {
		t.Skip("slow; not with -short")
	}
	a, b, conn := serveTwoMembers(t)
	deleted := key(t, a, apikey.Management, "operator")
	expiring, _, err := a.keys.Create(t.Context(), apikey.Request{Role: "viewer", Expires: time.Now().Add(3 * time.Second)})
	if err != nil {
		t.Fatal(err)
	}
	untilExpiry, errExpiry := followEvents(withKey(t, expiring), conn)
	events, err := followEvents(withKey(t, deleted), conn)
	if err != nil {
		t.Fatal(err)
	}
	trace, err := pb.NewTraceServiceClient(conn).TraceClient(withKey(t, deleted), &pb.TraceClientRequest{ClientId: "dev"})
	if err == nil {
		_, err = trace.Recv()
	}
	if err != nil {
		t.Fatal(err)
	}
	calls := metric(a, "admin_calls")
	overHTTP := make(chan int, 1)
	go func() {
		defer close(overHTTP)
		if resp, err := newHTTPCaller(t, a, deleted).open(withKey(t, ""), "GET", "/api/v1/events?--follow&--for=1h", ""); err == nil {
			resp.Body.Close()
			overHTTP <- resp.StatusCode
		}
	}()
	poll.Until(t, "the stream over HTTP", func() bool { return metric(a, "admin_calls") > calls })
	if err := b.keys.Delete(t.Context(), deleted, ""); err != nil {
		t.Fatal(err)
	}
	for name, err := range map[string]error{"events": readToEnd(events, nil), "trace": readToEnd(trace, nil), "expired": readToEnd(untilExpiry, errExpiry)} {
		if status.Code(err) != codes.Unauthenticated {
			t.Errorf("%s: %v", name, err)
		}
	}
	if got := <-overHTTP; got != http.StatusForbidden {
		t.Errorf("over HTTP: status %d", got)
	}
}

// The streams and slow calls of a viewer delay no administrator on any member.
func TestViewersCannotLockOutAdministrators(t *testing.T) {
	a, _, conn := serveTwoMembers(t, "admin.max_concurrent_calls = 2")
	viewer, boss := key(t, a, apikey.Management, "viewer"), key(t, a, apikey.Management, "admin")
	var err error
	streams, asViewer := 0, withKey(t, viewer)
	for ; streams < 100; streams++ {
		if _, err = followEvents(asViewer, conn); err != nil {
			break
		}
	}
	if streams != 64 || status.Code(err) != codes.ResourceExhausted || !strings.Contains(err.Error(), "admin.max_streams") {
		t.Fatalf("after %d streams: %v", streams, err)
	}
	calls := metric(a, "admin_calls")
	for range 2 {
		go pb.NewActivityServiceClient(conn).ShowActivity(withKey(t, viewer), &pb.ShowActivityRequest{Period: durationpb.New(10 * time.Second)})
		go func() {
			if resp, err := newHTTPCaller(t, a, viewer).open(t.Context(), "GET", "/api/v3/activity?period=10s", ""); err == nil {
				resp.Body.Close()
			}
		}()
	}
	poll.Until(t, "the viewer's calls", func() bool { return metric(a, "admin_calls") >= calls+4 })
	socket := dialAdmin(t, "unix://"+a.cfg.String("admin.socket"), insecure.NewCredentials())
	for name, c := range map[string]*grpc.ClientConn{"socket": socket, "admin.listener": conn} {
		ctx, cancel := context.WithTimeout(withKey(t, boss), 8*time.Second)
		if _, err := pb.NewNodeServiceClient(c).PingNode(metadata.AppendToOutgoingContext(ctx, "mqadmin-node", "b@127.0.0.1"), &pb.PingNodeRequest{}); err != nil {
			t.Errorf("%s: %v", name, err)
		}
		if _, err := followEvents(ctx, c); err != nil {
			t.Errorf("%s: %v", name, err)
		}
		cancel()
	}
	newHTTPCaller(t, a, boss).expect("GET", "/api/v3/node", "", 200, "started_at")
}

func TestLogoutEndsTheLoginOnEveryMember(t *testing.T) {
	a, b, _ := serveTwoMembers(t)
	secret := key(t, a, apikey.Management, "admin")
	browser, colleague := logIn(t, a, secret), logIn(t, a, secret)
	form := regexp.MustCompile(`name="token" value="(\w+)"`).FindStringSubmatch(browser.expect("GET", "/console/bans", "", 200, ""))
	browser.expect("POST", "/console/logout", "token="+form[1], http.StatusSeeOther, "")
	browser.expect("GET", "/console/bans", "", http.StatusSeeOther, "")
	poll.Until(t, "the other member", func() bool { return len(b.meta.View().Keys()) == len(a.meta.View().Keys()) })
	browser.url = newHTTPCaller(t, b, "").url
	browser.expect("GET", "/console/bans", "", http.StatusSeeOther, "")
	colleague.expect("GET", "/console/bans", "", 200, "")
	logIn(t, a, secret).expect("GET", "/console/bans", "", 200, "")
	if keys, err := a.keys.List(""); len(keys) != 1 || err != nil {
		t.Errorf("keys after a logout: %v, %v", keys, err)
	}
}

func TestRefusedHTTPRequestsAreAudited(t *testing.T) {
	const wrong = "this-key-was-deleted-long-ago"
	for name, c := range map[string]struct{ role, method, path, body, want string }{
		"REST":    {"", "DELETE", "/api/v3/api-keys/" + wrong, "", "DELETE /api/v3/api-keys/{key}"},
		"v1":      {"", "GET", "/api/v1/api-key/delete/key=" + wrong + "?key=" + wrong, "", "GET /api/v1/api-key/delete"},
		"v2":      {"", "GET", "/api/v2/disconnect?client_id=x", "", "GET /api/v2/disconnect"},
		"publish": {"", "POST", "/restmqtt/api/v1/publish?topic=t&password=" + wrong, "x", "POST /restmqtt/api/v1/publish"},
		"console": {"", "POST", "/console/login", "key=" + wrong, "POST /console/login"},
		"migrate": {"operator", "GET", "/api/v1/migrate?vernemq=127.0.0.1:1&--dry-run&--credentials=/nonexistent", "", "GET /api/v1/migrate"},
	} {
		t.Run(name, func(t *testing.T) {
			b := serveBroker(t, everyModule)
			caller := newHTTPCaller(t, b, wrong)
			if c.role != "" {
				caller = newHTTPCaller(t, b, key(t, b, apikey.Management, c.role))
			}
			caller.header.Set("Content-Type", "application/x-www-form-urlencoded")
			if _, text := caller.send(c.method, c.path, c.body); strings.Contains(text, "no such file") {
				t.Errorf("the broker has looked for the file: %s", text)
			}
			entries, err := b.auditLog().Read(audit.Query{Limit: 10, Failed: true})
			if err != nil || len(entries) != 1 || entries[0].Method != c.want || !strings.HasPrefix(entries[0].Remote, "127.0.0.1:") {
				t.Fatalf("%+v, %v", entries, err)
			}
			if line, _ := json.Marshal(entries[0]); strings.Contains(string(line), wrong) {
				t.Errorf("a secret is in %s", line)
			}
		})
	}
}

func TestSecretsInURLsStayHidden(t *testing.T) {
	dir := t.TempDir()
	log := filepath.Join(dir, "console.log")
	lines := []string{
		everyModule, "plugins.vmq_webhooks = on", "plugins.vmq_jwt = on", "vmq_jwt.jwks_url = http://127.0.0.1:1/keys?key=SECRET1",
		"vmq_webhooks.a.hook = auth_on_register_m5", "vmq_webhooks.a.endpoint = http://127.0.0.1:1/a?token=SECRET2",
		"vmq_webhooks.b.hook = on_subscribe", "vmq_webhooks.b.endpoint = http://SECRET3@127.0.0.1:1/b", "allow_anonymous = off",
	}
	b := runBroker(t, testBrokerWith(t, logging.Options{Console: "file", ConsoleFile: logging.File{Path: log}}, func() []string { return lines }, dir))
	dialClient(t, "tcp", addressOf(t, b, "listener.tcp.default")).connect(packet.V5, "c", "u", "p")
	boss := newHTTPCaller(t, b, key(t, b, apikey.Management, ""))
	shown := map[string]string{}
	for _, path := range []string{
		"/api/v1/set?vmq_jwt.jwks_url=" + url.QueryEscape("http://u:SECRET4@127.0.0.1:1/keys?SECRET5"),
		"/api/v1/set?vmq_jwt.jwks_url=" + url.QueryEscape("ftp://u:SECRET6@127.0.0.1:1/"),
		"/api/v1/set?vmq_jwt.jwks_url=" + url.QueryEscape("http://u:SECRET7/x@127.0.0.1:1/"),
		"/api/v1/set?vmq_webhooks.a.endpoint=" + url.QueryEscape("http://u:SECRET8@127.0.0.1:1/"),
		"/api/v1/webhooks/register?hook=on_register&endpoint=" + url.QueryEscape("ftp://127.0.0.1:1/?SECRET9"),
		"/api/v3/webhooks", "/api/v3/webhooks/cache", "/api/v3/settings", "/api/v3/settings/describe?keys=vmq_webhooks.a.endpoint&keys=vmq_jwt.jwks_url",
		"/api/v3/plugins", "/api/v1/events", "/api/v3/audit", "/api/v3/metrics", "/metrics",
	} {
		_, shown[path] = boss.send("GET", path, "")
	}
	for _, file := range []string{log, filepath.Join(dir, "log", "audit.log")} {
		text, err := os.ReadFile(file)
		if err != nil || !strings.Contains(string(text), "127.0.0.1:1/") {
			t.Fatalf("%s has no URL: %v", file, err)
		}
		shown[file] = string(text)
	}
	for where, text := range shown {
		if found := regexp.MustCompile(`.{0,80}SECRET\d`).FindAllString(text, -1); found != nil {
			t.Errorf("%s shows %q", where, found)
		}
	}
}
