package brokercmd

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
)

func TestProbe(t *testing.T) {
	t.Parallel()
	var hasStarted atomic.Bool
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/down" || !hasStarted.Swap(true) {
			http.Error(w, "The node is cordoned", http.StatusServiceUnavailable)
		}
	}))
	defer server.Close()
	port := "tcp://" + server.Listener.Addr().String()
	for _, tc := range []struct {
		args   []string
		want   string
		passes bool
	}{
		{[]string{server.URL + "/health", port}, "/health is OK\n" + port + " is OK\n", true},
		{[]string{server.URL + "/down", "--timeout=1s"}, "/down has not passed within 1s", false},
		{[]string{"tcp://localhost"}, "neither an http:// URL nor tcp://host:port", false},
		{nil, "a URL is required", false},
	} {
		var out strings.Builder
		root := Tree()
		root.SetOut(&out)
		root.SetArgs(append([]string{"probe"}, tc.args...))
		err := root.ExecuteContext(t.Context())
		if err != nil {
			out.WriteString(err.Error())
		}
		if (err == nil) != tc.passes || !strings.Contains(out.String(), tc.want) {
			t.Errorf("%q: got %q, want %q", tc.args, &out, tc.want)
		}
	}
}
