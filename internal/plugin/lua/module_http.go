package lua

import (
	"errors"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"

	gopher "github.com/yuin/gopher-lua"

	"github.com/mqadmin/mqadmin/internal/plugin/lua/value"
)

const (
	httpTimeout = 5 * time.Second
	maxBody     = 16 << 20 // bytes of an answer
)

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
		"body": func(L *gopher.LState) int {
			body, ok := L.CheckUserData(1).Value.(*httpBody)
			if !ok {
				L.ArgError(1, "want the ref of an answer")
			}
			L.Push(gopher.LString(*body))
			return 1
		},
	}
}

// httpBody is the ref of an answer. It was read with the answer, so that a script that does
// not ask for it leaves no connection open.
type httpBody string

// Size is for the measure of a state.
func (b *httpBody) Size() int { return len(*b) }

func (st *state) request(method string) int {
	L := st.L
	address, body, headers := value.CheckString(L, 2), L.Get(3), L.Get(4)
	if L.GetTop() == 3 && (method == http.MethodGet || method == http.MethodDelete) {
		if _, isTable := body.(*gopher.LTable); isTable { // headers, without a body
			body, headers = gopher.LNil, body
		}
	}
	kind := ""
	if form, ok := body.(*gopher.LTable); ok {
		values := url.Values{}
		form.ForEach(func(k, v gopher.LValue) { values.Add(value.Text(k), value.Text(v)) })
		body, kind = gopher.LString(values.Encode()), "application/x-www-form-urlencoded"
	}
	request, err := http.NewRequest(method, address, strings.NewReader(gopher.LVAsString(body)))
	if err != nil {
		return st.noAnswer(method, err)
	}
	if kind != "" {
		request.Header.Set("Content-Type", kind)
	}
	if t, ok := headers.(*gopher.LTable); ok {
		t.ForEach(func(k, v gopher.LValue) { request.Header.Set(value.Text(k), value.Text(v)) })
	}
	var status int
	var header http.Header
	var data []byte
	st.Wait(func() { status, header, data, err = st.script.engine.fetch(request.WithContext(L.Context())) })
	if err != nil {
		return st.noAnswer(method, err)
	}
	st.Grow(len(data))
	ref := L.NewUserData()
	ref.Value = new(httpBody(data))
	received := st.object(len(header))
	for name, values := range header {
		received.text(name, strings.Join(values, ", "))
	}
	answer := st.object(3)
	answer.number("status", status)
	answer.RawSetString("headers", received.LTable)
	answer.RawSetString("ref", ref)
	L.Push(answer.LTable)
	return 1
}

// fetch makes a request and reads the whole answer.
func (e *Engine) fetch(r *http.Request) (status int, header http.Header, body []byte, err error) {
	response, err := e.http.Do(r)
	if err != nil {
		return 0, nil, nil, err
	}
	defer response.Body.Close()
	body, err = io.ReadAll(io.LimitReader(response.Body, maxBody+1))
	if err == nil && len(body) > maxBody {
		err = errors.New("the answer has more than 16 MB")
	}
	return response.StatusCode, response.Header, body, err
}

// noAnswer is false for the script and a line for the operator. An address may hold a
// password.
func (st *state) noAnswer(method string, err error) int {
	if e, ok := errors.AsType[*url.Error](err); ok {
		err = e.Err
	}
	if more, ok := st.script.repeats.claimLogLine("http" + err.Error()); ok {
		st.script.log.Warn("an HTTP request of a script failed", "method", method, "error", err, "repeated", more)
	}
	st.L.Push(gopher.LFalse)
	return 1
}
