package authfile

import (
	"bytes"
	"context"
	"fmt"
	"time"
	"unicode/utf8"

	"github.com/xdg-go/scram"

	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/observe/metrics"
)

// PasswdName is the name of the password plugin in plugins.<name> and in
// auth_plugins.
const PasswdName = "vmq_passwd"

// Passwd is the password file plugin. A client without user name, or with one
// that is not in the file, is left to the next plugin; a wrong password is
// refused as such.
type Passwd struct {
	*Checks
	file *file[users]
	bad  *metrics.Counter
	// scram makes the conversations of SCRAM-SHA-256.
	scram *scram.Server
}

// users is a loaded password file. It is a struct because file keeps a pointer.
type users struct {
	byName map[string]*user
	// decoy stands for users that the file does not have: checking a password costs as
	// much, and none is right. It is nil for an empty file.
	decoy *user
	// foreign is the first line with a name that is not UTF-8, 0 without one.
	foreign int
}

// listWarnings names entries that no client can use, as names in MQTT are UTF-8.
func (u *users) listWarnings() []string {
	if u.foreign == 0 {
		return nil
	}
	return []string{fmt.Sprintf("the user name in line %d is not UTF-8, so no client can log in with that name: save the file in UTF-8", u.foreign)}
}

func (p *Passwd) listWarnings() []string { return p.file.listWarnings() }

// user is one entry.
type user struct {
	hash hash
	// right spares a reconnecting client the slow hash. It lives as long as the loaded
	// file.
	right Right
}

// NewPasswd returns the plugin with the loaded file. An invalid file is logged, and the plugin then
// has no users.
func NewPasswd(o FileOptions) *Passwd {
	p := &Passwd{
		Checks: NewChecks(0, o.Metrics),
		file:   newFile(PasswdName, o, parseUsers),
		bad:    o.Metrics.Counter("auth_password_refused", "CONNECT and AUTH packets refused because of a wrong password or an unknown user."),
	}
	p.scram, _ = scram.SHA256.NewServer(p.credentials) // never fails
	_ = p.file.load()                                  // logged, and shown by the gauge
	return p
}

// Run re-reads the file at its interval until ctx ends.
func (p *Passwd) Run(ctx context.Context) { p.file.run(ctx, p.disconnectDeleted) }

// Reload re-reads the file now. On an error the last good content stays.
func (p *Passwd) Reload() error { return p.file.load() }

// File returns the current path, for a watcher.
func (p *Passwd) File() string { return p.file.name() }

// Check returns an error if a file cannot be used.
func (p *Passwd) Check(path string) error { return p.file.check(path) }

// Configure changes path and interval at run time and loads the file.
func (p *Passwd) Configure(path string, interval time.Duration) error {
	return p.file.configure(path, interval)
}

// Interval returns how often the file is read again.
func (p *Passwd) Interval() time.Duration { return p.file.reloadInterval() }

// Users returns how many users the loaded file has.
func (p *Passwd) Users() int {
	if u := p.file.good.Load(); u != nil {
		return len(u.byName)
	}
	return 0
}

// AuthOnRegister checks user name and password. Clients that have authenticated with another method
// need none.
func (p *Passwd) AuthOnRegister(ctx context.Context, r *hook.Register) (*hook.RegisterModifiers, hook.Result) {
	all := p.file.good.Load()
	if !r.Client.HasUsername || r.Method != "" {
		return nil, hook.Pass()
	}
	if all == nil {
		return nil, hook.Pass().Because(p.file.whyNotLoaded())
	}
	u := all.byName[r.Client.Username]
	if u == nil {
		return nil, hook.Pass()
	}
	if !r.HasPassword {
		p.bad.Inc()
		return nil, hook.DenyCredentials().Because("no password")
	}
	if ok, err := p.check(ctx, u, r); !ok {
		return nil, p.refusal(err, "wrong password")
	}
	return nil, hook.Allow()
}

// parseUsers reads a password file: user:hash lines, comments and blank lines. Blanks
// around names and hashes do not count, as in mosquitto. Of two entries of one user the
// last counts, as in VerneMQ.
func parseUsers(path string, data []byte) (*users, error) {
	u := &users{byName: map[string]*user{}}
	err := eachPassword(path, data, func(e PasswordLine, h hash) {
		if u.foreign == 0 && !utf8.ValidString(e.Name) {
			u.foreign = e.Number
		}
		u.byName[e.Name] = &user{hash: h}
		if u.decoy == nil || h.slow {
			u.decoy = &user{hash: h.decoy()}
		}
	})
	if err != nil {
		return nil, err
	}
	return u, nil
}

// eachPassword calls fn for each entry of a password file, until it finds an invalid line.
func eachPassword(path string, data []byte, fn func(PasswordLine, hash)) error {
	return eachLine(data, func(n int, line []byte) error {
		if blankOrComment(line) {
			return nil
		}
		name, rest, ok := bytes.Cut(line, []byte(":"))
		name = bytes.TrimSpace(name)
		if !ok || len(name) == 0 {
			return &ParseError{File: path, Line: n, Msg: "expected user:hash"}
		}
		e := PasswordLine{Number: n, Name: string(name), Hash: string(bytes.TrimSpace(rest))}
		h, err := parseHash(e.Hash)
		if err != nil {
			return &ParseError{File: path, Line: n, Msg: err.Error()}
		}
		fn(e, h)
		return nil
	})
}
