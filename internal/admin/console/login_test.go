package console

import (
	"net/http"
	"net/url"
	"slices"
	"testing"

	"github.com/mqadmin/mqadmin/internal/admin"
)

func TestEndedLoginSaysWhy(t *testing.T) {
	for cookie, want := range map[string]string{"OFALINK": "until that node restarts", "of.a.key": "Its key has expired or was revoked"} {
		_, page := (&visitor{t: t, h: newConsole(&api{}, keyRing(), 1), cookie: &http.Cookie{Name: cookieName, Value: cookie}}).page("login")
		expectOnPage(t, page, want)
	}
}

func TestLinkFromAnotherSiteGetsAChanceToSendItsCookie(t *testing.T) {
	v := &visitor{t: t, h: newConsole(&api{}, keyRing(), 1), header: http.Header{"Sec-Fetch-Site": {"cross-site"}}}
	if got := v.send(http.MethodGet, Path+"nodes", nil).Header.Get("Refresh"); got != "0; url="+Path+"login?next=%2Fconsole%2Fnodes" {
		t.Errorf("the browser is sent on with %q", got)
	}
}

func TestLoginsAreReported(t *testing.T) {
	c := newConsole(&api{}, keyRing(), 1)
	var routes []string
	c.OnLogin = func(_ admin.Identity, _, route string) { routes = append(routes, route) }
	for _, key := range []string{"wrong", "boss"} {
		(&visitor{t: t, h: c}).send(http.MethodPost, Path+"login", url.Values{"key": {key}})
	}
	if !slices.Equal(routes, []string{"POST " + Path + "login"}) {
		t.Errorf("got %q", routes)
	}
}
