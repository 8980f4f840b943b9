package users

import (
	"context"
	"errors"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/cluster/account"
	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/plugin/authfile"
)

// maxCatchUpWait limits how long a login waits for the node to catch up. An election takes much less.
const maxCatchUpWait = 10 * time.Second

// password is a parsed hash. It remembers the last correct password, so that a reconnect costs no slow hash.
type password struct {
	hash string
	*authfile.Password
}

// login is a CONNECT between auth_on_register and on_register.
type login struct{ stopCleanup func() bool }

// StoresUser implements hook.UserStore.
func (p *Plugin) StoresUser(c *hook.Client) bool {
	return c.HasUsername && p.instances.Load() > 0 && p.rules.Load().table.Hash(c.Username) != ""
}

// AuthOnRegister checks the password of a user of the cluster.
func (p *Plugin) AuthOnRegister(ctx context.Context, r *hook.Register) (*hook.RegisterModifiers, hook.Result) {
	if !r.Client.HasUsername || r.Method != "" {
		return nil, hook.Pass()
	}
	t, isUsable := p.awaitTable(ctx)
	hash := t.Hash(r.Client.Username)
	switch {
	case hash == "":
		return nil, hook.Pass()
	case !isUsable:
		return nil, p.refuseStale()
	case !r.HasPassword:
		return nil, p.refuse(nil, "no password")
	}
	pw, err := p.parsePassword(r.Client.Username, hash)
	if err != nil { // a newer version may store hashes in another form
		return nil, p.refuse(nil, "the stored password hash is invalid: "+err.Error())
	}
	if ok, err := p.checks.VerifyPassword(ctx, r, pw); !ok {
		return nil, p.refuse(err, "wrong password")
	}
	if now, _ := p.cfg.Metadata.Accounts(); now.Hash(r.Client.Username) != hash { // the check may have waited for its turn
		return nil, p.refuse(nil, "the user was deleted, or the password was changed, while the client was logging in")
	}
	p.logins.Store(r, &login{stopCleanup: context.AfterFunc(ctx, func() { p.logins.Delete(r) })})
	if ctx.Err() != nil { // the clean-up may have run before the entry was stored
		p.logins.Delete(r)
	}
	return nil, hook.Allow()
}

// OnRegister disconnects a client whose user was deleted while its session was being opened. The search for the
// connections of that user may have missed it.
func (p *Plugin) OnRegister(r *hook.Register) {
	v, _ := p.logins.LoadAndDelete(r)
	l, ok := v.(*login)
	if !ok {
		return
	}
	l.stopCleanup()
	if t, _ := p.cfg.Metadata.Accounts(); t.Hash(r.Client.Username) == "" {
		p.revocations.addUsers(r.Client.Username)
	}
}

// AuthOnStranger refuses a user that no plugin knows. The answer and its duration are those for a wrong password,
// so that clients cannot find out which names exist.
func (p *Plugin) AuthOnStranger(ctx context.Context, r *hook.Register) hook.Result {
	t, isCurrent := p.cfg.Metadata.Accounts()
	if !isCurrent && !p.cfg.AllowStale() {
		return p.refuseStale()
	}
	var err error
	if decoy := findDecoy(t, r.Client.Username); decoy != nil && r.HasPassword {
		_, err = p.checks.VerifyPassword(ctx, r, decoy)
	}
	return p.refuse(err, "unknown user")
}

// findDecoy returns a hash that costs as much as that of a user next to the name, or nil if there are no users.
func findDecoy(t *account.Table, name string) *authfile.Password {
	for _, from := range []string{name, ""} {
		for u := range t.Users(from) {
			if pw, err := authfile.ParsePassword(u.Hash); err == nil {
				return pw.Decoy()
			}
		}
	}
	return nil
}

// awaitTable returns the users, and whether they may be used for a login. It waits during an election, and while
// the node catches up.
func (p *Plugin) awaitTable(ctx context.Context) (t *account.Table, isUsable bool) {
	isDecided := func() bool {
		isCatchingUp := p.cfg.IsCatchingUp() // first, so that the table has the changes if it is false
		t, isUsable = p.cfg.Metadata.Accounts()
		isUsable = !isCatchingUp && (isUsable || p.cfg.AllowStale())
		return isUsable || !isCatchingUp && p.cfg.Metadata.IsIsolated()
	}
	if !isDecided() {
		ctx, cancel := context.WithTimeout(ctx, maxCatchUpWait)
		defer cancel()
		cadence.Await(ctx, catchUpInterval, isDecided)
	}
	p.currentRules() // a node that admits a client must keep its rules, even if an election begins before Run has noticed the catch-up
	return t, isUsable
}

// parsePassword returns the same value for all logins of a user until the hash changes.
func (p *Plugin) parsePassword(name, hash string) (*authfile.Password, error) {
	v, _ := p.passwords.Load(name)
	if known, ok := v.(*password); ok && known.hash == hash {
		return known.Password, nil
	}
	pw, err := authfile.ParsePassword(hash)
	if err == nil {
		p.passwords.Store(name, &password{hash: hash, Password: pw})
	}
	return pw, err
}

// refuse returns the answer to a failed password check. Only the log shows the cause.
func (p *Plugin) refuse(err error, cause string) hook.Result {
	switch {
	case err == nil:
		p.refused.Inc()
		return hook.DenyCredentials().Because(cause)
	case errors.Is(err, authfile.ErrBusy):
		return hook.Deny(packet.ServerBusy, "").Because("too many password checks are in progress for this address or user")
	}
	return authfile.RefuseUnchecked()
}

// refuseStale returns an answer after which clients try again, possibly on another node.
func (p *Plugin) refuseStale() hook.Result {
	p.stale.Inc()
	return hook.Deny(packet.ServerUnavailable, "").Because(staleCause)
}

const staleCause = "this node has not caught up with the cluster, so its users and ACL rules may be out of date (see vmq_users.allow_stale)"
