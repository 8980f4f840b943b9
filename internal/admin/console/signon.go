package console

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin"
	"github.com/mqadmin/mqadmin/internal/admin/console/consoleurl"
	"github.com/mqadmin/mqadmin/internal/admin/sso"
	"github.com/mqadmin/mqadmin/internal/cluster/apikey"
)

// This file logs a browser in with an account at the identity provider. The cookie of such a login has only its ID.

const (
	signOnPath = consoleurl.SignOnPath

	attemptCookie = cookieName + "_attempt"
	// accountPrefix distinguishes the cookie of an account from those of keys and links.
	accountPrefix = "account-"
	// attemptLifetime leaves time for a second factor.
	attemptLifetime = 15 * time.Minute
)

var (
	errUnknownAttempt = errors.New("the sign-in has expired, or was begun in another browser or at another address")
	errNoRole         = errors.New("the account has no role")
)

// signOnAttempt is the content of attemptCookie.
type signOnAttempt struct {
	sso.Attempt
	Next string
}

// newSignOnCookie also requires HTTPS if the console's URL does, because a proxy may pass the request on without TLS.
func (s *Console) newSignOnCookie(r *http.Request, name, value string, lifetime time.Duration) *http.Cookie {
	c := newCookie(r, name, value, int(lifetime/time.Second))
	c.Secure = c.Secure || strings.HasPrefix(s.URL, "https://")
	return c
}

// setAttemptCookie stores an attempt so that the browser can neither read nor change it.
func (s *Console) setAttemptCookie(w http.ResponseWriter, r *http.Request, attempt signOnAttempt) {
	c := s.newSignOnCookie(r, attemptCookie, s.SignOn.Seal(attemptCookie, attempt), attemptLifetime)
	c.SameSite = http.SameSiteLaxMode // it has to come back from the provider's site
	http.SetCookie(w, c)
}

func (s *Console) readAttemptCookie(r *http.Request, attempt *signOnAttempt) (isValid bool) {
	c, err := r.Cookie(attemptCookie)
	return err == nil && s.SignOn.Open(attemptCookie, c.Value, attempt)
}

// beginSignOn sends a browser to the identity provider.
func (s *Console) beginSignOn(w http.ResponseWriter, r *http.Request) {
	origin := "http://" + r.Host
	if r.TLS != nil {
		origin = "https://" + r.Host
	}
	next := ownPage(r.URL.Query().Get("next"))
	page, attempt, err := s.SignOn.BeginLogin(r.Context(), cmp.Or(s.URL, origin)+consoleurl.CallbackPath, r.URL.Query().Has("choose"))
	if err != nil {
		s.writeLogin(w, r, http.StatusServiceUnavailable, loginPage{Next: next, SignOnError: capitalize(err.Error())})
		return
	}
	s.setAttemptCookie(w, r, signOnAttempt{attempt, next})
	http.Redirect(w, r, page, http.StatusSeeOther)
}

// finishSignOn takes the answer of the identity provider.
func (s *Console) finishSignOn(w http.ResponseWriter, r *http.Request) {
	var attempt signOnAttempt
	var login sso.Login
	var err error
	switch answer := r.URL.Query(); {
	case !s.readAttemptCookie(r, &attempt) || !isSame(answer.Get("state"), attempt.State):
		err = errUnknownAttempt
	case answer.Has("error"):
		err = fmt.Errorf("the identity provider has refused the sign-in: %.200s", cmp.Or(answer.Get("error_description"), answer.Get("error")))
	default:
		login, err = s.SignOn.FinishLogin(r.Context(), attempt.Attempt, answer.Get("code"), s.MaxAge)
	}
	http.SetCookie(w, newCookie(r, attemptCookie, "", -1))
	page := loginPage{Next: ownPage(attempt.Next)}
	switch {
	case err != nil:
		s.reportRefusal(r, admin.Identity{}, err)
		page.SignOnError = capitalize(err.Error()) + "."
		s.writeLogin(w, r, http.StatusUnauthorized, page)
	case login.Account.Role == pb.Role_ROLE_UNSPECIFIED:
		s.reportRefusal(r, admin.AccountIdentity(login.Account), errNoRole)
		page.SignOnError = fmt.Sprintf("Your account, %s, has no role here: %s.", login.Account.Name, login.Account.Refusal)
		s.writeLogin(w, r, http.StatusForbidden, page)
	default:
		s.reportLogin(r, admin.AccountIdentity(login.Account))
		http.SetCookie(w, s.newSignOnCookie(r, cookieName, accountPrefix+login.ID, s.MaxAge))
		continueFromOtherSite(w, "You are logged in.", page.Next)
	}
}

// readAccountLogin returns the login in the cookie of a request, unless it was logged out. Its token may have expired.
func (s *Console) readAccountLogin(r *http.Request) (sso.Login, error) {
	c, err := r.Cookie(cookieName)
	if err != nil || s.SignOn == nil || !strings.HasPrefix(c.Value, accountPrefix) {
		return sso.Login{}, errNoLogin
	}
	login, exists := s.SignOn.FindLogin(strings.TrimPrefix(c.Value, accountPrefix))
	switch {
	case !exists:
		return login, sso.ErrNoLogin
	case s.Keys.IsLoggedOut(describeLogout(login)):
		return login, errNoLogin
	}
	return login, nil
}

// describeLogout lets the keyring record the logout of an account as it does that of a key.
func describeLogout(l sso.Login) apikey.Login {
	return apikey.Login{Key: apikey.Key{Hash: sha256.Sum256([]byte("account " + l.Account.SignIn.Subject))}, Cookie: l.ID, Expires: l.Ends}
}

// identifyByAccount renews the login of a request if that is due. Unless the error is errNoLogin, it says why the login has ended.
func (s *Console) identifyByAccount(r *http.Request) (admin.Identity, error) {
	login, err := s.readAccountLogin(r)
	if err != nil {
		return admin.Identity{}, err
	}
	account, err := s.SignOn.ContinueLogin(r.Context(), login)
	return admin.AccountIdentity(account), err
}

// explainAccountLogin says why the login of an account does not work. It returns "" if the request has none.
func (s *Console) explainAccountLogin(r *http.Request) string {
	if _, err := s.identifyByAccount(r); err != nil && !errors.Is(err, errNoLogin) {
		return capitalize(err.Error()) + "."
	}
	return ""
}
