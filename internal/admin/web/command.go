package web

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"

	"google.golang.org/grpc"

	"github.com/mqadmin/mqadmin/internal/admin/rest"
)

// commandPath begins the paths of vmq-admin's lines.
const commandPath = "/api/v1"

func (h *handler) commandRoutes() (map[string]http.Handler, error) {
	if h.Commands == nil || h.Connect == nil {
		return nil, nil
	}
	return map[string]http.Handler{
		"GET " + commandPath + "/":     http.HandlerFunc(h.command),
		"OPTIONS " + commandPath + "/": http.HandlerFunc(preflight),
	}, nil
}

// preflight answers the request that browsers send before that of a script, as VerneMQ does.
func preflight(w http.ResponseWriter, _ *http.Request) {
	header := w.Header()
	header.Set("Access-Control-Max-Age", "1728000")
	header.Set("Access-Control-Allow-Methods", "HEAD, GET")
	header.Set("Access-Control-Allow-Headers", "content-type, authorization")
	header.Set("Access-Control-Allow-Origin", "*")
}

// Commands runs a line of vmq-admin on a connection to the admin API, and writes its result to out as
// JSON. Its errors are a CommandError.
type Commands func(ctx context.Context, conn grpc.ClientConnInterface, words []string, out io.Writer) error

// CommandError is the failure of a command.
type CommandError interface {
	error
	// Hint is the remedy; it may be empty.
	Hint() string
	// HTTPStatus is 200 if the command was valid and has failed, as in VerneMQ.
	HTTPStatus() int
	// IsPartial reports whether the command has written its result, in which some members or items are missing.
	IsPartial() bool
	// IsForbidden reports whether the command, or one of its flags, is not available over HTTP.
	IsForbidden() bool
}

// command runs one line for as long as it takes.
func (h *handler) command(w http.ResponseWriter, r *http.Request) {
	words, err := commandLine(r.URL)
	if err != nil {
		h.alert(w, http.StatusBadRequest, err.Error())
		return
	}
	control := http.NewResponseController(w)
	_ = control.SetReadDeadline(time.Time{}) // a recorder has none
	_ = control.SetWriteDeadline(time.Time{})
	result := rest.NewBody(w)
	err = h.Commands(r.Context(), h.Connect(callerOf(r), r.RemoteAddr), words, result)
	failure, isTyped := errors.AsType[CommandError](err)
	switch {
	case err == nil && result.IsEmpty():
		h.write(w, http.StatusOK, []string{})
	case err == nil:
		result.Send()
	case !isTyped:
		result.Discard()
		h.alert(w, http.StatusInternalServerError, err.Error())
	case failure.IsPartial() && !result.IsEmpty(), failure.HTTPStatus() == http.StatusOK && result.IsComplete():
		w.Header().Set("Warning", `199 - `+quoted(failure.Error()))
		result.Send()
	default:
		result.Discard()
		if failure.IsForbidden() {
			h.reportRefusal(r, failure)
		}
		h.alert(w, failure.HTTPStatus(), failure.Error(), failure.Hint())
	}
}

// quoted is a text as headers have it.
func quoted(s string) string {
	b, _ := json.Marshal(strings.ToValidUTF8(s, "")) // a string always has a JSON form
	return string(b)
}

// aliases are VerneMQ's short paths: the noun that they stand for, and its verb if the
// path names none.
var aliases = map[string][2]string{
	"cluster": {"cluster", "show"}, "sessions": {"session", "show"}, "listeners": {"listener", "show"}, "plugins": {"plugin", "show"},
}

// commandLine returns the words of a command: those of the path, then the parameters of the query
// in their order.
func commandLine(u *url.URL) ([]string, error) {
	var words []string
	for part := range strings.SplitSeq(strings.TrimPrefix(u.EscapedPath(), commandPath), "/") {
		word, err := url.PathUnescape(part)
		if err != nil {
			return nil, err
		}
		if word != "" {
			words = append(words, word)
		}
	}
	if len(words) > 0 {
		if alias, ok := aliases[words[0]]; ok {
			if words[0] = alias[0]; len(words) == 1 {
				words = append(words, alias[1])
			}
		}
	}
	for part := range strings.SplitSeq(u.RawQuery, "&") {
		if part == "" {
			continue
		}
		word, err := url.QueryUnescape(part)
		if err != nil {
			return nil, err
		}
		words = append(words, word)
	}
	return words, nil
}

// element is a part of an answer in VerneMQ's JSON.
type element struct {
	Type  string    `json:"type"`
	Text  string    `json:"text,omitempty"`
	Alert []element `json:"alert,omitempty"`
}

// alert writes errors in the form of vmq-admin with --format=json.
func (h *handler) alert(w http.ResponseWriter, status int, texts ...string) {
	e := element{Type: "alert"}
	for _, text := range texts {
		if text != "" {
			e.Alert = append(e.Alert, element{Type: "text", Text: text})
		}
	}
	h.write(w, status, e)
}

// restPath begins the paths of the REST API.
const restPath = rest.Prefix + "/"

func (h *handler) restRoutes() (map[string]http.Handler, error) {
	if h.Connect == nil {
		return nil, nil
	}
	return rest.Handlers(func(r *http.Request) grpc.ClientConnInterface { return h.Connect(callerOf(r), r.RemoteAddr) })
}

// fail answers with an error of the admin API.
func (h *handler) fail(w http.ResponseWriter, err error) { rest.WriteError(w, err) }
