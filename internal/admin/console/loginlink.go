package console

import (
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"sync"
	"time"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
	"github.com/mqadmin/mqadmin/internal/cluster/apikey"
	"github.com/mqadmin/mqadmin/internal/observe/metrics"
)

// linkPath is the page that login links lead to.
const linkPath = Path + "enter"

var errLinkInvalid = errors.New("the login link is unknown, has expired, or was already used")

// Links has the login links of one node, and the logins that were made with them. They are only in its memory. A link therefore
// works without a majority, when the console is needed most, and no other node can accept it a second time.
type Links struct {
	lifetime time.Duration
	limit    int
	refused  *metrics.Counter

	mu     sync.Mutex // guards grants
	grants map[grantKey]grant
}

// grantKind keeps the secret of a link from being used as a cookie, and the reverse.
type grantKind int

const (
	unusedLink grantKind = iota
	linkLogin
)

// grantKey has the hash of a secret, so that the time of a look-up says nothing about the secret.
type grantKey struct {
	kind grantKind
	hash [sha256.Size]byte
}

func newGrantKey(kind grantKind, secret string) grantKey {
	return grantKey{kind, sha256.Sum256([]byte(secret))}
}

type grant struct {
	id      admin.Identity
	expires time.Time
}

func (g grant) isValid() bool { return time.Now().Before(g.expires) }

// NewLinks returns Links that expire after lifetime. limit applies to unused links and logins together.
func NewLinks(lifetime time.Duration, limit int, registry *metrics.Registry) *Links {
	return &Links{
		lifetime: lifetime, limit: limit, grants: map[grantKey]grant{},
		refused: registry.Counter("console_links_full", "Login links for the console that were not created because console.max_links was reached."),
	}
}

// Create returns the path and query of a new link for id, and its expiry. A dry run returns only the error.
func (l *Links) Create(id admin.Identity, dryRun bool) (target string, expires time.Time, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	maps.DeleteFunc(l.grants, func(_ grantKey, g grant) bool { return !g.isValid() })
	if len(l.grants) >= l.limit {
		l.refused.Inc()
		return "", expires, apierror.New(pb.ErrorReason_ERROR_REASON_LIMIT_REACHED,
			fmt.Sprintf("this node has %d login links, the limit set by console.max_links; log in with an API key", l.limit), "limit", "console.max_links")
	}
	if dryRun {
		return "", expires, nil
	}
	secret, expires := rand.Text(), time.Now().Add(l.lifetime)
	l.grants[newGrantKey(unusedLink, secret)] = grant{id, expires}
	return linkPath + "?token=" + secret, expires, nil
}

// redeem replaces a link with a login, and returns the value of its cookie.
func (l *Links) redeem(secret string, maxAge time.Duration) (cookie string, id admin.Identity, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	key := newGrantKey(unusedLink, secret)
	link := l.grants[key]
	if !link.isValid() {
		return "", id, false
	}
	delete(l.grants, key)
	cookie = rand.Text()
	l.grants[newGrantKey(linkLogin, cookie)] = grant{link.id, time.Now().Add(maxAge)}
	return cookie, link.id, true
}

func (l *Links) findLogin(cookie string) (admin.Identity, bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	login := l.grants[newGrantKey(linkLogin, cookie)]
	return login.id, login.isValid()
}

func (l *Links) deleteLogin(cookie string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.grants, newGrantKey(linkLogin, cookie))
}

// followLink logs a browser in, and sends it on, so that the link does not stay in its address bar.
func (s *Console) followLink(w http.ResponseWriter, r *http.Request) {
	if r.Method == http.MethodHead { // a program that checks links must not use this one up
		return
	}
	cookie, id, ok := s.Links.redeem(r.URL.Query().Get("token"), s.MaxAge)
	if !ok || !s.hasValidCredentials(id) {
		s.reportRefusal(r, id, errLinkInvalid)
		s.writeLogin(w, r, http.StatusUnauthorized, loginPage{Next: Path, Error: "This link has expired, was already used, or is for another node."})
		return
	}
	s.reportLogin(r, id)
	s.setCookie(w, r, cookie, int(s.MaxAge/time.Second))
	if r.Header.Get("Sec-Fetch-Site") == "cross-site" { // as from a web terminal
		continueFromOtherSite(w, "You are logged in.", Path)
		return
	}
	http.Redirect(w, r, Path, http.StatusSeeOther)
}

// identifyByLink returns the identity of a request whose login was made with a link.
func (s *Console) identifyByLink(r *http.Request) (admin.Identity, bool) {
	c, err := r.Cookie(cookieName)
	if err != nil {
		return admin.Identity{}, false
	}
	id, ok := s.Links.findLogin(c.Value)
	return id, ok && s.hasValidCredentials(id)
}

// hasValidCredentials reports whether the API key or the token of an identity, if it has one, still grants the same role.
func (s *Console) hasValidCredentials(id admin.Identity) bool {
	if id.Account != nil {
		return s.SignOn.CheckAccount(*id.Account) == nil
	}
	if id.Key == nil {
		return true
	}
	current, err := s.Keys.Find(id.Key.ID(), apikey.Management)
	return err == nil && current.Role == id.Key.Role
}

func (s *Console) endLinkLogin(r *http.Request) {
	if c, err := r.Cookie(cookieName); err == nil {
		s.Links.deleteLogin(c.Value)
	}
}
