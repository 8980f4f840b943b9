package authfile

import (
	"context"
	"crypto/rand"
	"errors"

	"github.com/mqadmin/mqadmin/internal/engine/hook"
)

// This file offers the hashes and the rule matching of the two files to packages that store users elsewhere.

// PasswordLine is an entry of a password file.
type PasswordLine struct {
	// Number counts from 1.
	Number     int
	Name, Hash string
}

// ParsePasswords returns the entries of a password file, in the order of their lines.
func ParsePasswords(path string, data []byte) ([]PasswordLine, error) {
	var lines []PasswordLine
	err := eachPassword(path, data, func(e PasswordLine, _ hash) { lines = append(lines, e) })
	return lines, err
}

// HashPassword returns a salted hash in the default form of the password file.
func HashPassword(password []byte) (string, error) { return newHash(password, HashOptions{}) }

// GeneratePassword returns a password with 128 random bits, and its hash. Nobody can guess such a password however fast the
// hash is, so the hash has one round.
func GeneratePassword() (password, hash string, err error) {
	password = rand.Text()
	hash, err = newHash([]byte(password), HashOptions{Iterations: 1})
	return password, hash, err
}

// Password verifies passwords against one hash.
type Password struct {
	hash  hash
	right Right
}

// ParsePassword parses a hash in any form that a password file may contain. Its errors do not quote the text.
func ParsePassword(text string) (*Password, error) {
	h, err := parseHash(text)
	if err != nil {
		return nil, err
	}
	return &Password{hash: h}, nil
}

// Matches computes the hash at once. Logins use Checks.VerifyPassword, which limits the load.
func (p *Password) Matches(password []byte) bool { return p.hash.verify(password) }

// Decoy returns a Password that takes as long to verify, and that no password matches.
func (p *Password) Decoy() *Password { return &Password{hash: p.hash.decoy()} }

// VerifyPassword checks the password of a CONNECT.
func (c *Checks) VerifyPassword(ctx context.Context, r *hook.Register, p *Password) (bool, error) {
	if !p.hash.slow {
		return p.Matches(r.Password), nil
	}
	return c.Verify(ctx, r, &p.right, func() (bool, error) { return p.Matches(r.Password), nil })
}

// CheckFilter returns an error if a filter is not valid in an ACL line.
func CheckFilter(filter string) error {
	if msg := checkFilter(filter); msg != "" {
		return errors.New(msg)
	}
	return nil
}

// Matcher matches topics against a set of ACL lines, as the ACL plugin does. It is immutable.
type Matcher struct{ rules *rules }

// NewMatcher prepares lines for matching.
func NewMatcher(lines []ACLLine) Matcher { return Matcher{newRules(lines)} }

// Allows reports whether a line lets the client publish to the topic or, without write, subscribe to it.
func (m Matcher) Allows(c *hook.Client, write bool, topic string) bool {
	if write {
		return m.rules.allows(accessWrite, c, topic)
	}
	return m.rules.allowsFilter(c, topic)
}

// FindLine returns the first line that allows the operation. It is much slower than Allows.
func (m Matcher) FindLine(c *hook.Client, write bool, topic string) (ACLLine, bool) {
	if !m.Allows(c, write, topic) {
		return ACLLine{}, false
	}
	lines := m.rules.forClient(c).lines
	for i, l := range lines {
		if (l.User == "" || l.User == c.Username) && NewMatcher(lines[i:i+1]).Allows(c, write, topic) {
			return l, true
		}
	}
	return ACLLine{}, false
}

// FindLine returns the first line of the loaded file that allows the operation.
func (a *ACL) FindLine(c *hook.Client, write bool, topic string) (ACLLine, bool) {
	r := a.file.good.Load()
	if r == nil {
		return ACLLine{}, false
	}
	return Matcher{r}.FindLine(c, write, topic)
}

// HasUser reports whether the loaded file has a user.
func (p *Passwd) HasUser(name string) bool {
	all := p.file.good.Load()
	return all != nil && all.byName[name] != nil
}
