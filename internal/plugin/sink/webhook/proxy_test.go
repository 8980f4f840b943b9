package webhook

import (
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"

	"github.com/mqadmin/mqadmin/internal/base/redact"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/plugin/sink"
)

func TestErrorsNameTheProxy(t *testing.T) {
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodHead {
			w.WriteHeader(http.StatusForbidden)
		} else {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
	}))
	defer proxy.Close()
	openBehindProxy := func(address string) *target {
		target := openTarget(t, groupinfo.Sink{URL: redact.Secret(address)})
		target.transport.Proxy = http.ProxyURL(&url.URL{Scheme: "http", User: url.UserPassword("hunter2", "hunter2"), Host: proxy.Listener.Addr().String()})
		return target
	}
	for address, want := range map[string]string{
		"http://shop.test/hook":  "the service or the proxy answered 503",
		"https://shop.test/hook": "the service cannot be reached",
	} {
		outcome := post(t.Context(), openBehindProxy(address), newJob("x"))
		checkOutcome(t, outcome, sink.Unavailable, want)
		checkOutcome(t, outcome, sink.Unavailable, "the proxy "+proxy.URL)
	}
	if report, err := openBehindProxy("http://shop.test/hook").Test(t.Context()); !strings.Contains(report, "the proxy "+proxy.URL) {
		t.Errorf("the test reports %q and %v, want the proxy", report, err)
	}
}
