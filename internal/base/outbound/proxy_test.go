package outbound

import (
	"errors"
	"net/http"
	"net/url"
	"strings"
	"testing"
)

func TestRoutes(t *testing.T) {
	for _, c := range []struct {
		proxy, service, want string
		mayRespond           bool
	}{
		{"", "http://shop.test/", "", false},
		{"http://sesame:sesame@proxy.test:3128/sesame?sesame", "http://sesame@shop.test:80/sesame", "http://proxy.test:3128", true},
		{"https://sesame@proxy.test", "http://shop.test/", "https://proxy.test", true},
		{"http://proxy.test", "https://shop.test/", "http://proxy.test", false},
		{"socks5://proxy.test:1080", "http://shop.test/", "socks5://proxy.test:1080", false},
	} {
		transport := &http.Transport{}
		if c.proxy != "" {
			proxy, _ := url.Parse(c.proxy)
			transport.Proxy = http.ProxyURL(proxy)
		}
		service, _ := url.Parse(c.service)
		cause := errors.New("failed")
		err := FindRoute(transport, service).Annotate(cause)
		isNamed := strings.Contains(err.Error(), "the proxy "+c.want+",") && strings.Contains(err.Error(), "add shop.test to NO_PROXY")
		if !errors.Is(err, cause) || isNamed != (c.want != "") || strings.Contains(err.Error(), "sesame") {
			t.Errorf("%+v: got %v", c, err)
		}
		if got := FindResponseRoute(transport, service).NameResponder("the shop"); (got != "the shop") != c.mayRespond {
			t.Errorf("%+v: the responder is %q", c, got)
		}
	}
}
