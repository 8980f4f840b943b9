// Package jwt authenticates clients with JSON Web Tokens: the plugin vmq_jwt. A client sends its token as the password,
// or in the AUTH packets of MQTT 5. The plugin verifies the signature with keys from files, or with the keys that the
// issuer publishes (JWKS). The token's claims provide the user name, the client id and the permitted topics.
//
// github.com/golang-jwt/jwt/v5 checks signatures and times, and github.com/go-jose/go-jose/v4 parses JSON Web Keys.
package jwt

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	jwtlib "github.com/golang-jwt/jwt/v5"

	"github.com/mqadmin/mqadmin/internal/base/latch"
	"github.com/mqadmin/mqadmin/internal/base/outbound"
	"github.com/mqadmin/mqadmin/internal/base/textfile"
	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/observe/metrics"
	"github.com/mqadmin/mqadmin/internal/plugin/rights"
)

// Name is the name of the plugin in plugins.<name> and in auth_plugins.
const Name = "vmq_jwt"

// Settings are those of vmq_jwt.*. Lists are separated by commas.
type Settings struct {
	KeyFile        string // public keys: PEM, JWK, sets of JWK
	SecretFile     string
	SecretEncoding string // Text, Base64, Hex
	Source         Source
	Interval       time.Duration // how often the files are read again; 0 is never

	Issuers, Audiences string // one of each must be the token's; empty is any issuer, and no audience
	AudienceClaim      string // the claim that has the audience
	Types              string // values of the header typ; empty is any but those of other kinds of tokens
	Leeway             time.Duration
	RequireExpiry      bool
	// EndExpired ends connections when their token expires.
	EndExpired bool

	// UsernameClaim names the claim that becomes the user name, ClientIDClaim the one that
	// becomes the client id; empty leaves the client's.
	UsernameClaim, ClientIDClaim string
	// PublishClaims and SubscribeClaims name claims with patterns of topics; Publish and
	// Subscribe are patterns for every client with a token.
	PublishClaims, SubscribeClaims string
	Publish, Subscribe             string
	MaxPatterns                    int
}

// Options are the settings and collaborators of the plugin.
type Options struct {
	ReadFile func(path string) ([]byte, error)
	Dial     func(ctx context.Context, network, address string) (net.Conn, error)
	Proxy    func(*http.Request) (*url.URL, error) // as in http.Transport
	Logger   *slog.Logger
	Metrics  *metrics.Registry
	// Rights has the rights of connected clients.
	Rights *rights.Cache
}

// Plugin authorizes clients with tokens. All others are left to the next plugin.
type Plugin struct {
	readFile  func(string) ([]byte, error)
	log       *slog.Logger
	rules     atomic.Pointer[rules]
	published published
	rights    *rights.Cache
	refused   *metrics.Counter
	failed    atomic.Bool
	wake      chan struct{} // signals a changed interval to Run

	mu      sync.Mutex // serializes loading; guards the fields below
	wanted  Settings   // in force once their files are good
	lastErr string     // so that a lasting error is logged once
}

// rules are the compiled settings. They never change.
type rules struct {
	Settings
	parser                         *jwtlib.Parser
	keys                           keyring // from files
	issuers, audiences, types      []string
	publishClaims, subscribeClaims []string
	publish, subscribe             []template
}

// New returns the plugin with its files loaded. Files that cannot be used are logged, and
// the tokens that need them refused.
func New(s Settings, o Options) *Plugin {
	log := cmp.Or(o.Logger, slog.New(slog.DiscardHandler))
	p := &Plugin{
		readFile: o.ReadFile, log: log, rights: o.Rights, wake: make(chan struct{}, 1),
		refused: o.Metrics.Counter("jwt_refused", "CONNECT and AUTH packets refused because of their token (vmq_jwt)."),
		published: published{
			dial: o.Dial, proxy: o.Proxy, log: log, wake: make(chan struct{}, 1), changed: make(chan struct{}),
			failures: o.Metrics.Counter("jwt_keys_failed", "Failed requests to vmq_jwt.jwks_url."),
		},
	}
	o.Metrics.Gauge("auth_file_error", "The value is 1 while the password file or ACL file of a plugin cannot be loaded, and 0 otherwise.", func() int64 {
		if p.failed.Load() {
			return 1
		}
		return 0
	}, metrics.Label{Name: "plugin", Value: Name})
	p.Configure(s)
	return p
}

// Check returns an error if the settings cannot be used.
func Check(s Settings, readFile func(string) ([]byte, error)) error {
	_, _, err := compile(s, readFile)
	return err
}

// compile reads the files and prepares the settings. Beside an error r has the usable part. warning
// names weak secrets.
func compile(s Settings, readFile func(string) ([]byte, error)) (r *rules, warning string, err error) {
	options := []jwtlib.ParserOption{
		jwtlib.WithLeeway(s.Leeway), jwtlib.WithIssuedAt(), jwtlib.WithJSONNumber(), jwtlib.WithPaddingAllowed(),
		jwtlib.WithStrictDecoding(),
	}
	if s.RequireExpiry {
		options = append(options, jwtlib.WithExpirationRequired())
	}
	r = &rules{
		Settings: s, parser: jwtlib.NewParser(options...), issuers: textfile.SplitList(s.Issuers), audiences: textfile.SplitList(s.Audiences),
		publishClaims: textfile.SplitList(s.PublishClaims), subscribeClaims: textfile.SplitList(s.SubscribeClaims), types: textfile.SplitList(s.Types),
	}
	var errs []error
	if s.KeyFile == "" && s.SecretFile == "" && s.Source.URL == "" {
		errs = append(errs, errors.New("no key is configured to verify tokens: set vmq_jwt.key_file, vmq_jwt.secret_file or vmq_jwt.jwks_url"))
	}
	if s.KeyFile != "" {
		data, err := readFile(s.KeyFile)
		var keys keyring
		if err == nil {
			keys, err = parseKeys(data)
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("vmq_jwt.key_file: %s: %w", s.KeyFile, err))
		}
		r.keys = append(r.keys, keys...)
	}
	if s.SecretFile != "" {
		data, err := readFile(s.SecretFile)
		var keys keyring
		weak := 0
		if err == nil {
			keys, weak, err = parseSecrets(data, s.SecretEncoding)
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("vmq_jwt.secret_file: %s: %w", s.SecretFile, err))
		}
		if weak > 0 {
			warning = fmt.Sprintf("the secret in line %d of %s is shorter than 32 bytes: anyone who has a token may be able to guess the secret and "+
				"forge tokens", weak, s.SecretFile)
		}
		r.keys = append(r.keys, keys...)
	}
	if _, err := (outbound.TLS{CAFile: s.Source.CAFile}).Config(); err != nil {
		errs = append(errs, fmt.Errorf("vmq_jwt.jwks_cafile: %w", err))
	}
	if r.publish, err = parseTemplates("vmq_jwt.publish", s.Publish); err != nil {
		errs = append(errs, err)
	}
	if r.subscribe, err = parseTemplates("vmq_jwt.subscribe", s.Subscribe); err != nil {
		errs = append(errs, err)
	}
	return r, warning, errors.Join(errs...)
}

func parseTemplates(key, patterns string) ([]template, error) {
	var out []template
	for _, text := range textfile.SplitList(patterns) {
		t, err := parseTemplate(text)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", key, err)
		}
		out = append(out, t)
	}
	return out, nil
}

// Configure changes the settings at run time. If their files cannot be used, the former settings
// stay until they can.
func (p *Plugin) Configure(s Settings) {
	p.mu.Lock()
	p.wanted = s
	p.mu.Unlock()
	_ = p.Reload() // logged, and shown by the gauge
	latch.Signal(p.wake)
}

// Settings returns those in force.
func (p *Plugin) Settings() Settings { return p.rules.Load().Settings }

// Files lists those that Reload reads.
func (p *Plugin) Files() []string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.DeleteFunc([]string{p.wanted.KeyFile, p.wanted.SecretFile, p.wanted.Source.CAFile}, func(path string) bool { return path == "" })
}

// Reload reads the files again. On an error the keys that were read last stay.
func (p *Plugin) Reload() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	next, warning, err := compile(p.wanted, p.readFile)
	before := p.rules.Load()
	if err == nil || before == nil {
		p.rules.Store(next)
		p.published.configure(next.Source)
	}
	if err != nil {
		p.failed.Store(true)
		if err.Error() != p.lastErr {
			p.lastErr = err.Error()
			effect := "the previous ones remain in use"
			if before == nil {
				effect = "tokens that need them are refused"
			}
			p.log.Error("the settings or key files of vmq_jwt cannot be used: "+effect, "plugin", Name, "error", err)
		}
		return err
	}
	p.lastErr = ""
	if p.failed.Swap(false) {
		p.log.Info("the settings and key files of vmq_jwt are valid again", "plugin", Name)
	}
	if warning != "" && (before == nil || before.SecretFile != next.SecretFile) {
		p.log.Warn(warning, "plugin", Name)
	}
	return nil
}

// Run reads published keys and files again until ctx ends.
func (p *Plugin) Run(ctx context.Context) {
	var wg sync.WaitGroup
	wg.Go(func() { p.published.run(ctx) })
	defer wg.Wait()
	for ctx.Err() == nil {
		interval := p.rules.Load().Interval
		if interval <= 0 {
			interval = never
		}
		timer := time.NewTimer(interval)
		select {
		case <-ctx.Done():
		case <-p.wake:
		case <-timer.C:
			_ = p.Reload() // logged, and shown by the gauge
		}
		timer.Stop()
	}
}

// Prompt says that publishing and subscribing look at memory only; see hook.Prompt. A
// CONNECT may wait for a key that was published a moment ago.
func (p *Plugin) Prompt() {}

// AuthOnRegister checks the token that a client sends as its password, or has sent in an
// exchange. Other passwords are for other plugins.
func (p *Plugin) AuthOnRegister(ctx context.Context, r *hook.Register) (*hook.RegisterModifiers, hook.Result) {
	proved, exchanged := r.State.(proof)
	if !exchanged {
		if !r.HasPassword || r.Method != "" || !isToken(string(r.Password)) {
			return nil, hook.Pass()
		}
		claims, refused := p.verify(ctx, string(r.Password))
		if refused != nil {
			return nil, p.refuse(refused)
		}
		proved = proof(claims)
	}
	m, refused := p.admit(ctx, &r.Client, proved)
	if refused != nil {
		return nil, p.refuse(refused)
	}
	return m, hook.Allow()
}

// proof are the claims of a token that is right.
type proof map[string]any

func (p *Plugin) refuse(r *refusal) hook.Result {
	p.refused.Inc()
	return hook.Deny(r.reason(), "").Because(Name + ": " + r.text)
}

// methods are the authentication methods whose data is a token. The names come from Azure Event
// Grid, and clients support them.
var methods = []string{"OAUTH2-JWT", "CUSTOM-JWT"}

// OnAuth checks the token of an exchange. A client that authenticates again with a new
// token before the old one expires stays connected.
func (p *Plugin) OnAuth(ctx context.Context, a *hook.Auth) (hook.AuthAnswer, hook.Result) {
	if !slices.Contains(methods, a.Method) {
		return hook.AuthAnswer{}, hook.Pass()
	}
	claims, refused := p.verify(ctx, string(a.Data))
	if refused != nil {
		return hook.AuthAnswer{}, p.refuse(refused)
	}
	answer := hook.AuthAnswer{State: proof(claims)}
	if name := p.rules.Load().UsernameClaim; name != "" {
		answer.Username, _ = textClaim(claims, name) // AuthOnRegister refuses a token without it
	}
	if !a.Reauthenticate {
		return answer, hook.Allow()
	}
	m, refused := p.admit(ctx, &a.Client, proof(claims))
	if refused == nil && m.SubscriberID != nil && *m.SubscriberID != a.Client.ID {
		refused = refuse("the new token is for a different client id")
	}
	if refused != nil {
		return hook.AuthAnswer{}, p.refuse(refused)
	}
	answer.CheckSubscriptions = m.CheckSubscriptions
	answer.MaxConnectionLifetime, answer.LifetimeCause = new(time.Duration), m.LifetimeCause
	if m.MaxConnectionLifetime != nil {
		answer.MaxConnectionLifetime = m.MaxConnectionLifetime
	}
	return answer, hook.Allow()
}

// admit converts the claims of a client to modifiers, and stores its rights.
func (p *Plugin) admit(ctx context.Context, c *hook.Client, claims proof) (*hook.RegisterModifiers, *refusal) {
	s := p.rules.Load()
	client, m := *c, &hook.RegisterModifiers{CheckSubscriptions: s.canGrantSubscriptions()}
	if s.UsernameClaim != "" {
		name, err := textClaim(claims, s.UsernameClaim)
		if err != nil {
			return nil, refuse("%v (required by vmq_jwt.username_claim)", err)
		}
		client.Username, client.HasUsername, m.Username = name, true, &name
	}
	if s.ClientIDClaim != "" {
		id, err := textClaim(claims, s.ClientIDClaim)
		if err != nil {
			return nil, refuse("%v (required by vmq_jwt.client_id_claim)", err)
		}
		client.ID.ClientID = id
		m.SubscriberID = &client.ID
	}
	expiry, err := jwtlib.MapClaims(claims).GetExpirationTime()
	if err == nil && expiry != nil && s.EndExpired {
		left := max(time.Until(expiry.Add(s.Leeway)), time.Millisecond)
		m.MaxConnectionLifetime, m.LifetimeCause = &left, Name+": the token has expired: the client needs a new one"
	}
	return m, p.grant(ctx, s, &client, claims)
}
