package webhooks

import (
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
)

func TestErrorsNameTheProxy(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusServiceUnavailable) }))
	defer server.Close()
	proxy := http.ProxyURL(&url.URL{Scheme: "http", User: url.UserPassword("sesame", "sesame"), Host: server.Listener.Addr().String()})
	check := func(text string) {
		t.Helper()
		if !strings.Contains(text, "the proxy "+server.URL) || strings.Contains(text, "sesame") {
			t.Errorf("got %q, want the proxy without its credentials", text)
		}
	}
	for _, address := range []string{"http://auth.test/", "https://auth.test/"} {
		f := newFixture(t, testConfig())
		f.client.Load().transport.Proxy = proxy
		f.register(address, "auth_on_register")
		check(f.chain.AuthOnRegister(t.Context(), registerOf(4), false).Cause)
	}
	lists := newRevocations()
	lists.client.Transport = &http.Transport{Proxy: proxy}
	if _, err := lists.fetch("http://ca.test/list.crl"); err == nil {
		t.Error("the revocation list was fetched")
	} else {
		check(err.Error())
	}
}
