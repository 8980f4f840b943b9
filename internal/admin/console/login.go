package console

import (
	"context"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin"
	"github.com/mqadmin/mqadmin/internal/admin/console/consoleurl"
	"github.com/mqadmin/mqadmin/internal/admin/fanout"
	"github.com/mqadmin/mqadmin/internal/cluster/apikey"
)

// cookieName is the cookie of a login.
const cookieName = "mqadmin_console"

var errWorkerKey = errors.New("a key with the role worker cannot log in to the console")

// identify returns the identity of a request: that of the API key, the link or the account of the login, or else of a client
// certificate with a role.
func (s *Console) identify(r *http.Request) (admin.Identity, bool) {
	if s.IsOpen {
		return admin.Identity{Name: "HTTP without an API key", Role: pb.Role_ROLE_ADMIN}, true
	}
	if login, ok := s.loginOf(r); ok {
		return admin.KeyIdentity(login.Key), true
	}
	if id, ok := s.identifyByLink(r); ok {
		return id, true
	}
	if id, err := s.identifyByAccount(r); err == nil {
		return id, true
	}
	if r.TLS != nil && len(r.TLS.VerifiedChains) > 0 {
		id := admin.CertificateIdentity(r.TLS.PeerCertificates[0])
		return id, id.Role != pb.Role_ROLE_UNSPECIFIED
	}
	return admin.Identity{}, false
}

// sign returns a signature of texts that only members of the cluster can make.
func (s *Console) sign(texts ...string) string {
	secret := s.Secret()
	mac := hmac.New(sha256.New, secret[:])
	for _, t := range texts {
		mac.Write([]byte(strconv.Itoa(len(t)) + ":" + t))
	}
	return hex.EncodeToString(mac.Sum(nil))
}

func isSame(a, b string) bool { return hmac.Equal([]byte(a), []byte(b)) }

// cookieOf returns the value of a new login's cookie: the key's ID, the end in Unix seconds with a random
// text that makes the login unique, and the signature of both.
func (s *Console) cookieOf(k apikey.Key, ends time.Time) string {
	end := strconv.FormatInt(ends.Unix(), 10) + "-" + rand.Text()
	return k.ID() + "." + end + "." + s.sign("login", string(k.Hash[:]), end)
}

// loginOf returns the login of a request if it is valid. It ends with its time, with a logout, and when
// its key is deleted or expires.
func (s *Console) loginOf(r *http.Request) (apikey.Login, bool) {
	c, err := r.Cookie(cookieName)
	if err != nil {
		return apikey.Login{}, false
	}
	parts := strings.Split(c.Value, ".")
	if len(parts) != 3 {
		return apikey.Login{}, false
	}
	seconds, _, _ := strings.Cut(parts[1], "-")
	end, err := strconv.ParseInt(seconds, 10, 64)
	if err != nil || time.Now().Unix() >= end {
		return apikey.Login{}, false
	}
	k, err := s.Keys.Find(parts[0], apikey.Management)
	login := apikey.Login{Key: k, Cookie: c.Value, Expires: time.Unix(end, 0)}
	return login, err == nil && k.Role != apikey.Worker && isSame(parts[2], s.sign("login", string(k.Hash[:]), parts[1])) && !s.Keys.IsLoggedOut(login)
}

// formToken is the token of the forms that a request's sender gets.
func (s *Console) formToken(r *http.Request, id admin.Identity) string {
	login := ""
	if c, err := r.Cookie(cookieName); err == nil {
		login = c.Value
	}
	if id.Account != nil && strings.HasPrefix(login, accountPrefix) { // that cookie is a secret of all nodes, also with a short distributed_cookie
		return fmt.Sprintf("%x", sha256.Sum256([]byte("form "+login)))
	}
	return s.sign("form", id.Name, login)
}

// loginPage has the data of the login template.
type loginPage struct {
	Next, Error string
	// Ended says why an earlier login does not work any more.
	Ended string
	// Certificate names one that was sent and has no role.
	Certificate string
	// SignOn is the address at which a sign-in with an account begins. It is empty without an identity provider.
	SignOn, SignOnError string
}

// sendToLogin asks a person to log in, and then returns to the page.
func (s *Console) sendToLogin(w http.ResponseWriter, r *http.Request) {
	target := Path + "login"
	if r.Method == http.MethodGet && r.URL.Path != Path {
		target += "?next=" + url.QueryEscape(r.URL.RequestURI())
	}
	if r.Method == http.MethodGet && r.Header.Get("Sec-Fetch-Site") == "cross-site" { // the browser may have withheld its cookie
		continueFromOtherSite(w, "Checking your login.", target)
		return
	}
	http.Redirect(w, r, target, http.StatusSeeOther)
}

// explainEndedLogin says why the cookie of a key or a link does not work. It returns "" if the request has none.
func explainEndedLogin(r *http.Request) string {
	c, err := r.Cookie(cookieName)
	switch {
	case err != nil || c.Value == "" || strings.HasPrefix(c.Value, accountPrefix):
		return ""
	case strings.Contains(c.Value, "."):
		return "Your login has ended. Its key has expired or was revoked, you have logged out elsewhere, or the cookie of the cluster has changed."
	}
	return "Your login has ended. A login with a link works only on the node of that link, until that node restarts " +
		"or the key or account behind it loses its role."
}

// ownPage returns an address if it is a page of the console, and otherwise the overview. It never returns another site.
func ownPage(next string) string {
	if u, err := url.Parse(next); err == nil && u.Scheme == "" && u.Host == "" && strings.HasPrefix(u.Path, Path) && !strings.ContainsAny(next, "\\\r\n") {
		return next
	}
	return Path
}

func (s *Console) showLogin(w http.ResponseWriter, r *http.Request) {
	next := ownPage(r.URL.Query().Get("next"))
	if _, ok := s.identify(r); ok {
		http.Redirect(w, r, next, http.StatusSeeOther)
		return
	}
	s.writeLogin(w, r, http.StatusOK, loginPage{Next: next, Ended: explainEndedLogin(r), SignOnError: s.explainAccountLogin(r)})
}

func (s *Console) writeLogin(w http.ResponseWriter, r *http.Request, status int, p loginPage) {
	if r.TLS != nil && len(r.TLS.VerifiedChains) > 0 {
		p.Certificate = r.TLS.PeerCertificates[0].Subject.CommonName
	}
	if s.SignOn != nil {
		p.SignOn = s.URL + signOnPath + "?next=" + url.QueryEscape(p.Next)
	}
	s.render(&request{Request: r, w: w}, status, "login", "Log in", p)
}

// login takes an API key and answers with a cookie that stands for it.
func (s *Console) login(w http.ResponseWriter, r *http.Request) {
	r.Body = http.MaxBytesReader(w, r.Body, consoleurl.MaxBody)
	next := ownPage(r.PostFormValue("next"))
	key, err := s.Keys.Check(r.RemoteAddr, strings.TrimSpace(r.PostFormValue("key")), apikey.Management)
	if err != nil {
		s.reportRefusal(r, admin.Identity{}, err)
	}
	switch {
	case errors.Is(err, apikey.ErrLimited):
		w.Header().Set("Retry-After", "60")
		s.writeLogin(w, r, http.StatusTooManyRequests, loginPage{Next: next, Error: "Too many failed logins from your address. Wait a minute and try again."})
		return
	case errors.Is(err, apikey.ErrExpired):
		s.writeLogin(w, r, http.StatusUnauthorized, loginPage{Next: next, Error: "This key has expired."})
		return
	case err != nil:
		s.writeLogin(w, r, http.StatusUnauthorized, loginPage{Next: next, Error: "Invalid API key, or the key does not have the scope mgmt."})
		return
	case key.Role == apikey.Worker:
		s.reportRefusal(r, admin.KeyIdentity(key), errWorkerKey)
		s.writeLogin(w, r, http.StatusForbidden, loginPage{Next: next, Error: "This key has the role worker, which does not open the console."})
		return
	}
	s.reportLogin(r, admin.KeyIdentity(key))
	s.setCookie(w, r, s.cookieOf(key, time.Now().Add(s.MaxAge)), int(s.MaxAge/time.Second))
	http.Redirect(w, r, next, http.StatusSeeOther)
}

func (s *Console) setCookie(w http.ResponseWriter, r *http.Request, value string, seconds int) {
	http.SetCookie(w, newCookie(r, cookieName, value, seconds))
}

func newCookie(r *http.Request, name, value string, seconds int) *http.Cookie {
	return &http.Cookie{
		Name: name, Value: value, Path: strings.TrimSuffix(Path, "/"), MaxAge: seconds,
		HttpOnly: true, Secure: r.TLS != nil, SameSite: http.SameSiteStrictMode,
	}
}

// continueFromOtherSite sends on a browser that another site has sent here. After a redirect, it would withhold its cookie.
func continueFromOtherSite(w http.ResponseWriter, status, page string) {
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	w.Header().Set("Refresh", "0; url="+page)
	fmt.Fprintln(w, status+" Continue at "+page)
}

// logout ends the login, also for copies of its cookie. The browser loses its cookie even if the cluster cannot record
// that, as the user may be leaving a shared computer.
func (s *Console) logout(r *request) error {
	s.setCookie(r.w, r.Request, "", -1)
	s.endLinkLogin(r.Request)
	login, ok := s.loginOf(r.Request)
	if account, err := s.readAccountLogin(r.Request); err == nil {
		login, ok = describeLogout(account), true
	}
	if ok {
		ctx, cancel := context.WithTimeout(r.Context(), fanout.NodeTimeout)
		defer cancel()
		if err := s.Keys.LogOut(ctx, login); err != nil {
			s.writeLogin(r.w, r.Request, http.StatusServiceUnavailable, loginPage{Next: Path, Error: "This browser is logged out, but the cluster could not " +
				"record the logout: " + err.Error() + ". A copy of the cookie stays valid until it expires or its key is deleted."})
			return nil //nolint:nilerr // the page shows it
		}
	}
	http.Redirect(r.w, r.Request, Path+"login", http.StatusSeeOther)
	return nil
}
