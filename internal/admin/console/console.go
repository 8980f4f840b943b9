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
	"net/http"
	"net/url"
	"strings"
	"time"

	"google.golang.org/grpc"

	"github.com/mqadmin/mqadmin/internal/admin"
	"github.com/mqadmin/mqadmin/internal/cluster/apikey"
)

// Path begins the paths of all pages.
const Path = "/console/"

// MaxBody is the largest size of a form in bytes, with room for a client id and a mountpoint of 64
// KiB each in any characters.
const MaxBody = 512 << 10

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
	// Links has the login links of this node; optional.
	Links *Links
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
	Logger    *slog.Logger
}

// Console serves the pages.
type Console struct {
	Config
	mux          *http.ServeMux
	certificates cache[[]certificate]
	longQueues   cache[[]longQueue]
}

// New returns a Console.
func New(c Config) *Console {
	if c.Links == nil {
		c.Links = &Links{}
	}
	s := &Console{Config: c, mux: http.NewServeMux()}
	s.mux.Handle("GET "+assetPath, http.HandlerFunc(serveAsset))
	s.mux.HandleFunc("GET "+Path+"login", s.showLogin)
	s.mux.HandleFunc("POST "+Path+"login", s.login)
	s.mux.HandleFunc("GET "+linkPath, s.followLink)
	for pattern, page := range map[string]func(*request) error{
		"GET {$}": s.overview, "GET nodes": s.nodes, "GET losses": s.losses, "GET events": s.events, "GET audit": s.audit, "POST logout": s.logout,
		"GET clients": s.clients, "POST clients/disconnect": s.disconnectSelected,
		"GET client": s.client, "POST client/disconnect": s.disconnect, "POST client/purge": s.purge,
		"GET topics": s.topics, "GET messages": s.messages, "POST messages/publish": s.publish, "POST messages/subscribe": s.subscribe,
		"GET trace-client": s.showClientTrace, "POST trace/client": s.traceClient, "POST trace/stop": s.stopTraces,
		"GET trace-topic": s.showTopicTrace, "POST trace/topic": s.traceTopic, "GET unmatched": s.unmatched,
		"GET sink": s.sink, "POST sink/add": s.addSink, "POST sink/set": s.setSink, "POST sink/test": s.testSink, "POST sink/delete": s.deleteSink,
		"GET groups": s.groups, "GET group": s.group, "POST group/pause": s.pauseGroup, "POST group/purge": s.purgeGroup,
		"POST group/replay": s.replayDeadLetters, "POST group/discard": s.deleteDeadLetters, "POST group/move": s.moveJobs, "POST group/release": s.releaseJobs,
		"POST group/copy": s.copyHistory,
		"GET declaration": s.declaration, "POST group/add": s.addGroup, "POST group/set": s.setGroup, "POST group/delete": s.deleteGroup,
		"POST nodes/drain": s.drainNode, "POST nodes/uncordon": s.uncordonNode,
		"GET manual": s.manualIndex, "GET manual/{$}": s.manualIndex, "GET manual/{page}": s.manual,
		"GET bridges": s.bridges, "POST bridges/start": s.startBridge, "POST bridges/stop": s.stopBridge,
		"GET users": s.users, "GET user": s.user, "POST users/add": s.addUser, "POST users/password": s.setPassword, "POST users/delete": s.deleteUser,
		"POST users/set":  s.setUser,
		"GET permissions": s.permissions, "POST permissions/add": s.addRule, "POST permissions/delete": s.deleteRule,
		"GET keys": s.keys, "POST keys/create": s.createKey, "POST keys/revoke": s.revokeKey,
		"GET bans": s.bans, "POST bans/add": s.addBan, "POST bans/delete": s.deleteBan,
		"GET settings": s.settings, "GET setting": s.setting, "POST settings/set": s.changeSetting, "POST settings/reset": s.resetSetting,
	} {
		method, path, _ := strings.Cut(pattern, " ")
		s.mux.Handle(method+" "+Path+path, s.page(page))
	}
	s.mux.Handle("GET "+Path, s.page(func(r *request) error {
		s.fail(r, http.StatusNotFound, "There is no such page.")
		return nil
	}))
	return s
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

// request is a request of a user who has logged in.
type request struct {
	*http.Request
	w    http.ResponseWriter
	id   admin.Identity
	conn grpc.ClientConnInterface
	// token is part of every form, as pages of other sites cannot read it.
	token string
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
		req := &request{Request: r, w: w, id: id, conn: s.Connect(id, r.RemoteAddr), token: s.formToken(r, id)}
		if r.Method == http.MethodPost {
			r.Body = http.MaxBytesReader(w, r.Body, MaxBody)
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
