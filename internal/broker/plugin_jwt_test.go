package broker

import (
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"time"

	jwtlib "github.com/golang-jwt/jwt/v5"

	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/observe/logging"
	"github.com/mqadmin/mqadmin/internal/plugin/jwt"
	"github.com/mqadmin/mqadmin/internal/test/kit/certtest"
	"github.com/mqadmin/mqadmin/internal/test/kit/poll"
)

const tokenSecret = "a secret of thirty-two characters, at least"

// token returns one that is signed with tokenSecret.
func token(t *testing.T, claims jwtlib.MapClaims) string {
	t.Helper()
	text, err := jwtlib.NewWithClaims(jwtlib.SigningMethodHS256, claims).SignedString([]byte(tokenSecret))
	if err != nil {
		t.Fatal(err)
	}
	return text
}

// tokenLiveCases has one for each setting of vmq_jwt, see liveCases.
func tokenLiveCases(t *testing.T, dir string) map[string]liveCase {
	t.Helper()
	other := filepath.Join(dir, "other-secret")
	writeFile(t, other, "b3RoZXI=")
	key := filepath.Join(dir, "key.json")
	writeFile(t, key, `{"kty": "OKP", "crv": "Ed25519", "x": "11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo"}`)
	ca := certtest.NewCA().File(t)
	out := map[string]liveCase{}
	for name, value := range map[string]string{
		"key_file KeyFile": key, "secret_file SecretFile": other, "secret_encoding SecretEncoding": "text", "reload_interval Interval": "77s",
		"jwks_url URL": "https://id.example.com/keys", "jwks_cafile CAFile": ca, "jwks_refresh_interval Refresh": "77s",
		"jwks_retry_interval Retry": "77s", "jwks_timeout Timeout": "77s",
		"issuer Issuers": "a,b", "audience Audiences": "a", "leeway Leeway": "7s", "require_expiry RequireExpiry": "on", "disconnect_expired EndExpired": "off",
		"username_claim UsernameClaim": "name", "client_id_claim ClientIDClaim": "id", "publish_claim PublishClaims": "pub", "subscribe_claim SubscribeClaims": "sub",
		"audience_claim AudienceClaim": "client_id", "token_type Types": "at+jwt",
		"publish Publish": "a/%{https://example.com/b}", "subscribe Subscribe": "a/+", "max_patterns MaxPatterns": "7",
	} {
		setting, field, _ := strings.Cut(name, " ")
		out["vmq_jwt."+setting] = liveCase{value, func(b *Broker) any {
			s := reflect.ValueOf(hooksOf[*jwt.Plugin](b).Settings())
			if f := s.FieldByName("Source").FieldByName(field); f.IsValid() {
				return f.Interface()
			}
			return s.FieldByName(field).Interface()
		}}
	}
	return out
}

// Clients log in with tokens, get names and rights from them, and are refused with one
// line in the log each.
func TestTokens(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		dir := t.TempDir()
		secret, acl, log := filepath.Join(dir, "secret"), filepath.Join(dir, "acl"), filepath.Join(dir, "console.log")
		writeFile(t, secret, tokenSecret+"\n")
		writeFile(t, acl, "pattern write of/%u\n")
		lines := []string{
			"allow_anonymous = off", "plugins.vmq_passwd = on", "vmq_passwd.password_file = " + passwordFile(t, "alice", "sesame"),
			"plugins.vmq_acl = on", "vmq_acl.acl_file = " + acl, "plugins.vmq_jwt = on", "vmq_jwt.secret_file = " + secret,
			"vmq_jwt.client_id_claim = device", "vmq_jwt.leeway = 0",
		}
		b := runBroker(t, testBrokerWith(t, logging.Options{Console: "file", ConsoleFile: logging.File{Path: log}}, func() []string { return lines }, dir))
		logged := func(parts ...string) func() bool {
			return func() bool {
				text, err := os.ReadFile(log)
				if err != nil {
					t.Fatal(err)
				}
				for line := range strings.Lines(string(text)) {
					all := true
					for _, part := range parts {
						all = all && strings.Contains(line, part)
					}
					if all {
						return true
					}
				}
				return false
			}
		}
		address := addressOf(t, b, "listener.tcp.default")
		claims := jwtlib.MapClaims{"sub": "ann", "device": "thermo-1", "subscribe_acl": []string{"down/%c/#"}, "publish_acl": []string{"up/%c"}}
		for _, v := range []byte{4, 5} {
			c := dialClient(t, "tcp", address)
			if r := c.connect(v, "anything", "unused", token(t, claims)); r != 0 {
				t.Fatalf("MQTT %d: %v", v, r)
			}
			if r := c.subscribe("down/thermo-1/#"); r != 1 {
				t.Errorf("MQTT %d: SUBSCRIBE: %v", v, r)
			}
			if r := c.subscribe("down/#"); !r.Failed() {
				t.Errorf("MQTT %d: SUBSCRIBE beyond the rights: %v", v, r)
			}
			for _, topic := range []string{"up/thermo-1", "of/ann"} { // by the token, by the ACL file
				if r := c.publish(topic); r.Failed() {
					t.Errorf("MQTT %d: PUBLISH to %s: %v", v, topic, r)
				}
			}
		}
		// Without a client id of its own, the client gets that of the token.
		c := dialClient(t, "tcp", address)
		c.write(&packet.Connect{Version: 5, CleanStart: true, Password: []byte(token(t, claims)), HasPassword: true})
		if ack, ok := c.read().(*packet.Connack); !ok || ack.Reason != 0 || ack.AssignedClientID != "thermo-1" {
			t.Errorf("%+v", ack)
		}
		if r := dialClient(t, "tcp", address).connect(5, "a", "alice", "sesame"); r != 0 {
			t.Errorf("a client with a password: %v", r)
		}
		for id, wrong := range map[string]struct {
			claims jwtlib.MapClaims
			cause  string
		}{
			"old":    {jwtlib.MapClaims{"sub": "ann", "device": "x", "exp": time.Now().Add(-time.Hour).Unix()}, "the client needs a new one"},
			"early":  {jwtlib.MapClaims{"sub": "ann", "device": "x", "nbf": time.Now().Add(24 * time.Hour).Unix()}, "vmq_jwt.leeway"},
			"nobody": {jwtlib.MapClaims{"device": "x"}, "vmq_jwt.username_claim"},
		} {
			if r := dialClient(t, "tcp", address).connect(4, id, "u", token(t, wrong.claims)); r != packet.BadUserNameOrPassword && r != 4 {
				t.Errorf("%s: %v", id, r)
			}
			poll.Until(t, "the line of "+id, logged(`msg="client refused"`, "client_id="+id, `reason="vmq_jwt: `, wrong.cause))
		}
		// An expired token ends the connection.
		c = dialClient(t, "tcp", address)
		claims["device"], claims["exp"] = "brief", time.Now().Add(time.Second).Unix()+1
		if r := c.connect(5, "x", "", token(t, claims)); r != 0 {
			t.Fatal(r)
		}
		if d, ok := c.read().(*packet.Disconnect); !ok || d.Reason != packet.AdministrativeAction {
			t.Errorf("%+v", d)
		}
		poll.Until(t, "the line of brief", logged(`msg="client disconnected by the broker"`, "client_id=brief", "vmq_jwt: the token has expired"))
		if logged("eyJ")() {
			t.Error("a token is in the log")
		}
	})
}

// A client of MQTT 5 that sends a new token in time stays connected.
func TestTokenIsRenewed(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		secret := filepath.Join(t.TempDir(), "secret")
		writeFile(t, secret, tokenSecret)
		b := serveBroker(t, "allow_anonymous = off", "authentication_methods = OAUTH2-JWT",
			"plugins.vmq_jwt = on", "vmq_jwt.secret_file = "+secret, "vmq_jwt.leeway = 0")
		c := dialClient(t, "tcp", addressOf(t, b, "listener.tcp.default"))
		claims := func(user, topic string, life time.Duration) []byte {
			return []byte(token(t, jwtlib.MapClaims{"sub": user, "exp": float64(time.Now().Add(life).UnixMilli()) / 1000, "publish_acl": []string{topic}}))
		}
		c.write(&packet.Connect{
			Version: 5, ClientID: "c", CleanStart: true, HasAuthMethod: true,
			AuthMethod: "OAUTH2-JWT", AuthData: claims("ann", "a", 3*time.Second),
		})
		if ack, ok := c.read().(*packet.Connack); !ok || ack.Reason != 0 {
			t.Fatalf("%+v", ack)
		}
		if r := c.publish("a"); r.Failed() {
			t.Errorf("PUBLISH: %v", r)
		}
		begin := time.Now()
		c.write(&packet.Auth{Reason: packet.ReAuthenticate, Method: "OAUTH2-JWT", Data: claims("ann", "b", 6*time.Second)})
		if a, ok := c.read().(*packet.Auth); !ok || a.Reason != 0 {
			t.Fatalf("%+v", a)
		}
		if r := c.publish("b"); r.Failed() {
			t.Errorf("PUBLISH by the new token: %v", r)
		}
		if r := c.publish("a"); !r.Failed() {
			t.Error("the former token still counts")
		}
		if d, ok := c.read().(*packet.Disconnect); !ok || d.Reason != packet.AdministrativeAction || time.Since(begin) < 5*time.Second {
			t.Errorf("%+v after %v", d, time.Since(begin))
		}
		c = dialClient(t, "tcp", addressOf(t, b, "listener.tcp.default"))
		c.write(&packet.Connect{
			Version: 5, ClientID: "c", CleanStart: true, HasAuthMethod: true, AuthMethod: "OAUTH2-JWT", AuthData: claims("ann", "a", time.Minute),
		})
		c.read()
		c.write(&packet.Auth{Reason: packet.ReAuthenticate, Method: "OAUTH2-JWT", Data: claims("bob", "b", time.Minute)})
		if d, ok := c.read().(*packet.Disconnect); !ok || d.Reason != packet.NotAuthorized {
			t.Errorf("another user's token: %+v", d)
		}
	})
}
