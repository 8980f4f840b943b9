package jwt

import (
	"context"
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"io/fs"
	"maps"
	"math/big"
	"strings"
	"sync"
	"testing"
	"time"

	jwtlib "github.com/golang-jwt/jwt/v5"

	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/observe/metrics"
	"github.com/mqadmin/mqadmin/internal/plugin/rights"
)

const secret = "a secret of thirty-two characters, at least"

// signers has a key of each type; making an RSA key takes a moment.
var signers = sync.OnceValue(func() map[string]crypto.Signer {
	r, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		panic(err)
	}
	e, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		panic(err)
	}
	_, d, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		panic(err)
	}
	return map[string]crypto.Signer{"RS256": r, "PS384": r, "ES256": e, "EdDSA": d}
})

// publicPEM returns the public key of a signer as openssl writes it.
func publicPEM(t testing.TB, s crypto.Signer) string {
	t.Helper()
	der, err := x509.MarshalPKIXPublicKey(s.Public())
	if err != nil {
		t.Fatal(err)
	}
	return string(pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: der}))
}

// sign returns a token. The key is a secret, a signer, or jwtlib.UnsafeAllowNoneSignatureType.
func sign(t testing.TB, algorithm, kid string, key any, claims map[string]any) string {
	t.Helper()
	token := jwtlib.NewWithClaims(jwtlib.GetSigningMethod(algorithm), jwtlib.MapClaims(claims))
	if kid != "" {
		token.Header["kid"] = kid
	}
	text, err := token.SignedString(key)
	if err != nil {
		t.Fatal(err)
	}
	return text
}

// files are the files of ReadFile.
type files map[string]string

func (f files) read(path string) ([]byte, error) {
	text, ok := f[path]
	if !ok {
		return nil, &fs.PathError{Op: "open", Path: path, Err: fs.ErrNotExist}
	}
	return []byte(text), nil
}

// defaults are the settings of a broker without its own.
func defaults(change func(*Settings)) Settings {
	s := Settings{
		SecretEncoding: Text, Leeway: 30 * time.Second, EndExpired: true, AudienceClaim: "aud", UsernameClaim: "sub", MaxPatterns: 200,
		PublishClaims: "publish_acl", SubscribeClaims: "subscribe_acl",
	}
	change(&s)
	return s
}

func newPlugin(t testing.TB, f files, change func(*Settings)) *Plugin {
	t.Helper()
	return New(defaults(change), Options{ReadFile: f.read, Metrics: metrics.New(), Rights: rights.New()})
}

// connect asks the plugin as a session does.
func connect(t testing.TB, p *Plugin, password string) (*hook.Register, *hook.RegisterModifiers, hook.Result) {
	t.Helper()
	r := &hook.Register{
		Client:   hook.Client{ID: message.SessionID{ClientID: "dev"}, Username: "somebody", HasUsername: true, Version: 5, Connection: &hook.Connection{}},
		Password: []byte(password), HasPassword: true,
	}
	m, res := p.AuthOnRegister(t.Context(), r)
	if m != nil && m.Username != nil {
		r.Client.Username = *m.Username
	}
	if m != nil && m.SubscriberID != nil {
		r.Client.ID = *m.SubscriberID
	}
	return r, m, res
}

// Keys of every type, as files are saved, check tokens of every algorithm that fits.
func TestKeysOfFiles(t *testing.T) {
	for algorithm, signer := range signers() {
		text := publicPEM(t, signer)
		for name, f := range map[string]string{
			"PEM": text, "CRLF and a title": "our keys\r\n" + strings.ReplaceAll(text, "\n", "\r\n"), "with a mark": "\ufeff" + text,
			"JWK": jwkOf(t, signer, "k1"), "set": `{"keys": [` + jwkOf(t, signer, "k1") + "]}", "list": " [" + jwkOf(t, signer, "") + "]\n",
		} {
			p := newPlugin(t, files{"keys": f}, func(s *Settings) { s.KeyFile = "keys" })
			for _, kid := range []string{"", "k1"} {
				r, _, res := connect(t, p, sign(t, algorithm, kid, signer, map[string]any{"sub": "ann"}))
				if !res.Allowed() || r.Client.Username != "ann" {
					t.Errorf("%s, %s, kid %q: %+v", algorithm, name, kid, res)
				}
			}
		}
	}
	for encoding, text := range map[string]string{
		Text: secret + "\r\n", Base64: base64.StdEncoding.EncodeToString([]byte(secret)), Hex: "  " + strings.ToUpper(hexOf(secret)) + "\n\n",
	} {
		p := newPlugin(t, files{"secrets": "c29tZXRoaW5nZWxzZQ\n"[:0] + text}, func(s *Settings) { s.SecretFile, s.SecretEncoding = "secrets", encoding })
		for _, algorithm := range []string{"HS256", "HS512"} {
			if _, _, res := connect(t, p, sign(t, algorithm, "", []byte(secret), map[string]any{"sub": "ann"})); !res.Allowed() {
				t.Errorf("%s, %s: %+v", algorithm, encoding, res)
			}
		}
	}
}

func hexOf(s string) string {
	const digits = "0123456789abcdef"
	var b strings.Builder
	for _, c := range []byte(s) {
		b.WriteByte(digits[c>>4])
		b.WriteByte(digits[c&15])
	}
	return b.String()
}

// jwkOf writes a public key as issuers publish it.
func jwkOf(t testing.TB, s crypto.Signer, kid string) string {
	t.Helper()
	enc := base64.RawURLEncoding.EncodeToString
	fields := map[string]any{"use": "sig", "kid": kid}
	switch k := s.Public().(type) {
	case *rsa.PublicKey:
		fields["kty"], fields["n"], fields["e"] = "RSA", enc(k.N.Bytes()), enc(big.NewInt(int64(k.E)).Bytes())
	case *ecdsa.PublicKey:
		point, err := k.Bytes()
		if err != nil {
			t.Fatal(err)
		}
		fields["kty"], fields["crv"], fields["x"], fields["y"] = "EC", "P-256", enc(point[1:33]), enc(point[33:])
	case ed25519.PublicKey:
		fields["kty"], fields["crv"], fields["x"] = "OKP", "Ed25519", enc(k)
	}
	text, err := json.Marshal(fields)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// The log has the error of a token and the remedy, without the token.
func TestWrongTokens(t *testing.T) {
	rsaKey := signers()["RS256"]
	public := publicPEM(t, rsaKey)
	tomorrow, yesterday := time.Now().Add(24*time.Hour).Unix(), time.Now().Add(-24*time.Hour).Unix()
	good := func(more map[string]any) map[string]any {
		claims := map[string]any{"sub": "ann", "iss": "https://id.example.com", "aud": []string{"mqtt", "web"}}
		maps.Copy(claims, more)
		return claims
	}
	signed := func(more map[string]any) string { return sign(t, "RS256", "", rsaKey, good(more)) }
	whole := signed(nil)
	header, rest, _ := strings.Cut(whole, ".")
	for name, c := range map[string]struct {
		token, cause string
	}{
		"right": {whole, ""},
		"of another issuer": {
			signed(map[string]any{"iss": "https://evil.example.com"}),
			`from the issuer "https://evil.example.com", but vmq_jwt.issuer is https://id.example.com`,
		},
		"without issuer":            {signed(map[string]any{"iss": nil}), `vmq_jwt.issuer is`},
		"for another audience":      {signed(map[string]any{"aud": "shop"}), `for the audience "shop", but vmq_jwt.audience is mqtt`},
		"from tomorrow (nbf)":       {signed(map[string]any{"nbf": tomorrow}), "not valid before 2"},
		"from tomorrow (iat)":       {signed(map[string]any{"iat": tomorrow}), "raise vmq_jwt.leeway"},
		"expired":                   {signed(map[string]any{"exp": yesterday}), "the client needs a new one"},
		"expired within the leeway": {signed(map[string]any{"exp": time.Now().Add(-5 * time.Second).Unix()}), ""},
		"not signed":                {sign(t, "none", "", jwtlib.UnsafeAllowNoneSignatureType, good(nil)), "alg none"},
		"public key as secret": {
			sign(t, "HS256", "", []byte(public), good(nil)),
			"signed with HS256, but there is no key for this algorithm; the algorithm requires a secret in vmq_jwt.secret_file",
		},
		"public key as secret, DER": {sign(t, "HS256", "", []byte(strings.TrimSpace(public)), good(nil)), "signed with HS256"},
		"unknown key id":            {sign(t, "RS256", "k9", rsaKey, good(nil)), `(kid "k9")`},
		"another algorithm":         {sign(t, "ES256", "", signers()["ES256"], good(nil)), "signed with ES256"},
		"changed":                   {header + ".eyJzdWIiOiJyb290In0" + rest[strings.IndexByte(rest, '.'):], "signature is invalid"},
		"damaged":                   {whole[:20] + "%" + whole[21:], "malformed"},
		"without a user":            {signed(map[string]any{"sub": nil}), "no claim sub (required by vmq_jwt.username_claim)"},
		"with a list as user":       {signed(map[string]any{"sub": []string{"a"}}), "claim sub of the token is not a string"},
		"with a number as ACL":      {signed(map[string]any{"publish_acl": 5}), "publish_acl of the token is not a list"},
		"with a damaged pattern":    {signed(map[string]any{"publish_acl": []any{"a/#/b"}}), "topic pattern in the token is invalid"},
		"with too many patterns":    {signed(map[string]any{"publish_acl": make2([]any{"a"}, 201)}), "vmq_jwt.max_patterns (200)"},
	} {
		t.Run(name, func(t *testing.T) {
			// Another key file, so that k9 is none of its ids.
			p := newPlugin(t, files{"keys": `{"keys": [` + jwkOf(t, rsaKey, "") + "," + jwkOf(t, rsaKey, "k1") + "]}"}, func(s *Settings) {
				s.KeyFile, s.Issuers, s.Audiences = "keys", "https://id.example.com, https://b.example.com", "mqtt"
			})
			if name == "unknown key id" {
				p = newPlugin(t, files{"keys": jwkOf(t, rsaKey, "k1")}, func(s *Settings) { s.KeyFile = "keys" })
			}
			_, _, res := connect(t, p, c.token)
			if c.cause == "" {
				if !res.Allowed() {
					t.Fatalf("%+v", res)
				}
				return
			}
			if res.Verdict != hook.Refuse || res.Reason != packet.BadUserNameOrPassword || res.Text != "" ||
				!strings.HasPrefix(res.Cause, "vmq_jwt: ") || !strings.Contains(res.Cause, c.cause) {
				t.Errorf("%+v, want %s", res, c.cause)
			}
			for part := range strings.SplitSeq(c.token, ".") {
				if len(part) > 8 && strings.Contains(res.Cause, part) {
					t.Errorf("the token is in %q", res.Cause)
				}
			}
		})
	}
}

func make2(of []any, n int) []any {
	out := make([]any, 0, n)
	for range n {
		out = append(out, of...)
	}
	return out
}

// Passwords that are no tokens, and clients that have already authenticated, are left to other
// plugins.
func TestOtherPasswordsAreForOtherPlugins(t *testing.T) {
	p := newPlugin(t, files{"s": secret}, func(s *Settings) { s.SecretFile = "s" })
	for _, password := range []string{"", "sesame", "a.b.c", "eye.glass", "eyes.wide.open.now"} {
		if _, _, res := connect(t, p, password); res.Verdict != hook.Next {
			t.Errorf("%q: %+v", password, res)
		}
	}
	token := sign(t, "HS256", "", []byte(secret), map[string]any{"sub": "ann"})
	if _, res := p.AuthOnRegister(t.Context(), &hook.Register{Password: []byte(token), HasPassword: true, Method: "SCRAM-SHA-256"}); res.Verdict != hook.Next {
		t.Errorf("%+v", res)
	}
}

func publish(t testing.TB, p *Plugin, r *hook.Register, topic string) hook.Verdict {
	t.Helper()
	_, res := p.AuthOnPublish(t.Context(), &hook.Publish{Client: r.Client, Topic: topic})
	return res.Verdict
}

func subscribe(t testing.TB, p *Plugin, r *hook.Register, filter string) hook.Verdict {
	t.Helper()
	_, res := p.AuthOnSubscribe(t.Context(), &hook.Subscribe{Client: r.Client, Subscriptions: []message.Subscription{{Filter: filter}}})
	return res.Verdict
}

// Claims become user name, client id and rights, and a name never acts as a wildcard.
func TestClaims(t *testing.T) {
	p := newPlugin(t, files{"s": secret}, func(s *Settings) {
		s.SecretFile, s.UsernameClaim, s.ClientIDClaim = "s", "user.name", "device"
		s.PublishClaims, s.SubscribeClaims = "acl.pub,acl.all", "acl.sub, acl.all"
		s.Publish, s.Subscribe = "tenants/%{user.tenant}/up/%c", "tenants/%{user.tenant}/down/#, news"
	})
	token := func(tenant, device string) string {
		return sign(t, "HS256", "", []byte(secret), map[string]any{
			"user": map[string]any{"name": "ann", "tenant": tenant}, "device": device,
			"acl": map[string]any{"pub": []any{"a/${username}/x", map[string]any{"pattern": "limited", "max_qos": 0}}, "sub": "b/+ c", "all": []any{"both/%c"}},
		})
	}
	r, _, res := connect(t, p, token("blue", "thermo-1"))
	if !res.Allowed() || r.Client.Username != "ann" || r.Client.ID.ClientID != "thermo-1" {
		t.Fatalf("%+v, %+v", r.Client, res)
	}
	for topic, want := range map[string]hook.Verdict{
		"a/ann/x": hook.OK, "a/bob/x": hook.Next, "both/thermo-1": hook.OK, "both/dev": hook.Next, "limited": hook.OK,
		"tenants/blue/up/thermo-1": hook.OK, "tenants/red/up/thermo-1": hook.Next, "tenants/blue/up/x": hook.Next, "b/1": hook.Next,
	} {
		if got := publish(t, p, r, topic); got != want {
			t.Errorf("publish %s: %v", topic, got)
		}
	}
	for filter, want := range map[string]hook.Verdict{
		"b/+": hook.OK, "b/#": hook.Next, "c": hook.OK, "news": hook.OK, "tenants/blue/down/#": hook.OK, "tenants/+/down/#": hook.Next,
		"$share/g/c": hook.OK, "#": hook.Next, "both/thermo-1": hook.OK, "a/ann/x": hook.Next,
	} {
		if got := subscribe(t, p, r, filter); got != want {
			t.Errorf("subscribe %s: %v", filter, got)
		}
	}
	for _, name := range []string{"+", "#", "%u", "a/b"} {
		r, _, res := connect(t, p, token(name, name))
		if !res.Allowed() {
			t.Fatal(res)
		}
		for _, topic := range []string{"tenants/blue/up/" + name, "tenants/ann/up/" + name, "both/other", "tenants/a/b/up/x"} {
			if got := publish(t, p, r, topic); got != hook.Next {
				t.Errorf("tenant and client %q: publish %s: %v", name, topic, got)
			}
		}
		for _, filter := range []string{"tenants/+/down/#", "tenants/#", "both/+", "both/#"} {
			if got := subscribe(t, p, r, filter); got != hook.Next {
				t.Errorf("tenant and client %q: subscribe %s: %v", name, filter, got)
			}
		}
	}
}

// A token that says nothing of topics leaves them to the ACL file.
func TestTokenWithoutRights(t *testing.T) {
	p := newPlugin(t, files{"s": secret}, func(s *Settings) { s.SecretFile = "s" })
	r, m, res := connect(t, p, sign(t, "HS256", "", []byte(secret), map[string]any{"sub": "ann", "exp": time.Now().Add(time.Hour).Unix()}))
	if !res.Allowed() || publish(t, p, r, "a") != hook.Next || subscribe(t, p, r, "a") != hook.Next {
		t.Fatal(res)
	}
	if d := m.MaxConnectionLifetime; d == nil || *d < time.Hour || *d > time.Hour+time.Minute ||
		!strings.Contains(m.LifetimeCause, "vmq_jwt: the token has expired") {
		t.Errorf("%+v", m)
	}
	p.Configure(defaults(func(s *Settings) { s.SecretFile, s.EndExpired, s.RequireExpiry = "s", false, true }))
	_, m, res = connect(t, p, sign(t, "HS256", "", []byte(secret), map[string]any{"sub": "ann", "exp": time.Now().Add(time.Hour).Unix()}))
	if !res.Allowed() || m.MaxConnectionLifetime != nil {
		t.Errorf("%+v, %+v", m, res)
	}
	if _, _, res = connect(t, p, sign(t, "HS256", "", []byte(secret), map[string]any{"sub": "ann"})); !strings.Contains(res.Cause, "vmq_jwt.require_expiry") {
		t.Errorf("%+v", res)
	}
}

// Files without valid keys are refused with the reason; the former keys stay in force.
func TestBadFiles(t *testing.T) {
	rsaKey := signers()["RS256"]
	public := publicPEM(t, rsaKey)
	der, err := x509.MarshalPKCS8PrivateKey(rsaKey)
	if err != nil {
		t.Fatal(err)
	}
	private := string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}))
	for name, c := range map[string]struct{ key, secret, want string }{
		"private key":            {private, "", "extract the public key"},
		"no key":                 {"sesame", "", "no key found"},
		"damaged PEM":            {public[:100], "", "has no END line"},
		"damaged JSON":           {`{"keys": [`, "", "not a JSON Web Key"},
		"private JWK":            {`{"kty":"EC","crv":"P-256","x":"AA","y":"AA","d":"AA"}`, "", "extract the public key"},
		"point off the curve":    {`{"kty":"EC","crv":"P-256","x":"AA","y":"AA"}`, "", "key number 1 in the file"},
		"algorithm of another":   {strings.Replace(jwkOf(t, rsaKey, "a"), `"kid"`, `"alg":"HS256","kid"`, 1), "", "does not match its algorithm"},
		"public key as secret":   {"", public, "set vmq_jwt.key_file to this file"},
		"JWK as secret":          {"", jwkOf(t, rsaKey, ""), "set vmq_jwt.key_file to this file"},
		"no secret":              {"", "\n \n", "no secret found"},
		"file that is not there": {"", "-", "secret_file"},
	} {
		f := files{"key": c.key, "secret": c.secret}
		s := defaults(func(s *Settings) {
			if c.key != "" {
				s.KeyFile = "key"
			}
			if c.secret != "" {
				s.SecretFile = "secret"
			}
			if c.secret == "-" {
				s.SecretFile = "none"
			}
		})
		if err := Check(s, f.read); err == nil || !strings.Contains(err.Error(), c.want) || strings.Contains(err.Error(), "sesame") {
			t.Errorf("%s: %v", name, err)
		}
	}
	f := files{"s": secret}
	p := newPlugin(t, f, func(s *Settings) { s.SecretFile = "s" })
	token := sign(t, "HS256", "", []byte(secret), map[string]any{"sub": "ann"})
	f["s"] = public
	if err := p.Reload(); err == nil {
		t.Error("the file was taken")
	}
	if _, _, res := connect(t, p, token); !res.Allowed() {
		t.Errorf("the last good secret is gone: %+v", res)
	}
	f["s"] = "another one, also of thirty-two characters"
	if err := p.Reload(); err != nil {
		t.Error(err)
	}
	if _, _, res := connect(t, p, token); res.Allowed() {
		t.Error("the old secret is still in force")
	}
}

func BenchmarkAuthOnPublish(b *testing.B) {
	p := newPlugin(b, files{"s": secret}, func(s *Settings) { s.SecretFile = "s" })
	claims := map[string]any{"sub": "ann", "publish_acl": []any{"site/%u/set", "site/%u/status", "dev/%c/#"}}
	r, _, res := connect(b, p, sign(b, "HS256", "", []byte(secret), claims))
	if !res.Allowed() {
		b.Fatal(res)
	}
	m := &hook.Publish{Client: r.Client, Topic: "dev/dev/temperature"}
	ctx := context.Background()
	b.ReportAllocs()
	for b.Loop() {
		if _, res := p.AuthOnPublish(ctx, m); !res.Allowed() {
			b.Fatal(res)
		}
	}
}
