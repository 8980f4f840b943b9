package console

import (
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin"
	"github.com/mqadmin/mqadmin/internal/observe/metrics"
)

// linkVisit is a console with a new link, and a browser.
type linkVisit struct {
	*visitor
	console *Console
	keys    ring
	link    string
}

func (v linkVisit) newRequest() *http.Request {
	r := httptest.NewRequest(http.MethodGet, Path, nil)
	if v.cookie != nil {
		r.AddCookie(v.cookie)
	}
	return r
}

func (v linkVisit) open(method string) { v.send(method, v.link, nil).Body.Close() }

func TestLoginLink(t *testing.T) {
	const get = http.MethodGet
	for _, tc := range []struct {
		name       string
		steps      func(v linkVisit)
		isLoggedIn bool
	}{
		{"opened", func(v linkVisit) { v.open(get) }, true},
		{"opened from another site", func(v linkVisit) { v.header = http.Header{"Sec-Fetch-Site": {"cross-site"}}; v.open(get) }, true},
		{"checked and then opened", func(v linkVisit) { v.open(http.MethodHead); v.cookie = nil; v.open(get) }, true},
		{"login outlasts the link", func(v linkVisit) { v.open(get); time.Sleep(time.Hour - time.Second) }, true},
		{"opened in a second browser", func(v linkVisit) { v.open(get); v.cookie = nil; v.open(get) }, false},
		{"link expired", func(v linkVisit) { time.Sleep(time.Minute); v.open(get) }, false},
		{"login expired", func(v linkVisit) { v.open(get); time.Sleep(time.Hour) }, false},
		{"no token", func(v linkVisit) { v.link = linkPath; v.open(get) }, false},
		{"key deleted before", func(v linkVisit) { delete(v.keys, "guest"); v.open(get) }, false},
		{"key deleted afterwards", func(v linkVisit) { v.open(get); delete(v.keys, "guest") }, false},
		{"token as the cookie", func(v linkVisit) {
			v.cookie = &http.Cookie{Name: cookieName, Value: strings.TrimPrefix(v.link, linkPath+"?token=")}
		}, false},
		{"copy of the cookie after a logout", func(v linkVisit) {
			v.open(get)
			_ = v.console.logout(&request{Request: v.newRequest(), w: httptest.NewRecorder()})
		}, false},
	} {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				v := linkVisit{keys: keyRing()}
				v.console = New(Config{Keys: v.keys, Links: NewLinks(time.Minute, 1, metrics.New()), MaxAge: time.Hour, Logger: slog.New(slog.DiscardHandler)})
				v.visitor = &visitor{t: t, h: v.console}
				v.link, _, _ = v.console.Links.Create(admin.KeyIdentity(v.keys["guest"]), false)
				tc.steps(v)
				if id, ok := v.console.identify(v.newRequest()); ok != tc.isLoggedIn || ok && id.Role != pb.Role_ROLE_VIEWER {
					t.Errorf("logged in: %v, as %+v", ok, id)
				}
			})
		})
	}
}

func TestLoginLinksAreLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		links := NewLinks(time.Minute, 1, metrics.New())
		for _, step := range []struct {
			after             time.Duration
			dryRun, isRefused bool
		}{{0, true, false}, {0, false, false}, {0, false, true}, {time.Minute, false, false}} {
			time.Sleep(step.after)
			if _, _, err := links.Create(admin.Identity{}, step.dryRun); (err != nil) != step.isRefused {
				t.Errorf("%+v: %v", step, err)
			}
		}
	})
}
