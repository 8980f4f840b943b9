package lua

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"

	gopher "github.com/yuin/gopher-lua"

	"github.com/mqadmin/mqadmin/internal/base/outbound"
	"github.com/mqadmin/mqadmin/internal/plugin/lua/value"
)

const httpTimeout = 5 * time.Second

// newTransport has the settings of http.DefaultTransport, but its own connections, which can therefore end with the Engine.
func newTransport() *http.Transport { return http.DefaultTransport.(*http.Transport).Clone() }

// newClient returns the client of all scripts. It follows no redirects.
func newClient(t http.RoundTripper) *http.Client {
	return &http.Client{
		Transport: t, Timeout: httpTimeout,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
}

// http has a function for each method: f(pool, url[, body][, headers]).
func (st *state) http() map[string]gopher.LGFunction {
	return map[string]gopher.LGFunction{
		"ensure_pool": func(L *gopher.LState) int { // connections are kept for all scripts
			L.CheckTable(1)
			L.Push(gopher.LTrue)
			return 1
		},
		"get":    func(L *gopher.LState) int { return st.request(http.MethodGet) },
		"delete": func(L *gopher.LState) int { return st.request(http.MethodDelete) },
		"post":   func(L *gopher.LState) int { return st.request(http.MethodPost) },
		"put":    func(L *gopher.LState) int { return st.request(http.MethodPut) },
		"body": func(L *gopher.LState) int { // the ref of a response is its body
			L.Push(gopher.LString(value.CheckString(L, 1)))
			return 1
		},
	}
}

// request makes a request and returns {status, headers, ref}, or false.
func (st *state) request(method string) int {
	L := st.L
	request, err := newRequest(L, method)
	if err != nil {
		return st.noAnswer(method, outbound.Route{}, err)
	}
	var status int
	var header http.Header
	var body string
	st.Wait(func() { status, header, body, err = st.script.engine.fetch(request.WithContext(L.Context())) })
	if err != nil {
		return st.noAnswer(method, outbound.FindRoute(st.script.engine.http.Transport, request.URL), err)
	}
	st.Grow(len(body))
	response := st.object(3)
	response.number("status", status)
	response.RawSetString("headers", st.headers(header))
	response.text("ref", body)
	L.Push(response.LTable)
	return 1
}

// newRequest builds a request from the arguments pool, url, body and headers.
func newRequest(L *gopher.LState, method string) (*http.Request, error) {
	address, body, headers := value.CheckString(L, 2), L.Get(3), L.Get(4)
	if L.GetTop() == 3 && (method == http.MethodGet || method == http.MethodDelete) && body.Type() == gopher.LTTable {
		body, headers = gopher.LNil, body
	}
	text, contentType := "", "application/octet-stream"
	if form, ok := body.(*gopher.LTable); ok {
		values := url.Values{}
		form.ForEach(func(k, v gopher.LValue) { values.Add(value.Text(k), value.Text(v)) })
		text, contentType = values.Encode(), "application/x-www-form-urlencoded"
	} else if value.IsText(body) {
		text = value.Text(body)
	}
	request, err := http.NewRequest(method, address, strings.NewReader(text))
	if err != nil {
		return nil, err
	}
	if text != "" {
		request.Header.Set("Content-Type", contentType)
	}
	if t, ok := headers.(*gopher.LTable); ok {
		t.ForEach(func(k, v gopher.LValue) { request.Header.Set(value.Text(k), value.Text(v)) })
	}
	request.Host = cmp.Or(request.Header.Get("Host"), request.Host) // net/http ignores the header
	return request, nil
}

// headers returns the headers of a response; of a repeated one the last. A script looks a name up as its server spells
// it, and net/http does not keep that spelling, so the table ignores letter case.
func (st *state) headers(header http.Header) *gopher.LTable {
	t := st.object(len(header))
	for name, values := range header {
		t.text(name, values[len(values)-1])
	}
	meta := st.object(1)
	meta.RawSetString("__index", st.L.NewFunction(func(L *gopher.LState) int {
		L.Push(t.RawGetString(http.CanonicalHeaderKey(value.Text(L.Get(2)))))
		return 1
	}))
	t.Metatable = meta.LTable
	return t.LTable
}

// fetch makes a request and reads the whole response, so that no connection stays open for a script.
func (e *Engine) fetch(r *http.Request) (status int, header http.Header, body string, err error) {
	response, err := e.http.Do(r)
	if err != nil {
		return 0, nil, "", err
	}
	defer response.Body.Close()
	var b strings.Builder
	limit := e.config.Load().Memory / 4
	n, err := io.Copy(&b, io.LimitReader(response.Body, limit+1))
	if n > limit {
		err = fmt.Errorf("the response exceeds %d bytes, a quarter of vmq_diversity.max_state_memory", limit)
	}
	return response.StatusCode, response.Header, b.String(), err
}

// noAnswer is false for the script and a line for the operator. An address may hold a
// password.
func (st *state) noAnswer(method string, route outbound.Route, err error) int {
	if e, ok := errors.AsType[*url.Error](err); ok {
		err = e.Err
	}
	err = route.Annotate(err)
	if more, ok := st.script.repeats.admitLogLine("http" + err.Error()); ok {
		st.script.log.Warn("an HTTP request of a script failed", "method", method, "error", err, "repeated", more)
	}
	st.L.Push(gopher.LFalse)
	return 1
}
