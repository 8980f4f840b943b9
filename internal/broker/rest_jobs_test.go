package broker

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/admin/audit"
	"github.com/mqadmin/mqadmin/internal/admin/rest"
	"github.com/mqadmin/mqadmin/internal/cluster/apikey"
	"github.com/mqadmin/mqadmin/internal/test/kit/poll"
)

// callREST sends a request such as "GET /whoami" with a bearer token, and returns the status and the body of the response.
func callREST(t *testing.T, b *Broker, secret, request, body string) (int, string) {
	t.Helper()
	method, path, _ := strings.Cut(request, " ")
	req, err := http.NewRequestWithContext(t.Context(), method, "http://"+addressOf(t, b, "listener.http.default")+rest.Prefix+path, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	req.Header.Set("Authorization", "Bearer "+secret)
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	answer, _ := io.ReadAll(resp.Body)
	return resp.StatusCode, string(answer)
}

// encodeFile returns a request body whose field has the content of a file.
func encodeFile(field, content string) string {
	body, _ := json.Marshal(map[string][]byte{field: []byte(content)})
	return string(body)
}

// TestJobsOverREST calls every route of the routine jobs and of the users, first with too low a role and then with the
// required one. The requests depend on each other's effects.
func TestJobsOverREST(t *testing.T) {
	b := serveBroker(t, allModules, "log.audit.reads = on")
	roles, secrets := apikey.Roles(), map[string]string{}
	groups := map[string][]string{apikey.Worker: {"billing"}}
	for _, role := range roles {
		secret, _, err := b.keys.Create(t.Context(), apikey.Request{Role: role, Groups: groups[role], Name: "the-" + role})
		if err != nil {
			t.Fatal(err)
		}
		secrets[role] = secret
	}
	untested := map[string]string{} // the methods, by route
	for _, r := range rest.Routes() {
		service := string(r.Call.Parent().Name())
		services := "Identity Readiness BulkSession Maintenance Config Message Doctor User Manifest"
		isSingleJob := r.Call.Name() == "SumMetrics" || r.Call.Name() == "FinalizeUpgrade"
		if slices.Contains(strings.Fields(services), strings.TrimSuffix(service, "Service")) || isSingleJob {
			untested[r.Method+" "+r.Path] = service + "/" + string(r.Call.Name())
		}
	}
	for _, c := range []struct{ role, request, body, want string }{
		{"worker", "GET /whoami", "", `(the-worker)","caller_role":"worker"`},
		{"viewer", "GET /cluster/wait?members=2&max_wait=0.01s", "", `"healthy":false,"problem":"the cluster has only 1 of 2 nodes"`},
		{"viewer", "GET /node/safe-to-stop", "", `"safe_to_stop":false,"problem":"only 0 of 1 voters`},
		{"operator", "POST /node/reserve-stop", "{}", `"safe_to_stop":false,"problem":"only 0 of 1 voters`},
		{"viewer", "GET /metrics/sum?names=api_key_full", "", `"nodes":["` + b.name + `"],"failures":[]`},
		{"operator", "POST /cluster/check", "", `"paths_tested":1`},
		{"operator", "POST /cluster/rebalance", `{"dry_run":true}`, `"balanced":true`},
		{"operator", "POST /sessions/close?action=CLOSE_ACTION_DISCONNECT&filters=user=ann", "", `"disconnected":0`},
		{"operator", "POST /messages", `{"topic":"a/b","payload":"aGk=","retain":true,"qos":1}`, `"bytes":2`},
		{"operator", "POST /messages/watch", `{"topic":"a/#","count":1}`, `"topic":"a/b","payload":"aGk="`},
		{"operator", "POST /config/diff", "", `"between_nodes":[]`},
		{"admin", "POST /config/reload", `{"dry_run":true}`, `"dry_run":true`},
		{"admin", "POST /users", `{"name":"ann","password":"first-secret"}`, `"added":1`},
		{"admin", "POST /users/password", `{"name":"ann","password":"second-secret"}`, `"updated":1`},
		{"admin", "POST /users/set", `{"name":"ann","client_id":"ann-*"}`, `"updated":1`},
		{"viewer", "GET /users", "", `"name":"ann"`},
		{"admin", "POST /acl", `{"user":"ann","topic":"a/#","access":"read"}`, `"added":1`},
		{"viewer", "GET /acl?user=ann", "", `"topic":"a/#"`},
		{"viewer", "GET /acl/check?user=ann&topic=a/b&access=read", "", `"allowed":true`},
		{"admin", "GET /manifest", "", `name: the-operator`},
		{"admin", "DELETE /acl?user=ann&topic=a/%23", "", `"deleted":1`},
		{"admin", "DELETE /users?name=ann", "", `"deleted":1`},
		{"admin", "POST /users/import", encodeFile("acl_file", "topic read b\n"), `"added":1`},
		{"admin", "POST /manifest", encodeFile("manifest", "bans:\n- user: bob\n"), `"added":1`},
		{"admin", "POST /node/cordon", "", `"changed":true`},
		{"admin", "POST /node/drain", "", `"changed":false`},
		{"admin", "POST /node/uncordon", "", `"changed":true`},
		{"admin", "POST /node/release-held", "", `"changed":false`},
		{"admin", "POST /cluster/remove", `{"node":"other@127.0.0.1"}`, "NODE_UNKNOWN"},
		{"admin", "POST /cluster/replace", `{"node":"other@127.0.0.1"}`, "NODE_UNKNOWN"},
		{"admin", "POST /cluster/finalize", "{}", `"changed":false`},
	} {
		route, _, _ := strings.Cut(c.request, "?")
		method := untested[route]
		delete(untested, route)
		expect := func(role string, wantStatus int, want, code string) {
			if status, answer := callREST(t, b, secrets[role], c.request, c.body); status != wantStatus || !strings.Contains(answer, want) {
				t.Errorf("%s as %s: want %d with %s, got %d: %s", c.request, role, wantStatus, want, status, answer)
			}
			poll.Until(t, "the audit log has "+method+" by "+role, func() bool {
				entries, _ := b.audit.Read(audit.Query{Limit: 100, Method: method, Caller: "(the-" + role + ")"})
				return slices.ContainsFunc(entries, func(e audit.Entry) bool {
					return e.Method == method && e.Code == code && !strings.Contains(e.Arguments, "-secret")
				})
			})
		}
		if i := slices.Index(roles, c.role); i > 0 {
			// Each call gets its own key, because the audit log sums up the refusals of a caller that has many.
			secret, _, _ := b.keys.Create(t.Context(), apikey.Request{Role: roles[i-1], Groups: groups[roles[i-1]], Name: "the-lower"})
			secrets["lower"] = secret
			expect("lower", http.StatusForbidden, "ROLE_TOO_LOW", "PermissionDenied")
		}
		if c.want == "NODE_UNKNOWN" { // a single node has no other node to remove
			expect(c.role, http.StatusNotFound, c.want, "NotFound")
			continue
		}
		expect(c.role, http.StatusOK, c.want, "OK")
	}
	if len(untested) > 0 {
		t.Errorf("routes without a test: %v", untested)
	}
	for _, secret := range []string{"", "not-a-key-of-this-cluster", key(t, b, apikey.Metrics, "")} {
		if status, answer := callREST(t, b, secret, "GET /whoami", ""); status != http.StatusUnauthorized {
			t.Errorf("the key %q: %d %s", secret, status, answer)
		}
	}
	if status, answer := callREST(t, b, secrets["viewer"], "GET /cluster/wait?max_wait=61s", ""); status != http.StatusBadRequest {
		t.Errorf("too long a wait: %d %s", status, answer)
	}
}

func TestKeyWithNameAndLifetime(t *testing.T) {
	b := serveBroker(t, allModules)
	admin, earliest := key(t, b, apikey.Management, ""), time.Now().Add(time.Hour).Truncate(time.Millisecond)
	var created struct{ Secret string }
	_, answer := callREST(t, b, admin, "POST /api-keys", `{"name":"deploy","expires_in":"3600s","expires_at":"2001-01-01T00:00:00Z"}`)
	json.Unmarshal([]byte(answer), &created)
	k, err := b.keys.Check("", created.Secret, apikey.Management)
	if err != nil || k.Name != "deploy" || k.Expires.Before(earliest) || k.Expires.After(time.Now().Add(time.Hour)) {
		t.Fatalf("%+v, %v: %s", k, err, answer)
	}
	rename := encodeFile("manifest", fmt.Sprintf("api_keys:\n- {sha256: %x, name: renamed, role: admin}\n", k.Hash))
	for _, c := range []struct{ request, body, want string }{
		{"POST /api-keys", `{"expires_in":"0s"}`, "must be positive"},
		{"POST /api-keys", `{"name":"a b"}`, "at most 64 ASCII letters"},
		{"POST /api-keys", `{"secret":"` + created.Secret + `"}`, `"name":"deploy"`}, // the key keeps its name
		{"POST /api-keys", `{"name":"deploy"}`, `"name":"deploy"`},
		{"DELETE /api-keys/deploy", "", "2 keys have the name deploy"},
		{"POST /manifest", rename, `"updated":1`},
		{"DELETE /api-keys/deploy", "", "{"},
		{"DELETE /api-keys/renamed", "", "{"},
	} {
		if _, answer := callREST(t, b, admin, c.request, c.body); !strings.Contains(answer, c.want) {
			t.Errorf("%s %s: want %s, got %s", c.request, c.body, c.want, answer)
		}
	}
	if left, _ := b.keys.List(""); len(left) != 1 || left[0].Name != "" {
		t.Errorf("the remaining keys: %+v", left)
	}
}

func TestChangeSizeLimit(t *testing.T) {
	b := serveBroker(t, allModules, "admin.max_change_size = 1KB")
	admin := key(t, b, apikey.Management, "")
	for _, c := range []struct {
		length, rules int
		query, want   string
	}{{1024, 0, "?dry_run", "raise admin.max_change_size"}, {1024, 0, "", "exceeds the limit of 1024 bytes"}, {900, 1, "", `"added":1`}} {
		_, answer := callREST(t, b, admin, "POST /users/import"+c.query, encodeFile("acl_file", "topic read "+strings.Repeat("t", c.length)))
		if n := b.meta.View().Accounts().RuleCount(); !strings.Contains(answer, c.want) || n != c.rules {
			t.Errorf("a topic of %d bytes: %d rules, %s", c.length, n, answer)
		}
	}
}

// Neither the message that "sub --count 1" prints nor those that it leaves unread are losses.
func TestWatchingMessagesLosesNone(t *testing.T) {
	b := serveBroker(t, allModules)
	admin := key(t, b, apikey.Management, "")
	for i := range 3 {
		callREST(t, b, admin, "POST /messages", fmt.Sprintf(`{"topic":"a/%d","payload":"aGk=","retain":true,"qos":1}`, i))
	}
	if _, answer := callREST(t, b, admin, "POST /messages/watch", `{"topic":"a/#","count":1}`); strings.Count(answer, "aGk=") != 1 {
		t.Fatal(answer)
	}
	poll.Until(t, "the session has ended", func() bool { return metric(b, "queue_teardown") == 1 })
	if _, answer := callREST(t, b, admin, "GET /losses", ""); strings.Contains(answer, "session_ended") || metric(b, "queue_message_unhandled") != 0 {
		t.Error(answer)
	}
}
