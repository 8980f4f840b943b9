package lua

import (
	"context"
	"errors"
	"net"
	"net/http"
	"net/url"
	"strings"
	"testing"
)

func TestFailedRequestNamesTheProxy(t *testing.T) {
	transport := &http.Transport{
		Proxy:       http.ProxyURL(&url.URL{Scheme: "http", User: url.UserPassword("sesame", "sesame"), Host: "proxy.test:3128"}),
		DialContext: func(context.Context, string, string) (net.Conn, error) { return nil, errors.New("connection refused") },
	}
	p := start(t, Options{Transport: transport}, writeScript(t, "proxy.lua", `http.get("p", "http://shop.test/")`))
	if log := p.log.String(); !strings.Contains(log, "the proxy http://proxy.test:3128") || strings.Contains(log, "sesame") {
		t.Errorf("want the proxy without its credentials in the log:\n%s", log)
	}
}
