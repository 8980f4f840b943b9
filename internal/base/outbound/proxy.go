package outbound

import (
	"fmt"
	"net/http"
	"net/url"
)

// Route describes how a request has travelled. The broker takes its proxy from the environment, so an operator may not know that a
// request had one, and would look for the fault in the service. The zero value is a route without a proxy, and changes no text.
type Route struct {
	proxy string // the URL of the proxy, without credentials
	host  string // of the service
}

// FindRoute returns the route of a request that got no response.
func FindRoute(transport http.RoundTripper, service *url.URL) Route {
	return newRoute(findProxy(transport, service), service)
}

// FindResponseRoute returns the route of a request that got a response. It has a proxy only if the proxy may have written that response.
// The proxy of an https URL and a SOCKS proxy only pass bytes on, so the response is the service's own.
func FindResponseRoute(transport http.RoundTripper, service *url.URL) Route {
	proxy := findProxy(transport, service)
	if proxy == nil || service.Scheme != "http" || proxy.Scheme == "socks5" || proxy.Scheme == "socks5h" {
		return Route{}
	}
	return newRoute(proxy, service)
}

func findProxy(transport http.RoundTripper, service *url.URL) *url.URL {
	t, ok := transport.(*http.Transport)
	if !ok || t.Proxy == nil {
		return nil
	}
	proxy, err := t.Proxy(&http.Request{URL: service})
	if err != nil { // the request has failed with the same error
		return nil
	}
	return proxy
}

// newRoute omits the user name too, because some proxies take a token there.
func newRoute(proxy, service *url.URL) Route {
	if proxy == nil {
		return Route{}
	}
	return Route{proxy: proxy.Scheme + "://" + proxy.Host, host: service.Hostname()}
}

// HasProxy reports whether the route has a proxy.
func (r Route) HasProxy() bool { return r.proxy != "" }

// NameResponder returns the subject of a sentence about a response. service is a phrase such as "the endpoint".
func (r Route) NameResponder(service string) string {
	if !r.HasProxy() {
		return service
	}
	return service + " or the proxy"
}

// Advice returns a clause for the end of an error message, or "" without a proxy.
func (r Route) Advice() string {
	if !r.HasProxy() {
		return ""
	}
	return fmt.Sprintf("; the broker's environment sets the proxy %s, so also check that proxy and its credentials, or add %s to NO_PROXY", r.proxy, r.host)
}

// Annotate appends the Advice to an error.
func (r Route) Annotate(err error) error {
	if !r.HasProxy() {
		return err
	}
	return fmt.Errorf("%w%s", err, r.Advice())
}
