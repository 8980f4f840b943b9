package jwt

import (
	"strings"
	"testing"

	"github.com/mqadmin/mqadmin/internal/engine/hook"
)

// Only a signed token is accepted as a password, and no password makes the broker panic.
func FuzzPassword(f *testing.F) {
	p := newPlugin(f, files{"s": secret}, func(s *Settings) { s.SecretFile = "s" })
	good := sign(f, "HS256", "", []byte(secret), map[string]any{"sub": "ann"})
	for _, seed := range []string{good, "eyJ.eyJ.x", "ew.e30.", `eyJhbGciOm51bGx9.e30.e30`, "eyJhbGciOiJub25lIn0.e30."} {
		f.Add(seed)
	}
	same := strings.NewReplacer("=", "", "\r", "", "\n", "") // base64 may have these
	f.Fuzz(func(t *testing.T, password string) {
		if _, res := p.AuthOnRegister(t.Context(), &hook.Register{Password: []byte(password), HasPassword: true}); res.Allowed() && same.Replace(password) != good {
			t.Errorf("%q is accepted", password)
		}
	})
}

// Any file of keys gives keys that fit their algorithms, or an error.
func FuzzKeys(f *testing.F) {
	for _, s := range signers() {
		f.Add([]byte(publicPEM(f, s)))
		f.Add([]byte(jwkOf(f, s, "k")))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		keys, err := parseKeys(data)
		if (err == nil) != (len(keys) > 0) {
			t.Errorf("%d keys and the error %v", len(keys), err)
		}
		for _, k := range keys {
			if len(k.algorithms) == 0 || k.value == nil {
				t.Errorf("%+v", k)
			}
		}
	})
}
