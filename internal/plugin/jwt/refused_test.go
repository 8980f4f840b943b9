package jwt

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"encoding/base64"
	"encoding/json"
	"maps"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	jwtlib "github.com/golang-jwt/jwt/v5"

	"github.com/mqadmin/mqadmin/internal/engine/hook"
)

// withMembers returns a JWK with further members, which are given as JSON.
func withMembers(jwk, members string) string { return "{" + members + "," + jwk[1:] }

// signWithHeader returns a token with further header parameters, signed with secret.
func signWithHeader(t *testing.T, header map[string]any) string {
	t.Helper()
	token := jwtlib.NewWithClaims(jwtlib.SigningMethodHS256, jwtlib.MapClaims{"sub": "ann"})
	maps.Copy(token.Header, header)
	text, err := token.SignedString([]byte(secret))
	if err != nil {
		t.Fatal(err)
	}
	return text
}

// A key that may not verify signatures is refused, whether it is published or in a file.
func TestKeysThatMayNotVerify(t *testing.T) {
	good := signers()["RS256"].(*rsa.PrivateKey)
	short, err := rsa.GenerateKey(rand.Reader, 1024)
	if err != nil {
		t.Fatal(err)
	}
	private := `"d": "` + base64.RawURLEncoding.EncodeToString(good.D.Bytes()) + `"`
	for name, c := range map[string]struct {
		signer    *rsa.PrivateKey
		jwk, want string
	}{
		"1024 bits":        {short, jwkOf(t, short, "k"), "2048"},
		"for wrapping":     {good, withMembers(jwkOf(t, good, "k"), `"key_ops": ["wrapKey"]`), "no signing key"},
		"for no operation": {good, withMembers(jwkOf(t, good, "k"), `"key_ops": []`), "no signing key"},
		"private":          {good, withMembers(jwkOf(t, good, "k"), private), "private key"},
	} {
		t.Run(name, func(t *testing.T) {
			if _, err := parseKeys([]byte(c.jwk)); err == nil || !strings.Contains(err.Error(), c.want) {
				t.Errorf("in a file: %v, want an error with %q", err, c.want)
			}
			synctest.Test(t, func(t *testing.T) {
				i := newIssuer(t)
				i.publish(c.jwk, withMembers(jwkOf(t, good, "other"), `"key_ops": ["verify"]`))
				p := i.run(t)
				if _, _, res := connect(t, p, sign(t, "RS256", "k", c.signer, map[string]any{"sub": "ann"})); res.Allowed() {
					t.Error("a token of the published key is accepted")
				}
				if _, _, res := connect(t, p, sign(t, "RS256", "other", good, map[string]any{"sub": "ann"})); !res.Allowed() {
					t.Errorf("the other key of the set: %+v", res)
				}
			})
		})
	}
	if _, err := parseKeys([]byte(publicPEM(t, short))); err == nil || !strings.Contains(err.Error(), "2048") {
		t.Errorf("1024 bits in PEM: %v", err)
	}
}

// Some issuers pad base64, drop the leading zero of a coordinate, or add certificates that Go cannot parse.
func TestKeysAsIssuersWriteThem(t *testing.T) {
	var point []byte
	var signer *ecdsa.PrivateKey
	for len(point) == 0 || point[1] != 0 {
		var err error
		if signer, err = ecdsa.GenerateKey(elliptic.P256(), rand.Reader); err != nil {
			t.Fatal(err)
		}
		if point, err = signer.PublicKey.Bytes(); err != nil {
			t.Fatal(err)
		}
	}
	jwk, err := json.Marshal(map[string]any{"kty": "EC", "crv": "P-256", "x": point[2:33], "y": point[33:], "x5t": "a=", "x5c": []string{"AAAA"}})
	if err != nil {
		t.Fatal(err)
	}
	p := newPlugin(t, files{"keys": string(jwk)}, func(s *Settings) { s.KeyFile = "keys" })
	if _, _, res := connect(t, p, sign(t, "ES256", "", signer, map[string]any{"sub": "ann"})); !res.Allowed() {
		t.Errorf("%+v", res)
	}
}

// An issuer revokes its last key by publishing an empty set.
func TestLastKeyIsRevoked(t *testing.T) {
	key := signers()["ES256"]
	synctest.Test(t, func(t *testing.T) {
		i := newIssuer(t)
		i.publish(jwkOf(t, key, "k1"))
		p := i.run(t)
		token := sign(t, "ES256", "k1", key, map[string]any{"sub": "ann"})
		if _, _, res := connect(t, p, token); !res.Allowed() {
			t.Fatalf("%+v", res)
		}
		i.publish()
		time.Sleep(6 * time.Minute)
		if _, _, res := connect(t, p, token); res.Allowed() {
			t.Error("the revoked key is accepted")
		}
	})
}

// A new key id makes the plugin read the published keys, also if a key without an id fits the algorithm.
func TestRotationBesideKeyFile(t *testing.T) {
	rotated, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	synctest.Test(t, func(t *testing.T) {
		i := newIssuer(t)
		i.publish(jwkOf(t, signers()["RS256"], "old"))
		p := i.run(t)
		p.readFile = files{"own": publicPEM(t, signers()["ES256"])}.read
		s := p.Settings()
		s.KeyFile = "own"
		p.Configure(s)
		time.Sleep(10 * time.Second)
		i.publish(jwkOf(t, rotated, "new"))
		if _, _, res := connect(t, p, sign(t, "ES256", "new", rotated, map[string]any{"sub": "ann"})); !res.Allowed() {
			t.Errorf("%+v", res)
		}
	})
}

func TestHeaders(t *testing.T) {
	p := newPlugin(t, files{"s": secret}, func(s *Settings) { s.SecretFile = "s" })
	for _, c := range []struct {
		header map[string]any
		cause  string
	}{
		{map[string]any{"typ": nil}, ""},
		{map[string]any{"typ": "JWS"}, ""},
		{map[string]any{"typ": "application/AT+JWT"}, ""},
		{map[string]any{"typ": "logout+jwt"}, "vmq_jwt.token_type"},
		{map[string]any{"typ": "application/secevent+JWT"}, "vmq_jwt.token_type"},
		{map[string]any{"crit": []string{"x"}, "x": true}, "crit"},
		{map[string]any{"crit": []string{}}, "crit"},
	} {
		_, _, res := connect(t, p, signWithHeader(t, c.header))
		if res.Allowed() != (c.cause == "") || !strings.Contains(res.Cause, c.cause) {
			t.Errorf("%v: %+v", c.header, res)
		}
	}
}

// A claim that stands for a level is compared as a name. It never acts as $share, $SYS or another placeholder.
func TestClaimsAreOnlyNames(t *testing.T) {
	p := newPlugin(t, files{"s": secret}, func(s *Settings) {
		s.SecretFile, s.Subscribe = "s", "%{site}/#, $share/g/%{region}/#, below/%{site}"
	})
	for _, c := range []struct {
		claim, value, filter string
		want                 hook.Verdict
	}{
		{"site", "berlin", "berlin/#", hook.OK},
		{"site", "$x", "below/$x", hook.OK},
		{"region", "east", "$share/g/east/#", hook.OK},
		{"site", "$share", "$share/g/#", hook.Next},
		{"site", "$SYS", "$SYS/#", hook.Next},
		{"site", "$SYS", "$share/h/$SYS/#", hook.Next},
		{"region", "$SYS", "$share/g/$SYS/#", hook.Next},
		{"site", "${clientid}", "below/dev", hook.Next},
		{"site", "${username}", "below/ann", hook.Next},
	} {
		r, _, res := connect(t, p, sign(t, "HS256", "", []byte(secret), map[string]any{"sub": "ann", c.claim: c.value}))
		if got := subscribe(t, p, r, c.filter); !res.Allowed() || got != c.want {
			t.Errorf("%s %q, filter %s: %v, want %v", c.claim, c.value, c.filter, got, c.want)
		}
	}
}

// The names of custom claims are often URLs.
func TestClaimNamedByURL(t *testing.T) {
	p := newPlugin(t, files{"s": secret}, func(s *Settings) { s.SecretFile, s.Subscribe = "s", "t/%{https://example.com/tenant}/#" })
	r, _, _ := connect(t, p, sign(t, "HS256", "", []byte(secret), map[string]any{"sub": "ann", "https://example.com/tenant": "blue"}))
	if subscribe(t, p, r, "t/blue/#") != hook.OK || subscribe(t, p, r, "t/red/#") != hook.Next {
		t.Error("the pattern does not grant exactly the topics of the tenant")
	}
}

func TestRequiredTypeAndAudienceClaim(t *testing.T) {
	p := newPlugin(t, files{"s": secret}, func(s *Settings) { s.SecretFile, s.Types = "s", "application/at+jwt, device+jwt" })
	for typ, want := range map[any]bool{"at+JWT": true, "device+jwt": true, "JWT": false, nil: false} {
		if _, _, res := connect(t, p, signWithHeader(t, map[string]any{"typ": typ})); res.Allowed() != want {
			t.Errorf("type %v: %+v", typ, res)
		}
	}
	p = newPlugin(t, files{"s": secret}, func(s *Settings) { s.SecretFile, s.Audiences, s.AudienceClaim = "s", "app", "client_id" })
	for name, want := range map[string]bool{"client_id": true, "aud": false} {
		if _, _, res := connect(t, p, sign(t, "HS256", "", []byte(secret), map[string]any{"sub": "ann", name: "app"})); res.Allowed() != want {
			t.Errorf("audience in %s: %+v", name, res)
		}
	}
}

// RFC 7519 requires a recipient to refuse a token whose audience it is not.
func TestAudienceIsRefusedUnlessConfigured(t *testing.T) {
	for _, c := range []struct {
		audienceClaim, claim string
		value                any
		isAllowed            bool
	}{
		{"aud", "name", "wiki", true},
		{"aud", "aud", "wiki", false},
		{"aud", "aud", []string{"wiki", "shop"}, false},
		{"aud", "aud", 7, false},
		{"client_id", "client_id", "wiki", false},
		{"client_id", "aud", "wiki", false},
	} {
		p := newPlugin(t, files{"s": secret}, func(s *Settings) { s.SecretFile, s.AudienceClaim = "s", c.audienceClaim })
		_, _, res := connect(t, p, sign(t, "HS256", "", []byte(secret), map[string]any{"sub": "ann", c.claim: c.value}))
		if res.Allowed() != c.isAllowed {
			t.Errorf("%+v: %+v", c, res)
		}
	}
}
