package broker

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/mqadmin/mqadmin/internal/cluster/apikey"
)

// TestWorkerKeyHandlesItsOwnJobs sends REST requests that depend on each other's effects.
func TestWorkerKeyHandlesItsOwnJobs(t *testing.T) {
	b := serveBroker(t, allModules, "delayed_publish = on")
	target := httptest.NewServer(http.NotFoundHandler())
	defer target.Close()
	secrets := map[string]string{}
	for name, req := range map[string]apikey.Request{
		"admin":    {Role: "admin"},
		"consumer": {Role: apikey.Worker, Groups: []string{"billing"}},
		"producer": {Role: apikey.Worker, Topics: []string{"jobs/eu/#"}},
	} {
		var err error
		secrets[name], _, err = b.keys.Create(t.Context(), req)
		failIf(t, err)
	}
	const ok, refused = http.StatusOK, http.StatusForbidden
	for _, c := range []struct {
		caller, request, body string
		status                int
		want                  string
	}{
		{"admin", "POST /groups", `{"name":"billing","topic":"jobs/#"}`, ok, ""},
		{"admin", "POST /groups", `{"name":"payroll","topic":"pay/#"}`, ok, ""},
		{"admin", "POST /sinks", `{"name":"audit","topic":"jobs/#","settings":{"type":"http","url":"` + target.URL + `"}}`, ok, ""},
		{"admin", "POST /messages", `{"topic":"jobs/us/1","qos":2,"job_key":"us"}`, ok, ""},
		{"admin", "POST /messages", `{"topic":"$delayed/3600/jobs/us/2","qos":2,"job_key":"us-later"}`, ok, ""},

		{"producer", "POST /messages", `{"topic":"jobs/eu/1","qos":2,"job_key":"eu"}`, ok, `"discarded":""`},
		{"producer", "POST /messages", `{"topic":"$delayed/3600/jobs/eu/2","qos":2,"job_key":"eu-later"}`, ok, `"discarded":""`},
		{"producer", "POST /messages", `{"topic":"jobs/us/3"}`, refused, "may publish jobs to"},
		{"producer", "POST /messages", `{"topic":"$delayed/1/jobs/us/3"}`, refused, "may publish jobs to"},
		{"producer", "POST /messages", `{"topic":"jobs/eu/3","retain":true}`, refused, "no retained messages"},
		{"consumer", "POST /messages", `{"topic":"jobs/eu/3"}`, refused, "may publish jobs to"},

		{"producer", "GET /groups/billing/jobs?job_key=eu", "", ok, `"topic":"jobs/eu/1"`},
		{"producer", "GET /groups/billing/jobs?job_key=us&allowed_topics=%23", "", ok, `"jobs":[]`},
		{"producer", "GET /groups/billing/jobs?local_only&topic=jobs/%23", "", refused, "cannot choose the node"},
		{"producer", "GET /groups/payroll/jobs", "", refused, "but to none of"},
		{"producer", "GET /groups/unknown/jobs", "", refused, "but to none of"},
		{"producer", "GET /groups/audit/jobs", "", refused, "but to none of"},
		{"producer", "POST /groups/audit/jobs/cancel", `{"job_key":"eu"}`, refused, "sink"},
		{"consumer", "GET /groups/payroll/jobs", "", refused, "but to none of"},
		{"consumer", "GET /groups/billing/jobs?job_key=us-later", "", ok, `"state":"delayed"`},
		{"consumer", "POST /groups/billing/jobs/retry", "{}", refused, "requires operator"},

		{"producer", "POST /groups/billing/jobs/cancel", `{"message_topic":"#","is_own_group":true,"allowed_topics":["#"]}`, ok, `"jobs_cancelled":2`},
		{"consumer", "POST /groups/billing/jobs/cancel", `{"message_topic":"#"}`, ok, `"jobs_cancelled":1`},
		{"admin", "POST /groups/billing/jobs/cancel", `{"job_key":""}`, http.StatusBadRequest, "is empty"},
		{"admin", "POST /groups/billing/jobs/cancel", `{"job_key":"us-later"}`, ok, `"jobs_cancelled":1`},
		{"admin", "GET /groups/billing/jobs", "", ok, `"jobs":[]`},
	} {
		if status, body := callREST(t, b, secrets[c.caller], c.request, c.body); status != c.status || !strings.Contains(body, c.want) {
			t.Errorf("%s: %s %s: got %d %s, want %d with %s", c.caller, c.request, c.body, status, body, c.status, c.want)
		}
	}
}
