package jwt

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	jwtlib "github.com/golang-jwt/jwt/v5"

	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

// refusal has the reason why a token is not accepted, and the remedy. Of a token without a valid
// signature it has only the names of key and algorithm.
type refusal struct {
	text string
	// unknownKey: newer published keys may help.
	unknownKey bool
	keyID      string // of the token, with unknownKey
	// isUndecided: the broker lacks the issuer's current keys, so the token may be valid.
	isUndecided bool
}

func (r *refusal) Error() string { return r.text }

func refuse(format string, args ...any) *refusal { return &refusal{text: fmt.Sprintf(format, args...)} }

// postpone turns the refusal of an unknown key into one that lets the client try again. problem says why the keys are not current.
func (r *refusal) postpone(problem string) *refusal {
	text := fmt.Sprintf("the token (kid %.64q) is not signed with a known key, and vmq_jwt.jwks_url %s", r.keyID, problem)
	return &refusal{text: text, isUndecided: true}
}

// reason returns the reason code for the client.
func (r *refusal) reason() packet.Reason {
	if r.isUndecided {
		return packet.ServerUnavailable
	}
	return packet.BadUserNameOrPassword
}

// isToken reports whether a password has the form of a signed token: three parts, the
// first a JSON object in base64url: ey is {" or { and a blank, ew is { and a line feed.
func isToken(password string) bool {
	return strings.Count(password, ".") == 2 && (strings.HasPrefix(password, "ey") || strings.HasPrefix(password, "ew"))
}

// verify returns the claims of a token that is valid now.
func (p *Plugin) verify(ctx context.Context, token string) (jwtlib.MapClaims, *refusal) {
	r, seen := p.rules.Load(), p.published.current()
	claims, refused := r.parse(token, seen.keys)
	if refused != nil && refused.unknownKey && r.Source.URL != "" {
		claims, refused = p.parseWithNewKeys(ctx, r, token, seen, refused)
	}
	if refused != nil {
		return nil, refused
	}
	return claims, r.checkClaims(claims)
}

// parseWithNewKeys checks a token again that the keys in seen have refused. The issuer may have added or replaced a key since then
// (OpenID Connect Core §10.1.1), so only a request that begins after the token has arrived can show that it is invalid.
func (p *Plugin) parseWithNewKeys(ctx context.Context, r *rules, token string, seen keyState, refused *refusal) (jwtlib.MapClaims, *refusal) {
	ctx, cancel := context.WithTimeout(ctx, r.Source.Timeout)
	defer cancel()
	needed := seen.begun + 1
	for seen.finished < needed && p.published.awaitNewer(ctx, seen) {
		seen = p.published.current()
		var claims jwtlib.MapClaims
		if claims, refused = r.parse(token, seen.keys); refused == nil || !refused.unknownKey {
			return claims, refused
		}
	}
	switch {
	case seen.err != nil:
		return nil, refused.postpone("cannot be fetched: " + seen.err.Error())
	case seen.finished < needed:
		return nil, refused.postpone("could not be fetched again in time (vmq_jwt.jwks_retry_interval, vmq_jwt.jwks_timeout): the client must try again")
	}
	return nil, refused
}

// parse checks a token against the keys of the files and the published ones.
func (r *rules) parse(text string, published keyring) (jwtlib.MapClaims, *refusal) {
	claims := jwtlib.MapClaims{}
	var refused *refusal
	token, err := r.parser.ParseWithClaims(text, claims, func(t *jwtlib.Token) (any, error) {
		var keys jwtlib.VerificationKeySet
		if refused = r.checkHeader(t.Header); refused == nil {
			keys, refused = r.findKeys(t, published)
		}
		if refused != nil {
			return nil, refused
		}
		return keys, nil
	})
	switch {
	case refused != nil:
		return nil, refused
	case err == nil:
		return claims, nil
	case errors.Is(err, jwtlib.ErrTokenSignatureInvalid):
		return nil, refuseKey(token, "the token's signature is invalid: the token was modified, or signed with a key that the broker does not have "+
			"(vmq_jwt.key_file, vmq_jwt.secret_file, vmq_jwt.jwks_url)")
	case errors.Is(err, jwtlib.ErrTokenMalformed), errors.Is(err, jwtlib.ErrTokenUnverifiable):
		return nil, refuse("the token is malformed or uses an unknown signature algorithm")
	}
	return nil, explainTimes(err, claims)
}

// checkHeader refuses tokens that need an extension (RFC 7515 §4.1.11), and tokens that were issued
// for another purpose, such as a logout (RFC 8725 §3.11).
func (r *rules) checkHeader(header map[string]any) *refusal {
	if _, ok := header["crit"]; ok {
		return refuse("the token requires JWT extensions (header crit), but the broker supports no extensions")
	}
	given, _ := header["typ"].(string)
	typ := normalizeType(given)
	switch {
	case slices.ContainsFunc(r.types, func(t string) bool { return normalizeType(t) == typ }):
		return nil
	case len(r.types) > 0:
		return refuse("the token has the type %.64q, but vmq_jwt.token_type is %s", given, r.Types)
	case strings.HasSuffix(typ, "+jwt") && typ != "at+jwt":
		return refuse("the token has the type %.64q, which is not an access token; to accept it, set vmq_jwt.token_type", given)
	}
	return nil
}

// normalizeType returns the short form of a media type (RFC 7515 §4.1.9).
func normalizeType(typ string) string {
	return strings.TrimPrefix(strings.ToLower(typ), "application/")
}

// findKeys returns the keys that may have signed a token: those with its key id, or else those without one.
func (r *rules) findKeys(t *jwtlib.Token, published keyring) (set jwtlib.VerificationKeySet, _ *refusal) {
	algorithm := t.Method.Alg()
	if algorithm == jwtlib.SigningMethodNone.Alg() {
		return set, refuse("the token is not signed (alg none), which is never accepted: the issuer has to sign it")
	}
	id := readKeyID(t)
	var named, others []jwtlib.VerificationKey
	fits := false
	for _, ring := range []keyring{r.keys, published} {
		for i := range ring {
			k := &ring[i]
			if !slices.Contains(k.algorithms, algorithm) {
				continue
			}
			fits = true
			switch {
			case id != "" && k.id == id:
				named = append(named, k.value)
			case id == "" || k.id == "":
				others = append(others, k.value)
			}
		}
	}
	if set.Keys = named; len(named) == 0 {
		set.Keys = others
	}
	switch {
	case len(set.Keys) > 0:
		return set, nil
	case fits:
		return set, refuseKey(t, fmt.Sprintf("the token's key (kid %.64q) is unknown: "+
			"the token is from another issuer, or the key is missing from vmq_jwt.key_file or vmq_jwt.jwks_url", id))
	}
	where := "a public key in vmq_jwt.key_file or at vmq_jwt.jwks_url"
	if usesSecret(t) {
		where = "a secret in vmq_jwt.secret_file"
	}
	return set, refuseKey(t, fmt.Sprintf("the token is signed with %s, but there is no key for this algorithm; "+
		"the algorithm requires %s", algorithm, where))
}

func readKeyID(t *jwtlib.Token) string {
	id, _ := t.Header["kid"].(string)
	return id
}

func usesSecret(t *jwtlib.Token) bool { return strings.HasPrefix(t.Method.Alg(), "HS") }

// refuseKey refuses a token that no known key has signed. Published secrets are never used, so a fetch cannot help a token that needs one.
func refuseKey(t *jwtlib.Token, text string) *refusal {
	return &refusal{text: text, unknownKey: !usesSecret(t), keyID: readKeyID(t)}
}

// explainTimes converts errors of the library to ones with a remedy.
func explainTimes(err error, claims jwtlib.MapClaims) *refusal {
	const clocks = "compare the clocks of the issuer and the broker, or raise vmq_jwt.leeway"
	switch {
	case errors.Is(err, jwtlib.ErrTokenExpired):
		return refuse("the token has expired (at %s): the client needs a new one", formatTime(claims.GetExpirationTime()))
	case errors.Is(err, jwtlib.ErrTokenNotValidYet):
		return refuse("the token is not valid before %s: %s", formatTime(claims.GetNotBefore()), clocks)
	case errors.Is(err, jwtlib.ErrTokenUsedBeforeIssued):
		return refuse("the token was issued in the future, at %s: %s", formatTime(claims.GetIssuedAt()), clocks)
	case errors.Is(err, jwtlib.ErrTokenRequiredClaimMissing):
		return refuse("the token has no expiry (claim exp), but vmq_jwt.require_expiry is on")
	}
	return refuse("the claims of the token are not valid: %v", err)
}

func formatTime(d *jwtlib.NumericDate, _ error) string {
	if d == nil {
		return "an unknown time"
	}
	return d.UTC().Format(time.RFC3339)
}

// checkClaims compares issuer, audience and the claims that the settings name.
func (r *rules) checkClaims(claims jwtlib.MapClaims) *refusal {
	issuer, _ := claims.GetIssuer()
	if len(r.issuers) > 0 && !slices.Contains(r.issuers, issuer) {
		return refuse("the token is from the issuer %.200q, but vmq_jwt.issuer is %s", issuer, r.Issuers)
	}
	value, _ := FindClaim(claims, r.AudienceClaim)
	audience, _ := jwtlib.MapClaims{"aud": value}.GetAudience()
	if hasAudience := claims["aud"] != nil || value != nil; hasAudience && len(r.audiences) == 0 { // RFC 7519, section 4.1.3
		return refuse("the token is for the audience %.200q, but vmq_jwt.audience is not set: set it if such tokens are meant for this broker",
			strings.Join(audience, ","))
	}
	if len(r.audiences) > 0 && !slices.ContainsFunc(audience, func(a string) bool { return slices.Contains(r.audiences, a) }) {
		return refuse("the token is for the audience %.200q, but vmq_jwt.audience is %s (vmq_jwt.audience_claim is %s)",
			strings.Join(audience, ","), r.Audiences, r.AudienceClaim)
	}
	return nil
}
