// Package console implements the web console. It renders its pages on the server, and gets all their data from
// the admin API with the identity of the logged-in user. Roles and the audit log therefore work as they do for
// mqadmin.
//
// The charts are drawn by chart.go instead of a library. Chart libraries put style attributes into their SVG,
// which the Content-Security-Policy of these pages forbids and which do not adapt to dark mode. They also bring
// three megabytes of fonts and image formats.
package console

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"net/http"
	"net/url"
	"strings"
	"time"

	"google.golang.org/grpc"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin"
	"github.com/mqadmin/mqadmin/internal/admin/console/consoleurl"
	"github.com/mqadmin/mqadmin/internal/admin/doctor"
	"github.com/mqadmin/mqadmin/internal/admin/fanout"
	"github.com/mqadmin/mqadmin/internal/admin/sso"
	"github.com/mqadmin/mqadmin/internal/cluster/apikey"
)

// Path begins the paths of all pages.
const Path = consoleurl.Path

// Keys are the API keys of the cluster; *apikey.Keyring is one.
type Keys interface {
	// Check returns the key that was sent from the address remote.
	Check(remote, secret, scope string) (apikey.Key, error)
	// Find returns the key with that ID if it holds.
	Find(id, scope string) (apikey.Key, error)
	// LogOut ends a login on all members, and IsLoggedOut reports whether it was ended.
	LogOut(ctx context.Context, l apikey.Login) error
	IsLoggedOut(l apikey.Login) bool
}

// Config has the settings and collaborators of a Console.
type Config struct {
	// Keys open the console.
	Keys Keys
	// SignOn is the identity provider; optional.
	SignOn *sso.Provider
	// URL is the scheme, host and port at which browsers reach the console. It is empty if each request says that.
	URL string
	// Links has the login links of this node; optional.
	Links *Links
	// Operations has the long actions; optional.
	Operations *Operations
	// IsOpen: no login is needed, and every user is an administrator.
	IsOpen bool
	// Secret signs logins. They hold on all members that have the same one.
	Secret func() [32]byte
	// MaxAge is how long a login holds.
	MaxAge time.Duration
	// Connect returns the admin API for a caller with the address remote, host:port.
	Connect func(id admin.Identity, remote string) grpc.ClientConnInterface
	// Recorder has the data of the charts.
	Recorder *Recorder
	// OnRefused is called for refused logins and forms; optional.
	OnRefused func(admin.Refusal)
	// OnLogin is called for each login, with the address and the route of its request; optional.
	OnLogin func(id admin.Identity, remote, route string)
	Logger  *slog.Logger
}

// Console serves the pages.
type Console struct {
	Config
	mux      *http.ServeMux
	survey   doctor.Survey
	attempts attempts
	delayed  *delayedCounts
}

// New returns a Console.
func New(c Config) *Console {
	if c.Links == nil {
		c.Links = &Links{}
	}
	if c.Operations == nil {
		c.Operations = NewOperations("", nil)
	}
	s := &Console{Config: c, mux: http.NewServeMux(), attempts: newAttempts(), delayed: newDelayedCounts()}
	s.mux.Handle("GET "+assetPath, http.HandlerFunc(serveAsset))
	s.mux.HandleFunc("GET "+Path+"login", s.showLogin)
	s.mux.HandleFunc("POST "+Path+"login", s.login)
	s.mux.HandleFunc("GET "+linkPath, s.followLink)
	if c.SignOn != nil {
		s.mux.HandleFunc("GET "+signOnPath, s.beginSignOn)
		s.mux.HandleFunc("GET "+consoleurl.CallbackPath, s.finishSignOn)
	}
	for pattern, page := range s.mapPages() {
		method, path, _ := strings.Cut(pattern, " ")
		s.mux.Handle(method+" "+Path+path, s.page(page))
	}
	for path, a := range actions {
		s.mux.Handle("POST "+Path+path, s.page(s.serveAction(a)))
	}
	s.mux.Handle("GET "+Path, s.page(func(r *request) error {
		s.fail(r, http.StatusNotFound, "There is no such page.")
		return nil
	}))
	return s
}

// mapPages returns the handlers by their methods and their paths below Path.
func (s *Console) mapPages() map[string]func(*request) error {
	return map[string]func(*request) error{
		"GET {$}": s.overview, "GET nodes": s.nodes, "GET bridges": s.bridges, "GET losses": s.losses, "GET events": s.events, "GET audit": s.audit,
		"GET clients": s.clients, "GET client": s.client, "GET bans": s.bans,
		"GET topics": s.topics, "GET unmatched": s.unmatched, "GET retained": s.retained,
		"GET groups": s.groups, "GET group": s.group, "GET job": s.job, "GET kept": s.keptMessage,
		"GET find-job": s.findJob, "GET declaration": s.declaration, "GET sink": s.sink,
		"GET users": s.users, "GET user": s.user, "GET permissions": s.permissions, "GET keys": s.keys,
		"GET settings": s.settings, "GET setting": s.setting,
		"GET manual": s.manualIndex, "GET manual/{$}": s.manualIndex, "GET manual/{page}": s.manual,
		"GET messages": s.messages, "GET trace-client": s.showClientTrace, "GET trace-topic": s.showTopicTrace,
		// These are no actions, because they begin no change in the broker.
		"POST messages/subscribe": s.subscribe, "POST trace/client": s.traceClient, "POST trace/topic": s.traceTopic, "POST logout": s.logout,
		"POST operations/stop": s.stopOperation, "POST operations/dismiss": s.dismissOperation,
	}
}

// ListPages returns the paths below Path that a user who has logged in can open, as patterns of http.ServeMux.
func ListPages() (paths []string) {
	for pattern := range new(Console).mapPages() {
		if path, ok := strings.CutPrefix(pattern, "GET "); ok {
			paths = append(paths, path)
		}
	}
	return paths
}

// policy allows only the style sheet, script and requests of this origin.
const policy = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; " +
	"form-action 'self'; base-uri 'none'; frame-ancestors 'none'"

// ServeHTTP implements http.Handler.
func (s *Console) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	h := w.Header()
	h.Set("Content-Security-Policy", policy)
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Referrer-Policy", "same-origin")
	h.Set("Cache-Control", "no-store")
	if r.URL.Path == strings.TrimSuffix(Path, "/") {
		http.Redirect(w, r, Path, http.StatusSeeOther)
		return
	}
	if err := http.NewCrossOriginProtection().Check(r); err != nil {
		s.reportRefusal(r, admin.Identity{}, err)
		http.Error(w, "cross-site requests to the console are not allowed", http.StatusForbidden)
		return
	}
	if _, err := url.ParseQuery(r.URL.RawQuery); err != nil { // URL.Query would drop a part, and show another client
		http.Error(w, "the query is malformed: "+err.Error(), http.StatusBadRequest)
		return
	}
	s.mux.ServeHTTP(w, r)
}

// Reasons for refusing a form.
var (
	errNoLogin      = errors.New("the form was sent without a valid login")
	errForeignToken = errors.New("the form belongs to a different login session")
)

func (s *Console) reportRefusal(r *http.Request, id admin.Identity, reason error) {
	if s.OnRefused != nil {
		s.OnRefused(admin.Refusal{Caller: id, Remote: r.RemoteAddr, Route: r.Pattern, Reason: reason})
	}
}

func (s *Console) reportLogin(r *http.Request, id admin.Identity) {
	if s.OnLogin != nil {
		s.OnLogin(id, r.RemoteAddr, r.Pattern)
	}
}

// request is a request of a user who has logged in.
type request struct {
	*http.Request
	w    http.ResponseWriter
	id   admin.Identity
	conn grpc.ClientConnInterface
	// token is part of every form, as pages of other sites cannot read it.
	token string
	// next is set by an action after which the page of its form is of no use.
	next string
	// isConfirmed: the form is the answer to a question of the action.
	isConfirmed bool
	// browser ends when the browser has disconnected. The context of an action lasts longer.
	browser context.Context //nolint:containedctx // it is that of the HTTP request
	// onProgress is set in an operation.
	onProgress func(done, total int64)
}

func (r *request) withContext(ctx context.Context) *request {
	other := *r
	other.Request = r.WithContext(ctx)
	return &other
}

func (r *request) withForm(form url.Values) *request {
	other := r.withContext(r.Context())
	other.PostForm = form
	return other
}

// withBounds returns the request with some fields of its form replaced. A field without values is removed.
func (r *request) withBounds(bounds url.Values) *request {
	form := maps.Clone(r.PostForm)
	maps.Copy(form, bounds)
	maps.DeleteFunc(form, func(_ string, values []string) bool { return values == nil })
	return r.withForm(form)
}

// newInternalRequest returns a request that can call the admin API, but has no browser to respond to.
func newInternalRequest(ctx context.Context, conn grpc.ClientConnInterface) *request {
	return &request{Request: new(http.Request).WithContext(ctx), conn: conn}
}

// page shows a page to users who have logged in, and the login page to others.
func (s *Console) page(show func(*request) error) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		id, ok := s.identify(r)
		if !ok {
			if r.Method == http.MethodPost {
				s.reportRefusal(r, id, errNoLogin)
			}
			s.sendToLogin(w, r)
			return
		}
		req := &request{Request: r, w: w, id: id, conn: s.Connect(id, r.RemoteAddr), token: s.formToken(r, id), browser: r.Context()}
		if r.Method == http.MethodPost {
			r.Body = http.MaxBytesReader(w, r.Body, consoleurl.MaxBody)
			if err := r.ParseForm(); err != nil {
				s.fail(req, http.StatusBadRequest, "The form could not be read: "+err.Error()+".")
				return
			}
			if !isSame(r.PostForm.Get("token"), req.token) {
				s.reportRefusal(r, id, errForeignToken)
				s.fail(req, http.StatusForbidden, "This form belongs to a different login. Go back, reload the page, and try again.")
				return
			}
		}
		if err := show(req); err != nil {
			s.explain(req, err)
		}
	})
}

// showCluster returns the cluster and the names of the members that can be asked.
func (r *request) showCluster() (*pb.ShowClusterResponse, []string, error) {
	view, err := pb.NewClusterServiceClient(r.conn).ShowCluster(r.Context(), &pb.ShowClusterRequest{})
	return view, fanout.ListRunning(view), err
}

// listDownNodes returns a failure for each node that is not running.
func listDownNodes(view *pb.ShowClusterResponse) (failures []*pb.NodeFailure) {
	for _, m := range view.GetMembers() {
		if !m.GetRunning() {
			failures = append(failures, &pb.NodeFailure{Node: m.GetNode(), Message: "the node is down"})
		}
	}
	return failures
}

// sessionPage is a part of a list of sessions.
type sessionPage struct {
	Rows    []*pb.SessionRow
	Summary *pb.ShowSessionsSummary
}

// HasMore reports whether other rows follow.
func (p sessionPage) HasMore() bool { return p.Summary.GetNextPageToken() != "" }

func (r *request) showSessions(req *pb.ShowSessionsRequest) (sessionPage, error) {
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	var page sessionPage
	stream, err := pb.NewSessionServiceClient(r.conn).ShowSessions(ctx, req)
	err = fanout.ReceiveAll(stream, err, func(resp *pb.ShowSessionsResponse) {
		page.Rows = append(page.Rows, resp.GetRows()...)
		if resp.GetSummary() != nil {
			page.Summary = resp.GetSummary()
		}
	})
	return page, err
}

func requireEqual(field, value string) *pb.Filter {
	return &pb.Filter{Field: field, Operator: pb.Filter_OPERATOR_EQUAL, Value: value}
}
