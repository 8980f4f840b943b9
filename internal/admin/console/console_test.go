package console

import (
	"context"
	"errors"
	"html"
	"io"
	"log/slog"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fullstorydev/grpchan/inprocgrpc"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin"
	"github.com/mqadmin/mqadmin/internal/cluster/apikey"
)

// ring are Keys: those of the tests, by secret.
type ring map[string]apikey.Key

func (r ring) Check(remote, secret, scope string) (apikey.Key, error) {
	if remote == "192.0.2.66:1" {
		return apikey.Key{}, apikey.ErrLimited
	}
	k, ok := r[secret]
	if !ok || scope != apikey.Management {
		return k, apikey.ErrUnknown
	}
	return k, nil
}

func (r ring) Find(id, _ string) (apikey.Key, error) {
	for _, k := range r {
		if k.ID() == id {
			return k, nil
		}
	}
	return apikey.Key{}, apikey.ErrUnknown
}

func (ring) LogOut(context.Context, apikey.Login) error { return nil }
func (ring) IsLoggedOut(apikey.Login) bool              { return false }

func keyRing() ring {
	return ring{"boss": {Hash: apikey.Hash{1}, Role: "admin"}, "guest": {Hash: apikey.Hash{2}, Role: "viewer"}}
}

// inVirtualTime ends all actions of a test before its bubble. A finalizer would otherwise cancel their streams from outside it.
func inVirtualTime(t *testing.T, test func(*testing.T)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		defer time.Sleep(2 * attemptGrace)
		test(t)
	})
}

// visitor is a browser with one cookie.
type visitor struct {
	t      *testing.T
	h      http.Handler
	cookie *http.Cookie
	header http.Header
}

func newConsole(a services, keys ring, secret byte) *Console {
	c := &inprocgrpc.Channel{}
	pb.RegisterClusterServiceServer(c, a)
	pb.RegisterSessionServiceServer(c, a)
	pb.RegisterMetricsServiceServer(c, a)
	pb.RegisterListenerServiceServer(c, a)
	pb.RegisterTLSServiceServer(c, a)
	pb.RegisterSettingServiceServer(c, a)
	pb.RegisterRouteServiceServer(c, a)
	pb.RegisterRetainServiceServer(c, a)
	pb.RegisterAuditServiceServer(c, a)
	pb.RegisterQueueServiceServer(c, a)
	pb.RegisterLossServiceServer(c, a)
	pb.RegisterEventServiceServer(c, a)
	pb.RegisterBanServiceServer(c, a)
	pb.RegisterGroupServiceServer(c, a)
	pb.RegisterUserServiceServer(c, a)
	pb.RegisterApiKeyServiceServer(c, a)
	pb.RegisterBridgeServiceServer(c, a)
	pb.RegisterActivityServiceServer(c, a)
	pb.RegisterMessageServiceServer(c, a)
	pb.RegisterTraceServiceServer(c, a)
	pb.RegisterSinkServiceServer(c, a)
	pb.RegisterUnmatchedServiceServer(c, a)
	pb.RegisterJobServiceServer(c, a)
	return New(Config{
		Keys: keys, Secret: func() [32]byte { return [32]byte{secret} }, MaxAge: time.Hour, Logger: slog.New(slog.DiscardHandler),
		Connect: func(admin.Identity, string) grpc.ClientConnInterface { return c }, Recorder: newRecorder(&memoryFile{}),
	})
}

func (v *visitor) send(method, target string, form url.Values) *http.Response {
	v.t.Helper()
	ctx, cancel := context.WithCancel(v.t.Context())
	defer cancel() // as a server does
	r := httptest.NewRequestWithContext(ctx, method, target, strings.NewReader(form.Encode()))
	r.Header = http.Header{"Content-Type": {"application/x-www-form-urlencoded"}}
	maps.Copy(r.Header, v.header)
	if v.cookie != nil {
		r.AddCookie(v.cookie)
	}
	w := httptest.NewRecorder()
	v.h.ServeHTTP(w, r)
	resp := w.Result()
	for _, c := range resp.Cookies() {
		v.cookie = c
	}
	return resp
}

// page returns the status and the text of a page.
func (v *visitor) page(path string) (int, string) {
	v.t.Helper()
	resp := v.send(http.MethodGet, Path+path, nil)
	b, err := io.ReadAll(resp.Body)
	if err != nil {
		v.t.Fatal(err)
	}
	return resp.StatusCode, string(b)
}

// enter logs in.
func enter(t *testing.T, h http.Handler, key string) *visitor {
	t.Helper()
	v := &visitor{t: t, h: h}
	if resp := v.send(http.MethodPost, Path+"login", url.Values{"key": {key}}); resp.StatusCode != http.StatusSeeOther || v.cookie == nil {
		t.Fatalf("login: %s", resp.Status)
	}
	return v
}

var tokenField = regexp.MustCompile(`name="token" value="([0-9a-f]+)"`)

func (v *visitor) token(path string) string {
	v.t.Helper()
	_, text := v.page(path)
	m := tokenField.FindStringSubmatch(text)
	if m == nil {
		v.t.Fatalf("%s has no form: %s", path, text)
	}
	return m[1]
}

func TestLogin(t *testing.T) {
	keys := keyRing()
	c := newConsole(&api{}, keys, 1)
	stranger := &visitor{t: t, h: c}
	if resp := stranger.send(http.MethodGet, Path+"clients?q=a", nil); resp.StatusCode != http.StatusSeeOther ||
		resp.Header.Get("Location") != Path+"login?next=%2Fconsole%2Fclients%3Fq%3Da" {
		t.Errorf("%s %s", resp.Status, resp.Header.Get("Location"))
	}
	for next, want := range map[string]string{
		"": Path, Path + "clients?q=a": Path + "clients?q=a", "https://example.org/console/": Path,
		"//example.org/console/": Path, "/status": Path, "/console/\\x": Path,
	} {
		if resp := (&visitor{t: t, h: c}).send(http.MethodPost, Path+"login", url.Values{"key": {" boss\n"}, "next": {next}}); resp.Header.Get("Location") != want {
			t.Errorf("behind the login with next=%q: %s", next, resp.Header.Get("Location"))
		}
	}
	if resp := stranger.send(http.MethodPost, Path+"login", url.Values{"key": {"wrong"}}); resp.StatusCode != http.StatusUnauthorized || stranger.cookie != nil {
		t.Errorf("a wrong key: %s %v", resp.Status, stranger.cookie)
	}
	v := enter(t, c, "boss")
	if !v.cookie.HttpOnly || v.cookie.SameSite != http.SameSiteStrictMode || v.cookie.Path != "/console" || v.cookie.MaxAge != 3600 {
		t.Errorf("%+v", v.cookie)
	}
	if code, _ := v.page("clients"); code != http.StatusOK {
		t.Errorf("%d with a login", code)
	}
	login := v.cookie
	for name, tc := range map[string]struct {
		h      http.Handler
		cookie string
		want   int
	}{
		"another member":     {newConsole(&api{}, keys, 1), login.Value, http.StatusOK},
		"another cluster":    {newConsole(&api{}, keys, 2), login.Value, http.StatusSeeOther},
		"a longer life":      {c, strings.Replace(login.Value, ".", ".1", 1), http.StatusSeeOther},
		"another key":        {c, keys["guest"].ID() + login.Value[16:], http.StatusSeeOther},
		"no signature":       {c, login.Value[:strings.LastIndex(login.Value, ".")], http.StatusSeeOther},
		"a deleted key":      {newConsole(&api{}, ring{}, 1), login.Value, http.StatusSeeOther},
		"an end in the past": {c, c.cookieOf(keys["boss"], time.Now()), http.StatusSeeOther},
	} {
		other := &visitor{t: t, h: tc.h, cookie: &http.Cookie{Name: cookieName, Value: tc.cookie}}
		if code, _ := other.page("clients"); code != tc.want {
			t.Errorf("%s: %d, want %d", name, code, tc.want)
		}
	}
	v.send(http.MethodPost, Path+"logout", url.Values{"token": {v.token("clients")}})
	if v.cookie.Value != "" || v.cookie.MaxAge >= 0 {
		t.Errorf("after the logout: %+v", v.cookie)
	}
}

func TestTooManyWrongKeys(t *testing.T) {
	r := httptest.NewRequest(http.MethodPost, Path+"login", strings.NewReader("key=boss"))
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	r.RemoteAddr = "192.0.2.66:1"
	w := httptest.NewRecorder()
	newConsole(&api{}, keyRing(), 1).ServeHTTP(w, r)
	if w.Code != http.StatusTooManyRequests || w.Header().Get("Retry-After") == "" {
		t.Errorf("%d %v", w.Code, w.Header())
	}
}

// Pages of other sites cannot end connections.
func TestForgedRequests(t *testing.T) {
	a := &api{id: "c1"}
	c := newConsole(a, keyRing(), 1)
	v := enter(t, c, "boss")
	token := v.token("client?id=c1")
	form := func(token string) url.Values { return url.Values{"id": {"c1"}, "token": {token}} }
	for name, tc := range map[string]struct {
		token  string
		header http.Header
	}{
		"no token": {}, "a wrong token": {token: strings.Repeat("0", len(token))}, "the token of another login": {token: enter(t, c, "guest").token("clients")},
		"from another site":   {token: token, header: http.Header{"Sec-Fetch-Site": {"cross-site"}}},
		"from another origin": {token: token, header: http.Header{"Origin": {"https://example.org"}}},
	} {
		v.header = tc.header
		if resp := v.send(http.MethodPost, Path+"client/disconnect", form(tc.token)); resp.StatusCode != http.StatusForbidden {
			t.Errorf("%s: %s", name, resp.Status)
		}
	}
	v.header = nil
	if len(a.ended) > 0 {
		t.Fatalf("calls were made: %v", a.ended)
	}
	_, page := v.post("client/disconnect", url.Values{"id": {"c1"}})
	if expectOnPage(t, page, "1 connection was closed."); len(a.ended) != 1 || a.ended[0].GetClientId() != "c1" || a.ended[0].GetCleanup() {
		t.Errorf("got %v", a.ended)
	}
}

func TestBanForm(t *testing.T) {
	a := &api{id: "c1"}
	v := enter(t, newConsole(a, keyRing(), 1), "boss")
	v.post("bans/add", url.Values{"what": {"c1 "}, "life": {"24h"}, "reason": {"floods"}, "mountpoint": {"m"}})
	v.post("bans/add", url.Values{"what": {"192.0.2.0/24"}, "by": {"address"}})
	client, address := a.banned[0], a.banned[1]
	if life := time.Until(client.GetExpiresAt().AsTime()); client.GetClientId() != "c1" || client.GetMountpoint() != "m" || client.GetReason() != "floods" ||
		life < 23*time.Hour || life > 24*time.Hour {
		t.Errorf("%v", client)
	}
	if address.GetAddress() != "192.0.2.0/24" || address.GetClientId() != "" || address.ExpiresAt != nil {
		t.Errorf("%v", address)
	}
}

func everyPage() []string {
	return []string{
		"", "?range=24h", "clients?q=x", "client?id=x", "topics", "topics?topic=x", "topics?show=busiest", "topics?show=retained", "messages", "nodes", "bridges",
		"losses", "losses?by=client", "losses?by=topic", "events", "users", "user?name=x", "permissions?topic=x", "keys", "bans", "settings", "setting?key=x",
		"groups", "group?name=x", "group?name=history", "declaration?history", "declaration", "declaration?name=x", "audit", "login", "nothing",
		"trace-client", "trace-topic", "unmatched", "sink", "sink?type=http", "sink?type=kafka", "sink?name=postgres", "sink?name=http",
		"group?name=x&state=waiting", "group?name=x&state=retrying&job_key=k", "group?name=x&state=dead_letter", "find-job?id=k",
		"job?name=x&id=1", "job?name=x&id=1&letter=1", "kept?name=history&id=1", "retained?topic=x",
	}
}

// Names from strangers stay text on all pages, and no page violates its own policy.
func TestStrangeNames(t *testing.T) {
	values := regexp.MustCompile(`="[^"]*"|>[^<]*</textarea`)
	examples := regexp.MustCompile(`placeholder="[^"]*"`)
	inline := regexp.MustCompile(`(?i)<[^>]*\s(style|on[a-z]+)=|<script>|<style`)
	for _, id := range []string{
		`<script>alert(1)</script>`, `"><img src=x onerror=alert(1)>`, `' onclick='x`,
		`{{.}}`, strings.Repeat("é<", 500), "a\u202eb\x00\n", "</title></textarea>",
	} {
		c := newConsole(&api{id: id}, keyRing(), 1)
		v := enter(t, c, "boss")
		quoted := url.QueryEscape(id)
		for _, path := range append(everyPage(), "user?name="+quoted, "clients?node="+quoted, "permissions?topic=x&user="+quoted, "settings?q="+quoted,
			"events?q="+quoted, "messages?filter="+quoted, "trace-client?id="+quoted, "trace-topic?topic="+quoted, "topics?topic="+quoted,
			"sink?type="+quoted, "sink?name="+quoted) {
			resp := v.send(http.MethodGet, Path+path, nil)
			b, err := io.ReadAll(resp.Body)
			if err != nil {
				t.Fatal(err)
			}
			shown := values.ReplaceAllString(string(b), "=v") // forms send names as they are
			if m := inline.FindString(shown); m != "" || strings.Contains(examples.ReplaceAllString(string(b), ""), "://") {
				t.Errorf("%q on %q: %.200s", id, path, m)
			}
			if csp := resp.Header.Get("Content-Security-Policy"); !strings.Contains(csp, "default-src 'none'") || strings.Contains(csp, "unsafe") {
				t.Errorf("%q: policy %q", path, csp)
			}
			if strings.ContainsAny(shown, "\u202e\x00") {
				t.Errorf("%q on %q: characters that are not seen", id, path)
			}
			if resp.StatusCode == http.StatusInternalServerError {
				t.Errorf("%q on %q: %s", id, path, b)
			}
		}
		// The links lead to the client with that name.
		u, err := url.Parse(clientURL("m", id))
		if err != nil {
			t.Fatal(err)
		}
		if mp, got := clientOf(u.Query()); mp != "m" || got != id || len(u.String()) > 4000 {
			t.Errorf("%q became %q in %s", id, got, u)
		}
	}
}

func TestWhatRolesSee(t *testing.T) {
	a := &api{id: "c1"}
	c := newConsole(a, keyRing(), 1)
	for key, want := range map[string]bool{"boss": true, "guest": false} {
		_, text := enter(t, c, key).page("client?id=c1")
		if got := strings.Contains(text, "client/disconnect"); got != want {
			t.Errorf("%s: actions are shown: %v", key, got)
		}
		if got := strings.Contains(text, Path+"audit"); got != want {
			t.Errorf("%s: the audit log is named: %v", key, got)
		}
	}
	v := enter(t, c, "boss")
	a.err = status.Error(codes.PermissionDenied, "key x has the role viewer, but this call requires operator")
	if code, text := v.page("clients"); code != http.StatusForbidden || !strings.Contains(text, "Key x has the role viewer, but this call requires operator.") {
		t.Errorf("%d %s", code, text)
	}
	a.err = errors.New("secret of a lower package")
	if code, _ := v.page(""); code != http.StatusInternalServerError {
		t.Errorf("%d", code)
	}
}

func TestProblems(t *testing.T) {
	_, text := enter(t, newConsole(&api{id: "c1"}, keyRing(), 1), "boss").page("")
	last := -1
	for _, want := range []string{
		"n2 has been down for 1 h 0 min", "manual/troubleshooting#when-a-majority-is-lost-for-good",
		"The disk of n1 is nearly full: 20 B free of 1000 B", "bad.pem cannot be read: c1, on n1",
		"n1 dropped 5 messages in the last ten minutes", "The queue of c1 is full: 5 messages wait", "A certificate expires in 7 days: c1 in cert.pem, on n1",
	} {
		i := strings.Index(text, want)
		if i < last {
			t.Errorf("%q is at %d, behind %d", want, i, last)
		}
		last = max(i, last)
	}
	if last < 0 {
		t.Error(text)
	}
}

func TestSearch(t *testing.T) {
	a := &api{id: "c1"}
	v := enter(t, newConsole(a, keyRing(), 1), "boss")
	for query, want := range map[string]string{
		"":                          ``,
		"q=a.b":                     `client_id MATCH (?i)a\.b`,
		"q=dev-*&state=online":      `client_id MATCH (?i)^dev-; is_online EQUAL true`,
		"q=a*b&by=user":             `user MATCH (?i)^a.*b$`,
		"q=%22ann%22+&by=user":      `user MATCH ^ann$`,
		"q=10.0.&by=address":        `peer_host MATCH 10\.0\.`,
		"q=lab/t&by=topic":          `lab/t`,
		"q=x&by=nonsense&order=bad": `client_id MATCH (?i)x`,
		"order=waiting":             `queue_size descending`,
		"order=waiting&dir=asc":     `queue_size`,
		"dir=desc":                  `client_id descending`,
		"order=user&node=n1":        `node EQUAL n1; user`,
	} {
		a.sessions = nil
		if code, text := v.page("clients?" + query); code != http.StatusOK || !strings.Contains(text, "page=c1") {
			t.Fatalf("%s: %d %s", query, code, text)
		}
		r := a.sessions[0]
		var got []string
		for _, f := range r.GetFilters() {
			got = append(got, f.GetField()+" "+strings.TrimPrefix(f.GetOperator().String(), "OPERATOR_")+" "+f.GetValue())
		}
		for _, o := range r.GetOrderBy() {
			if got = append(got, o.GetField()); o.GetDescending() {
				got[len(got)-1] += " descending"
			}
		}
		if r.GetReceives() != "" {
			got = append(got, r.GetReceives())
		}
		if text := strings.Join(got, "; "); text != want || !r.GetPageOnly() {
			t.Errorf("%s: %q, want %q", query, text, want)
		}
	}
}

// submit sends a form of a page as browsers do, which turn each line break into CR LF.
func (v *visitor) submit(path, action string) {
	v.t.Helper()
	_, page := v.page(path)
	v.submitFrom(page, action)
}

// submitFrom is submit for the first such form in a text, and returns the response.
func (v *visitor) submitFrom(page, action string) string {
	v.t.Helper()
	form := regexp.MustCompile(`(?s)<form[^>]*action="` + Path + action + `"(.*?)</form>`).FindStringSubmatch(page)
	if form == nil {
		v.t.Fatalf("the page has no form for %s", action)
	}
	fields := url.Values{}
	for _, f := range regexp.MustCompile(`type="hidden" name="(\w+)" value="([^"]*)"`).FindAllStringSubmatch(form[1], -1) {
		fields.Set(f[1], regexp.MustCompile(`\r\n|\r|\n`).ReplaceAllString(html.UnescapeString(f[2]), "\r\n"))
	}
	b, _ := io.ReadAll(v.send(http.MethodPost, Path+action, fields).Body) // it is in memory
	return string(b)
}

func TestFormsKeepLineBreaksInNames(t *testing.T) {
	for _, id := range []string{"a\nb", "a\rb", "a\r\nb", "a%0Ab", " a "} {
		a := &api{id: id}
		v := enter(t, newConsole(a, keyRing(), 1), "boss")
		page := "client?id=" + url.QueryEscape(id)
		v.submit(page, "client/purge")
		v.submit(page, "bans/add")
		a.bans = []*pb.Ban{{ClientId: id}}
		v.submit("bans", "bans/delete")
		if a.purged[0] != id || a.banned[0].GetClientId() != id || a.unbanned[0].GetClientId() != id {
			t.Errorf("%q became %q, %v and %v", id, a.purged, a.banned, a.unbanned)
		}
	}
}

func TestPayloadsCannotReorderText(t *testing.T) {
	text := []byte("pay \u202e0001\n\tend")
	if got := preview(text, int64(len(text))); got.Text != "pay ⟨U+202E⟩0001\n\tend" || got.More != 0 {
		t.Errorf("%+v", got)
	}
}

func TestBansHavePages(t *testing.T) {
	a := &api{}
	for i := range pageRows + 1 {
		a.bans = append(a.bans, &pb.Ban{User: "user-" + strconv.Itoa(i)})
	}
	v := enter(t, newConsole(a, keyRing(), 1), "guest")
	for path, want := range map[string]int{"bans": pageRows, "bans?from=50": 1, "bans?from=-1": pageRows, "bans?from=999": 0, "bans?q=USER-5": 2} {
		_, page := v.page(path)
		if got := strings.Count(page, "<bdi>user-"); got != want || strings.Contains(page, `rel="next"`) != (want == pageRows) {
			t.Errorf("%s has %d bans, want %d", path, got, want)
		}
	}
}
