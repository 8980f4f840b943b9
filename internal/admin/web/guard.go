package web

import (
	"context"
	"errors"
	"fmt"
	"math"
	"net/http"
	"net/url"
	"regexp"
	"strings"

	"github.com/mqadmin/mqadmin/internal/admin/rest"
	"github.com/mqadmin/mqadmin/internal/admin/sso"
	"github.com/mqadmin/mqadmin/internal/cluster/apikey"
	"github.com/mqadmin/mqadmin/internal/observe/metrics"
)

// Keys are the API keys of the cluster.
type Keys interface {
	// Check returns the holder of a key from remote, host:port, if the key is valid for scope. With
	// ErrLimited the key was not checked.
	Check(ctx context.Context, remote, key, scope string) (Caller, error)
}

// Caller is the sender of a request.
type Caller struct {
	// Key or Account is set, unless the listener wants no credentials.
	Key     *apikey.Key
	Account *sso.Account
}

// callerKey is the key of the Caller in the context of a request.
type callerKey struct{}

// callerOf returns the Caller that withKey has found.
func callerOf(r *http.Request) Caller {
	c, _ := r.Context().Value(callerKey{}).(Caller)
	return c
}

// ErrLimited is an error of Keys: too many wrong keys came from that address.
var ErrLimited = errors.New("too many invalid API keys from this address; wait a minute")

// ErrToken is an error of Keys for a token of the identity provider. The caller is told its cause.
var ErrToken = errors.New("the token was refused")

// errNoKey: none was sent, or there are none.
var errNoKey = errors.New("no API key")

var errOtherSite = errors.New("cross-site requests to this API are not allowed")

// counters are of all listeners together.
type counters struct {
	requests, refused, tooLarge *metrics.Counter
	// Messages over HTTP, under VerneMQ's names.
	published, publishInvalid, publishRefused *metrics.Counter
}

func newCounters(r *metrics.Registry) counters {
	return counters{
		requests: r.Counter("http_requests", "Requests to HTTP listeners."),
		refused:  r.Counter("http_requests_refused", "HTTP requests that were refused because they had no valid API key."),
		tooLarge: r.Counter("http_requests_too_large", "HTTP requests that were refused because the body was too long, or because "+
			"the endpoint accepts no body."),

		published:      r.Counter("http_pub_published", "Messages published over HTTP."),
		publishInvalid: r.Counter("http_pub_api_error", "HTTP publish requests that were malformed."),
		publishRefused: r.Counter("http_pub_auth_error", "HTTP publish requests that a plugin refused because the client or the topic was not allowed."),
	}
}

// withErrorFormat returns a ResponseWriter that writes errors in the format of the requested API.
func withErrorFormat(w http.ResponseWriter, r *http.Request) http.ResponseWriter {
	if strings.HasPrefix(r.URL.Path, restPath) {
		return rest.JSONErrors(w)
	}
	return w
}

// site is the handler of one listener.
type site struct{ http.Handler }

// WriteError answers a request that the listener has refused before it reached the handler.
func (site) WriteError(w http.ResponseWriter, r *http.Request, status int, text string) {
	http.Error(withErrorFormat(w, r), text, status)
}

// withGuards counts requests, refuses bodies that are unexpected or too long, and adds the headers that keep
// responses out of frames and caches.
func (h *handler) withGuards(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		h.count.requests.Inc()
		w = withErrorFormat(w, r)
		header := w.Header()
		header.Set("X-Content-Type-Options", "nosniff")
		header.Set("Cache-Control", "no-store")
		header.Set("Content-Security-Policy", "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; frame-ancestors 'none'")
		switch longest := h.longestBody(r); {
		case longest == 0 && r.ContentLength != 0: // -1 is one of unknown length
			h.refuseBody(w, "this endpoint does not accept a request body")
			return
		case r.ContentLength > longest: // before it is sent
			h.refuseBody(w, fmt.Sprintf("the body is longer than %d bytes", longest))
			return
		}
		next.ServeHTTP(w, r)
	})
}

// longestBody returns how many bytes the body of a request can have.
func (h *handler) longestBody(r *http.Request) int64 {
	for prefix, longest := range h.bodies {
		if strings.HasPrefix(r.URL.Path, prefix) {
			if prefix == restPath && rest.IsForm(r) { // package rest applies the limit of the call
				return math.MaxInt64
			}
			return longest
		}
	}
	return 0
}

// refuseBody answers instead of reading a body, and closes the connection.
func (h *handler) refuseBody(w http.ResponseWriter, text string) {
	h.count.tooLarge.Inc()
	w.Header().Set("Connection", "close")
	http.Error(w, text, http.StatusRequestEntityTooLarge)
}

// refuseOtherSites refuses requests that pages of other sites make a browser send. A browser adds the
// password that it has for this address, and the first API changes things with GET.
func (h *handler) refuseOtherSites(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if site := r.Header.Get("Sec-Fetch-Site"); site == "cross-site" || site == "same-site" {
			h.count.refused.Inc()
			h.reportRefusal(r, errOtherSite)
			http.Error(w, errOtherSite.Error(), http.StatusForbidden)
			return
		}
		next.ServeHTTP(w, r)
	})
}

// findKey returns the API key of a request: a bearer token, the user name of HTTP Basic with any password or,
// without the header Authorization, the header x-api-key.
func findKey(r *http.Request) string {
	scheme, token, _ := strings.Cut(r.Header.Get("Authorization"), " ")
	switch {
	case scheme == "":
		return r.Header.Get("X-Api-Key")
	case strings.EqualFold(scheme, "Bearer"):
		return strings.TrimSpace(token)
	}
	user, _, _ := r.BasicAuth()
	return user
}

// withKey requires an API key of a scope.
func (h *handler) withKey(scope string, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		key := findKey(r)
		caller, err := Caller{}, errNoKey
		if key != "" && h.Keys != nil {
			caller, err = h.Keys.Check(r.Context(), r.RemoteAddr, key, scope)
		}
		switch {
		case err == nil:
			next.ServeHTTP(w, r.WithContext(context.WithValue(r.Context(), callerKey{}, caller)))
			return
		case errors.Is(err, ErrLimited):
			w.Header().Set("Retry-After", "60")
			http.Error(w, ErrLimited.Error(), http.StatusTooManyRequests)
		case errors.Is(err, sso.ErrUnavailable):
			http.Error(w, sso.ErrUnavailable.Error(), http.StatusServiceUnavailable)
		case errors.Is(err, ErrToken):
			w.Header().Set("WWW-Authenticate", `Bearer error="invalid_token"`)
			http.Error(w, err.Error(), http.StatusUnauthorized)
		default:
			w.Header().Set("WWW-Authenticate", `Basic realm="VerneMQ"`)
			http.Error(w, "an API key of the scope "+scope+" is needed", http.StatusUnauthorized)
		}
		h.count.refused.Inc()
		h.reportRefusal(r, err)
	})
}

// commandWords finds the noun and verb in the path of a command. Further parts may be arguments, such as
// an API key, which has 16 characters or more.
var commandWords = regexp.MustCompile(`^` + commandPath + `(/[a-z_-]{1,15}\b){1,2}`)

// reportRefusal passes a refused request to OnRefused.
func (h *handler) reportRefusal(r *http.Request, reason error) {
	if h.OnRefused == nil {
		return
	}
	route := r.Pattern
	if words := commandWords.FindString(r.URL.Path); words != "" {
		route = r.Method + " " + words
	}
	h.OnRefused(callerOf(r), r.RemoteAddr, route, reason)
}

// parseQuery returns the parameters of a request. URL.Query silently drops those that it cannot parse, and a
// request without its mountpoint or client id is about other clients.
func parseQuery(r *http.Request) (url.Values, error) {
	query, err := url.ParseQuery(r.URL.RawQuery)
	if err != nil {
		return nil, fmt.Errorf("the query is malformed: %w; encode a semicolon as %%3B and a percent sign as %%25", err)
	}
	for name, values := range query {
		if len(values) > 1 {
			return nil, fmt.Errorf("the parameter %q is given more than once", name)
		}
	}
	return query, nil
}
