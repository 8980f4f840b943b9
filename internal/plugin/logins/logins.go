// Package logins authenticates and authorizes clients against a database. It implements VerneMQ's
// vmq_diversity.auth_postgres, auth_cockroachdb, auth_mysql, auth_mysql2, auth_mongodb and auth_redis, with the same
// schemas and password hashes.
//
// The database is queried when a client connects. The client's permissions are then kept in a rights.Cache, so
// connected clients do not depend on the database.
package logins

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/observe/metrics"
	"github.com/mqadmin/mqadmin/internal/plugin/authfile"
	"github.com/mqadmin/mqadmin/internal/plugin/rights"
)

// Options are the collaborators of the plugin.
type Options struct {
	Logger  *slog.Logger
	Metrics *metrics.Registry
	// Rights of the clients that are connected.
	Rights *rights.Cache
}

// Settings may be changed while clients are connected.
type Settings struct {
	// Databases are asked in this order.
	Databases []Database
	// MaxAge is how old the rights of a connected client may be when it uses them, 0 for
	// any age.
	MaxAge time.Duration
	// MaxACL is the largest ACL that is read, in bytes; 0 for no limit.
	MaxACL int
	// Limits of the password checks that are under way.
	Limits authfile.Limits
}

// Logins is the plugin. Its methods are hooks.
type Logins struct {
	log     *slog.Logger
	rights  *rights.Cache
	acls    *acls
	checks  *authfile.Checks // of hashes that are made here
	right   *remembered
	state   atomic.Pointer[state]
	metrics *metrics.Registry
	refused *metrics.Counter
	failed  *metrics.Counter
}

// state is the part that Configure replaces.
type state struct {
	Settings
	sources []*source
}

// New opens the databases. It does not wait for them: one that is away is tried until it is
// there.
func New(o Options, s Settings) (*Logins, error) {
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	l := &Logins{
		log: o.Logger, rights: o.Rights, acls: newACLs(), checks: authfile.NewChecks(0, o.Metrics), right: &remembered{}, metrics: o.Metrics,
		refused: o.Metrics.Counter("auth_password_refused", "CONNECT and AUTH packets refused because of a wrong password or an unknown user."),
		failed:  o.Metrics.Counter("auth_database_errors", "CONNECT packets refused because a user database was unreachable or returned an error."),
	}
	if err := l.Configure(s); err != nil {
		return nil, err
	}
	return l, nil
}

// Configure changes the settings. Databases with unchanged settings keep their connections. After
// an error nothing has changed.
func (l *Logins) Configure(s Settings) error {
	before := l.state.Load()
	next := &state{Settings: s}
	var opened []*source
	for _, d := range s.Databases {
		src := before.find(d)
		if src == nil {
			var err error
			if src, err = l.open(d); err != nil {
				for _, src := range opened {
					src.close()
				}
				return fmt.Errorf("vmq_diversity.%s: %w", d.Kind, err)
			}
			opened = append(opened, src)
		}
		next.sources = append(next.sources, src)
	}
	l.checks.Limit(s.Limits)
	for _, src := range next.sources {
		src.checks.Limit(s.Limits)
	}
	l.state.Store(next)
	if before != nil {
		for _, src := range before.sources {
			if next.find(src.Database) == nil {
				src.close()
			}
		}
	}
	return nil
}

// find returns the source with these settings, nil if there is none.
func (s *state) find(d Database) *source {
	if s != nil {
		for _, src := range s.sources {
			if src.equal(d) {
				return src
			}
		}
	}
	return nil
}

// Settings returns those in force.
func (l *Logins) Settings() Settings { return l.state.Load().Settings }

// Close ends the connections to the databases. The rights of clients stay until they
// disconnect.
func (l *Logins) Close() {
	for _, src := range l.state.Swap(&state{}).sources {
		src.close()
	}
}

// Prompt implements hook.Prompt, because publishing usually needs no query; see TryAuthOnPublish.
func (l *Logins) Prompt() {}

// AuthOnRegister checks user name and password and remembers the client's rights. Of
// several databases the first that knows the user decides.
func (l *Logins) AuthOnRegister(ctx context.Context, r *hook.Register) (*hook.RegisterModifiers, hook.Result) {
	switch {
	case len(l.state.Load().sources) == 0:
		return nil, hook.Pass()
	case r.Method != "": // the name is proved, so only the rights are missing
		if r.Client.HasUsername {
			_ = l.loadRightsByName(ctx, &r.Client) // logged
		}
		return nil, hook.Pass()
	case !r.Client.HasUsername:
		return nil, hook.DenyCredentials().Because("no user name")
	case !r.HasPassword:
		l.refused.Inc()
		return nil, hook.DenyCredentials().Because("no password")
	}
	for {
		s := l.state.Load()
		res, problem := l.login(ctx, s, r)
		if problem == nil {
			return nil, res
		}
		if l.state.Load() == s { // else the database was closed, because its settings have changed
			l.failed.Inc()
			return nil, hook.Deny(packet.ServerUnavailable, "").Because(problem.Error())
		}
	}
}

// login queries the databases. problem is the error of a database that has not answered. Later
// databases are not asked then, because this one might have refused the client.
func (l *Logins) login(ctx context.Context, s *state, r *hook.Register) (_ hook.Result, problem error) {
	for _, src := range s.sources {
		rows, err := src.find(ctx, &r.Client, s.MaxACL)
		if err == nil && len(rows) == 0 {
			continue
		}
		var found *row
		if err == nil {
			found, err = l.match(ctx, src, r, rows)
		}
		switch {
		case errors.Is(err, authfile.ErrBusy):
			return hook.Deny(packet.ServerBusy, "").Because("too many password checks are pending for this address or user"), nil
		case ctx.Err() != nil || errors.Is(err, authfile.ErrGone):
			return authfile.RefuseUnchecked(), nil //nolint:nilerr // that is the error
		case err != nil:
			return hook.Result{}, src.explain(err)
		case found == nil:
			l.refused.Inc()
			return hook.DenyCredentials().Because("wrong password"), nil
		}
		e, err := l.newEntry(&origin{source: src, hash: found.hash}, found, &r.Client, s.MaxACL)
		if err != nil {
			l.failed.Inc()
			return hook.Deny(packet.NotAuthorized, "").Because(err.Error()), nil
		}
		l.rights.Insert(ctx, &r.Client, e)
		return hook.Allow(), nil
	}
	if len(s.sources) > 0 {
		return l.refuseStranger(ctx, s, r), nil
	}
	return hook.Deny(packet.ServerUnavailable, "").Because("database logins were disabled while the client was logging in"), nil
}

// refuseStranger refuses an unknown user after the same time as a wrong password, so clients cannot
// find out which names exist.
func (l *Logins) refuseStranger(ctx context.Context, s *state, r *hook.Register) hook.Result {
	for _, src := range s.sources {
		if hash := src.seen.Load(); hash != nil {
			_, _ = src.hashOf(l).Verify(ctx, r, &src.decoy, func() (bool, error) {
				_, _ = src.verify(ctx, *hash, r.Password)
				return false, nil
			})
			break
		}
	}
	l.refused.Inc()
	return hook.DenyCredentials().Because("unknown user")
}

// match returns the first row with the password of the client, nil without one.
func (l *Logins) match(ctx context.Context, src *source, r *hook.Register, rows []row) (*row, error) {
	for i := range rows {
		hash := rows[i].hash
		if hash == "" && rows[i].invalid == nil {
			continue
		}
		ok, err := false, rows[i].invalid
		switch {
		case err != nil:
		case isSlow(src.Method):
			src.seen.Store(&hash)
			ok, err = src.hashOf(l).Verify(ctx, r, l.right.of(hash), func() (bool, error) { return src.verify(ctx, hash, r.Password) })
		default:
			ok, err = src.verify(ctx, hash, r.Password)
		}
		if errors.Is(err, errRow) {
			src.log.warn("cannot check the password of a client, so the client is refused", &r.Client, "fix the client's record in the database", err)
			continue
		}
		if ok || err != nil {
			return &rows[i], err
		}
	}
	return nil, nil //nolint:nilnil // no row has that password
}

// TryAuthOnPublish implements hook.TryAuthOnPublish. It answers unless the client's rights have to be reloaded.
func (l *Logins) TryAuthOnPublish(p *hook.Publish) (*hook.PublishModifiers, hook.Result, bool) {
	e, ok := l.rights.Lookup(&p.Client)
	if !ok {
		return nil, l.noRights(), true
	}
	if l.isOld(&e) {
		return nil, hook.Result{}, false
	}
	m, res := e.Publish(p)
	return m, res, true
}

// AuthOnPublish lets the rights of the client decide.
func (l *Logins) AuthOnPublish(ctx context.Context, p *hook.Publish) (*hook.PublishModifiers, hook.Result) {
	e, ok := l.rights.Lookup(&p.Client)
	if !ok {
		return nil, l.noRights()
	}
	if l.isOld(&e) {
		e = l.refreshIfStale(ctx, &p.Client, e)
	}
	return e.Publish(p)
}

// AuthOnSubscribe lets the rights of the client decide.
func (l *Logins) AuthOnSubscribe(ctx context.Context, s *hook.Subscribe) (*hook.SubscribeModifiers, hook.Result) {
	e, ok := l.rights.Lookup(&s.Client)
	if !ok {
		return nil, l.noRights()
	}
	if l.isOld(&e) {
		e = l.refreshIfStale(ctx, &s.Client, e)
	}
	return e.Subscribe(s)
}

// OnUnsubscribe rewrites filters as they were when the client subscribed.
func (l *Logins) OnUnsubscribe(ctx context.Context, u *hook.Unsubscribe) ([]string, hook.Result) {
	return l.rights.OnUnsubscribe(ctx, u)
}

// noRights is the answer about a client that no database has let in.
func (l *Logins) noRights() hook.Result {
	if len(l.state.Load().sources) == 0 {
		return hook.Pass()
	}
	return hook.Deny(packet.NotAuthorized, "").Because("the client did not log in as a database user, so it has no permissions from the database")
}
