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
	// unknownKey: newer keys may help.
	unknownKey bool
	// isIssuerDown: the keys could not be read, which is no fault of the client.
	isIssuerDown bool
}

func (r *refusal) Error() string { return r.text }

func refuse(format string, args ...any) *refusal { return &refusal{text: fmt.Sprintf(format, args...)} }

// reason returns the reason code for the client.
func (r *refusal) reason() packet.Reason {
	if r.isIssuerDown {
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
	r := p.rules.Load()
	claims, refused := p.parse(r, token)
	if refused != nil && refused.unknownKey && r.Source.URL != "" {
		p.published.refreshAndWait(ctx)
		claims, refused = p.parse(r, token)
	}
	if refused != nil {
		return nil, refused
	}
	return claims, r.checkClaims(claims)
}

func (p *Plugin) parse(r *rules, text string) (jwtlib.MapClaims, *refusal) {
	claims := jwtlib.MapClaims{}
	var refused *refusal
	var isNamed bool
	_, err := r.parser.ParseWithClaims(text, claims, func(t *jwtlib.Token) (any, error) {
		var keys jwtlib.VerificationKeySet
		if refused = r.checkHeader(t.Header); refused == nil {
			keys, isNamed, refused = p.findKeys(r, t)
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
		refused = refuse("the token's signature is invalid: the token was modified, or signed with a key that the broker does not have " +
			"(vmq_jwt.key_file, vmq_jwt.secret_file, vmq_jwt.jwks_url)")
		refused.unknownKey = !isNamed // the issuer may have a new key (OpenID Connect Core §10.1.1)
		if _, err := p.published.current(); err != nil && !isNamed {
			refused.isIssuerDown, refused.text = true, fmt.Sprintf("the token is not signed with a known key, and vmq_jwt.jwks_url cannot be fetched: %v", err)
		}
		return nil, refused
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

// findKeys returns the keys that may have signed a token: those with its key id (isNamed), or else
// those without one.
func (p *Plugin) findKeys(r *rules, t *jwtlib.Token) (set jwtlib.VerificationKeySet, isNamed bool, _ *refusal) {
	algorithm := t.Method.Alg()
	if algorithm == jwtlib.SigningMethodNone.Alg() {
		return set, false, refuse("the token is not signed (alg none), which is never accepted: the issuer has to sign it")
	}
	id, _ := t.Header["kid"].(string)
	published, away := p.published.current()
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
		return set, len(named) > 0, nil
	case away != nil:
		return set, false, &refusal{unknownKey: true, isIssuerDown: true, text: fmt.Sprintf("the token's key (kid %.64q) is unknown, and vmq_jwt.jwks_url cannot "+
			"be fetched: %v", id, away)}
	case fits:
		return set, false, &refusal{unknownKey: true, text: fmt.Sprintf("the token's key (kid %.64q) is unknown: "+
			"the token is from another issuer, or the key is missing from vmq_jwt.key_file or vmq_jwt.jwks_url", id)}
	}
	where := "a public key in vmq_jwt.key_file or at vmq_jwt.jwks_url"
	if strings.HasPrefix(algorithm, "HS") {
		where = "a secret in vmq_jwt.secret_file"
	}
	return set, false, &refusal{unknownKey: true, text: fmt.Sprintf("the token is signed with %s, but there is no key for this algorithm; "+
		"the algorithm requires %s", algorithm, where)}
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
	value, _ := claim(claims, r.AudienceClaim)
	audience, _ := jwtlib.MapClaims{"aud": value}.GetAudience()
	if len(r.audiences) > 0 && !slices.ContainsFunc(audience, func(a string) bool { return slices.Contains(r.audiences, a) }) {
		return refuse("the token is for the audience %.200q, but vmq_jwt.audience is %s (vmq_jwt.audience_claim is %s)",
			strings.Join(audience, ","), r.Audiences, r.AudienceClaim)
	}
	return nil
}
