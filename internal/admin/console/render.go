package console

import (
	"bytes"
	"crypto/rand"
	"crypto/sha256"
	"embed"
	"encoding/hex"
	"errors"
	"html/template"
	"mime"
	"net/http"
	"net/url"
	"path"
	"slices"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/display"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/mqtt/topic"
)

//go:embed assets
var assets embed.FS

const assetPath = Path + "assets/"

// assetURL names a file by its content too, so that browsers may keep it.
func assetURL(name string) string {
	b, err := assets.ReadFile("assets/" + name)
	if err != nil {
		return ""
	}
	sum := sha256.Sum256(b)
	return assetPath + name + "?v=" + hex.EncodeToString(sum[:6])
}

// serveAsset serves style sheet, script and icon.
func serveAsset(w http.ResponseWriter, r *http.Request) {
	name := strings.TrimPrefix(r.URL.Path, assetPath)
	b, err := assets.ReadFile("assets/" + name)
	if err != nil || path.Ext(name) == ".html" {
		http.NotFound(w, r)
		return
	}
	w.Header().Set("Content-Type", mime.TypeByExtension(path.Ext(name)))
	w.Header().Set("Cache-Control", "public, max-age=31536000, immutable")
	_, _ = w.Write(b) // the reader may be gone
}

// pages are the templates by name, each in the layout. Each is parsed at its first use, because parsing all would delay every start.
var pages = parsePages(
	"login", "error", "payload", "overview", "clients", "client", "topics", "messages", "nodes", "bridges", "losses", "events",
	"trace-client", "trace-topic", "unmatched", "sink", "find-job", "job",
	"users", "user", "permissions", "keys", "bans", "settings", "setting", "audit", "groups", "group", "group_history", "declaration", "manual",
)

func parsePages(names ...string) map[string]func() *template.Template {
	out := map[string]func() *template.Template{}
	for _, name := range names {
		out[name] = sync.OnceValue(func() *template.Template {
			return template.Must(template.New("layout.html").Funcs(functions).ParseFS(assets, "assets/layout.html", "assets/parts.html", "assets/actions.html",
				"assets/"+name+".html"))
		})
	}
	return out
}

// layout has the common data of all pages.
type layout struct {
	Title string
	// Page is the name of the page's template.
	Page string
	// User is the user who has logged in, with the role Role; both are empty without a login.
	User, Role string
	// IsOpen: no login is needed.
	IsOpen           bool
	CanAct, CanAdmin bool
	Token            string
	// URL is the address of the page. Nonce tells its forms from those of an earlier visit.
	URL, Nonce string
	Time       time.Time
	// Result is nil unless the page answers a form.
	Result *result
	// Operations are the long actions that concern the page.
	Operations []operationState
	// Body is the data of the page's own template.
	Body any
}

// render writes a page.
func (s *Console) render(r *request, code int, name, title string, body any) {
	l := layout{
		Title: title, Page: name, User: r.id.Name, IsOpen: s.IsOpen, Token: r.token, Body: body,
		URL: r.URL.RequestURI(), Nonce: rand.Text(), Time: time.Now(),
		CanAct: r.id.Role >= pb.Role_ROLE_OPERATOR, CanAdmin: r.id.Role >= pb.Role_ROLE_ADMIN,
	}
	if r.id.Role != pb.Role_ROLE_UNSPECIFIED {
		l.Role = strings.ToLower(strings.TrimPrefix(r.id.Role.String(), "ROLE_"))
	}
	l.Operations = s.Operations.listFor(name, r.URL.Query().Get("name"))
	l.Result, _ = r.Context().Value(resultKey{}).(*result)
	b := pageBuffer{err: r.Context().Err}
	err := pages[name]().Execute(&b, l)
	if err == nil && l.Result != nil {
		code, err = statusOfError(l.Result.err), l.Result.restoreForm(&b.page, r.PostForm)
	}
	if b.err() != nil {
		panic(http.ErrAbortHandler) // a browser that still reads must not take an incomplete page for the whole
	}
	if err != nil {
		s.Logger.Error("cannot render a console page", "page", name, "error", err)
		http.Error(r.w, "cannot render the page; see the broker's log for details", http.StatusInternalServerError)
		return
	}
	r.w.Header().Set("Content-Type", "text/html; charset=utf-8")
	r.w.WriteHeader(code)
	_, _ = b.page.WriteTo(r.w) // fails when the browser has disconnected
}

// pageBuffer collects a page, and stops the template when the browser has disconnected.
type pageBuffer struct {
	page bytes.Buffer
	err  func() error // of the request's context
}

// Write implements io.Writer.
func (b *pageBuffer) Write(p []byte) (int, error) {
	if err := b.err(); err != nil {
		return 0, err
	}
	return b.page.Write(p)
}

// fail shows that a request cannot be served.
func (s *Console) fail(r *request, code int, text string) {
	s.render(r, code, "error", http.StatusText(code), text)
}

// statusOf maps errors of the admin API to the HTTP status. All others are 500.
var statusOf = map[codes.Code]int{
	codes.InvalidArgument: http.StatusBadRequest, codes.Unauthenticated: http.StatusUnauthorized, codes.PermissionDenied: http.StatusForbidden,
	codes.NotFound: http.StatusNotFound, codes.FailedPrecondition: http.StatusConflict, codes.Aborted: http.StatusConflict,
	codes.AlreadyExists: http.StatusConflict, codes.Unimplemented: http.StatusNotImplemented,
	codes.ResourceExhausted: http.StatusTooManyRequests, codes.Unavailable: http.StatusServiceUnavailable,
	codes.DeadlineExceeded: http.StatusGatewayTimeout, codes.OK: http.StatusOK,
}

// statusOfError is the HTTP status of an error of the admin API or of a form.
func statusOfError(err error) int {
	if _, isMistake := errors.AsType[*groupinfo.FieldError](err); isMistake {
		return http.StatusBadRequest
	}
	if code, ok := statusOf[status.Code(err)]; ok {
		return code
	}
	return http.StatusInternalServerError
}

// messageOf is the text of an error of the admin API; empty for none.
func messageOf(err error) string { return status.Convert(err).Message() }

// describeError returns the text of an error for a page; empty for none.
func describeError(err error) string {
	return display.Name(sentence(reword(labelField(messageOf(err), findField(err)))))
}

// separateMistake returns the text of an error that the user's input has caused, so that the page can show it next to
// the form. It returns any other error unchanged.
func separateMistake(err error) (string, error) {
	if statusOfError(err) == http.StatusBadRequest {
		return describeError(err), nil
	}
	return "", err
}

// explain shows an error of the admin API.
func (s *Console) explain(r *request, err error) {
	s.fail(r, statusOfError(err), describeError(err))
}

// sentence writes an error's text as one. A name at its beginning stays as it is.
func sentence(text string) string {
	if text == "" {
		return text
	}
	word, _, _ := strings.Cut(text, " ")
	if !strings.ContainsFunc(word, func(r rune) bool { return r < 'a' || r > 'z' }) {
		text = strings.ToUpper(text[:1]) + text[1:]
	}
	return strings.TrimSuffix(text, ".") + "."
}

// tab is a link to a page in the bar above all.
type tab struct {
	Label, URL string
	IsCurrent  bool
}

// tabOf makes a tab that is current on each of the given pages.
func tabOf(label, url, current string, pages ...string) tab {
	return tab{label, url, slices.Contains(pages, current)}
}

// option is a choice in a form.
type option struct {
	Value, Label string
	IsChosen     bool
}

// optionsOf makes choices of values and labels in turn.
func optionsOf(chosen string, texts ...string) []option {
	var out []option
	for i := 0; i+1 < len(texts); i += 2 {
		out = append(out, option{texts[i], texts[i+1], texts[i] == chosen})
	}
	return out
}

// listNodeOptions returns the choices of a node filter. The chosen node is among them even if it has left the cluster.
func listNodeOptions(view *pb.ShowClusterResponse, chosen string) []option {
	choices := []option{{"", "All nodes", chosen == ""}}
	for _, m := range view.GetMembers() {
		choices = append(choices, option{m.GetNode(), m.GetNode(), m.GetNode() == chosen})
	}
	if !slices.ContainsFunc(choices, func(o option) bool { return o.IsChosen }) {
		choices = append(choices, option{chosen, display.Name(chosen), true})
	}
	return choices
}

// describeFailure returns why a node did not respond, without repeating the node's name.
func describeFailure(f *pb.NodeFailure) string {
	return display.Name(strings.TrimPrefix(f.GetMessage(), f.GetNode()+" cannot be reached: "))
}

// innerFilter is a filter without $share and the group.
func innerFilter(filter string) string {
	_, inner, _ := topic.SplitShare(filter)
	return inner
}

func groupOf(filter string) string {
	group, _, _ := topic.SplitShare(filter)
	return group
}

func roleName(r pb.MemberRole) string {
	if r == pb.MemberRole_MEMBER_ROLE_UNSPECIFIED {
		return "–"
	}
	return strings.ReplaceAll(strings.ToLower(strings.TrimPrefix(r.String(), "MEMBER_ROLE_")), "_", "-")
}

// hasTopics reports whether the session of these rows has subscriptions. A session without any has
// a row without a topic.
func hasTopics(p sessionPage) bool { return len(p.Rows) > 0 && p.Rows[0].Topic != nil }

// pagePart gives a template both the page and a value.
type pagePart struct {
	Page  layout
	Value any
}

func onPage(page layout, value any) pagePart { return pagePart{page, value} }

// badge is a state with the class of its colour.
type badge struct{ Text, Class string }

// pageURL returns the address of a page. A parameter replaces an earlier one of the same name, and empty ones are left out.
func pageURL(page string, namesAndValues ...string) string {
	v := url.Values{}
	for i := 0; i+1 < len(namesAndValues); i += 2 {
		if v.Set(namesAndValues[i], namesAndValues[i+1]); namesAndValues[i+1] == "" {
			v.Del(namesAndValues[i])
		}
	}
	if len(v) == 0 {
		return Path + page
	}
	return Path + page + "?" + v.Encode()
}

// linkPages returns the addresses of the first and the next page of a list, given the tokens of the current and the
// next page. An address is empty if there is no such page to go to.
func linkPages(page, currentToken, nextToken string, namesAndValues ...string) (first, next string) {
	if currentToken != "" {
		first = pageURL(page, namesAndValues...)
	}
	if nextToken != "" {
		next = pageURL(page, append(namesAndValues, "page", nextToken)...)
	}
	return first, next
}

// addParameter returns an address with one more parameter.
func addParameter(address, name, value string) string {
	separator := "?"
	if u, err := url.Parse(address); err == nil && u.RawQuery != "" {
		separator = "&"
	}
	return address + separator + name + "=" + url.QueryEscape(value)
}

func (r *request) redirect(address string) error {
	http.Redirect(r.w, r.Request, address, http.StatusSeeOther)
	return nil
}
