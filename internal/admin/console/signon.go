package console

import (
	"cmp"
	"crypto/aes"
	"crypto/cipher"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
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

// This file logs a browser in with an account at the identity provider. The cookie of such a login has only its ID, so that the
// tokens of its forms stay valid. A second cookie has the state that each renewal changes.

const (
	signOnPath = consoleurl.SignOnPath

	attemptCookie = cookieName + "_attempt"
	accountCookie = cookieName + "_account"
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

// newCipher returns the cipher of the cookies, which all members of the cluster share.
func (s *Console) newCipher() cipher.AEAD {
	key := sha256.Sum256([]byte(s.sign("cookies")))
	block, _ := aes.NewCipher(key[:])              // never fails with a key of this size
	aead, _ := cipher.NewGCMWithRandomNonce(block) // never fails with AES
	return aead
}

// setSealedCookie stores a value that the browser can neither read nor change.
func (s *Console) setSealedCookie(w http.ResponseWriter, r *http.Request, name string, value any, lifetime time.Duration) {
	plain, _ := json.Marshal(value) // never fails for these types
	c := newCookie(r, name, base64.RawURLEncoding.EncodeToString(s.newCipher().Seal(nil, nil, plain, []byte(name))), int(lifetime/time.Second))
	c.Secure = c.Secure || strings.HasPrefix(s.URL, "https://")
	if name == attemptCookie { // it has to come back from the provider's site
		c.SameSite = http.SameSiteLaxMode
	}
	http.SetCookie(w, c)
}

func (s *Console) readSealedCookie(r *http.Request, name string, value any) (isValid bool) {
	c, err := r.Cookie(name)
	if err != nil {
		return false
	}
	sealed, _ := base64.RawURLEncoding.DecodeString(c.Value) // the cipher refuses what is left of invalid text
	plain, err := s.newCipher().Open(nil, nil, sealed, []byte(name))
	return err == nil && json.Unmarshal(plain, value) == nil
}

// beginSignOn sends a browser to the identity provider.
func (s *Console) beginSignOn(w http.ResponseWriter, r *http.Request) {
	origin := "http://" + r.Host
	if r.TLS != nil {
		origin = "https://" + r.Host
	}
	next := ownPage(r.URL.Query().Get("next"))
	page, attempt, err := s.SignOn.BeginLogin(r.Context(), cmp.Or(s.URL, origin)+consoleurl.CallbackPath)
	if err != nil {
		s.writeLogin(w, r, http.StatusServiceUnavailable, loginPage{Next: next, SignOnError: capitalize(err.Error())})
		return
	}
	s.setSealedCookie(w, r, attemptCookie, signOnAttempt{attempt, next}, attemptLifetime)
	http.Redirect(w, r, page, http.StatusSeeOther)
}

// finishSignOn takes the answer of the identity provider.
func (s *Console) finishSignOn(w http.ResponseWriter, r *http.Request) {
	var attempt signOnAttempt
	var login sso.Login
	var err error
	switch answer := r.URL.Query(); {
	case !s.readSealedCookie(r, attemptCookie, &attempt) || !isSame(answer.Get("state"), attempt.State):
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
		page.SignOnError = fmt.Sprintf("Your account, %s, has no role here. Its claim %q has none of the values in oidc.admins, oidc.operators and oidc.viewers.",
			login.Account.Name, s.SignOn.RoleClaim())
		s.writeLogin(w, r, http.StatusForbidden, page)
	default:
		s.setCookie(w, r, login.ID, int(s.MaxAge/time.Second))
		s.setSealedCookie(w, r, accountCookie, login, s.MaxAge)
		continueFromOtherSite(w, page.Next)
	}
}

// readAccountLogin returns the login in the cookies of a request, unless it was logged out. Its token may have expired.
func (s *Console) readAccountLogin(r *http.Request) (login sso.Login, ok bool) {
	c, err := r.Cookie(cookieName)
	if err != nil || s.SignOn == nil || !s.readSealedCookie(r, accountCookie, &login) {
		return login, false
	}
	return login, isSame(c.Value, login.ID) && !s.Keys.IsLoggedOut(describeLogout(login))
}

// describeLogout lets the keyring record the logout of an account as it does that of a key.
func describeLogout(l sso.Login) apikey.Login {
	return apikey.Login{Key: apikey.Key{Hash: sha256.Sum256([]byte("account " + l.Account.SignIn.Subject))}, Cookie: l.ID, Expires: l.Ends}
}

// identifyByAccount renews the login of a request if that is due. A response that has begun ignores the new cookie, and the
// next request gets it.
func (s *Console) identifyByAccount(w http.ResponseWriter, r *http.Request) (admin.Identity, bool) {
	sent, ok := s.readAccountLogin(r)
	if !ok {
		return admin.Identity{}, false
	}
	login, err := s.SignOn.ContinueLogin(r.Context(), sent)
	if err != nil {
		return admin.Identity{}, false
	}
	if login.Account.Expires.After(sent.Account.Expires) {
		w.Header().Del("Set-Cookie") // a stream comes here many times
		s.setSealedCookie(w, r, accountCookie, login, time.Until(login.Ends))
	}
	return admin.AccountIdentity(login.Account), login.Account.Role != pb.Role_ROLE_UNSPECIFIED
}
