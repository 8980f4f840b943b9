package logins

import (
	"bytes"
	"crypto/md5"  //nolint:gosec // some tables have it
	"crypto/sha1" //nolint:gosec // as above
	"crypto/sha256"
	"crypto/subtle"
	"encoding/hex"
	"fmt"
	"strings"
	"sync"
	"unicode/utf8"

	"golang.org/x/crypto/bcrypt"

	"github.com/mqadmin/mqadmin/internal/plugin/authfile"
)

// The methods that need time: password_hash_method crypt and bcrypt.
const (
	methodCrypt  = "crypt"
	methodBcrypt = "bcrypt"
)

// maxCost is the highest cost of bcrypt that is accepted. It takes some seconds; each
// further one takes twice as long.
const maxCost = 16

func isSlow(method string) bool { return method == methodCrypt || method == methodBcrypt }

// verifyHash compares a password with a hash that is made here.
func verifyHash(method, hash string, password []byte) (bool, error) {
	var sum []byte
	switch method {
	case methodBcrypt:
		return verifyBcrypt(hash, password)
	case "md5":
		s := md5.Sum(password) //nolint:gosec // as above
		sum = s[:]
	case "sha1":
		s := sha1.Sum(password) //nolint:gosec // as above
		sum = s[:]
	case "sha256":
		s := sha256.Sum256(password)
		sum = s[:]
	case "password": // PASSWORD() of MySQL 4.1 to 5.7 and MariaDB
		s := sha1.Sum(password) //nolint:gosec // as above
		s = sha1.Sum(s[:])      //nolint:gosec // as above
		var ok bool
		if hash, ok = strings.CutPrefix(hash, "*"); !ok {
			return false, nil
		}
		sum = s[:]
	default:
		return false, fmt.Errorf("password_hash_method %q is unknown", method)
	}
	stored, err := hex.DecodeString(hash) // in upper or lower case
	return err == nil && subtle.ConstantTimeCompare(stored, sum) == 1, nil
}

func verifyBcrypt(hash string, password []byte) (bool, error) {
	cost, err := bcrypt.Cost([]byte(hash))
	if err != nil {
		return false, fmt.Errorf("%w: the password is not a bcrypt hash", errRow)
	}
	if cost > maxCost {
		return false, fmt.Errorf("%w: the password hash has the bcrypt cost %d, which takes too long to check; the limit is %d", errRow, cost, maxCost)
	}
	return bcrypt.CompareHashAndPassword([]byte(hash), password) == nil, nil
}

// isText reports whether databases have such a text.
func isText(b []byte) bool { return utf8.Valid(b) && !bytes.Contains(b, []byte{0}) }

// maxRemembered is half of how many hashes are remembered for which a password was right.
const maxRemembered = 50_000

// remembered has the results of slow hashes, so that clients that reconnect need none. The least
// recently used ones are removed.
type remembered struct {
	mu       sync.Mutex // guards the fields below
	new, old map[string]*authfile.Right
}

func (m *remembered) of(hash string) *authfile.Right {
	m.mu.Lock()
	defer m.mu.Unlock()
	if r := m.new[hash]; r != nil {
		return r
	}
	r := m.old[hash]
	if r == nil {
		r = &authfile.Right{}
	}
	if m.new == nil || len(m.new) >= maxRemembered {
		m.new, m.old = map[string]*authfile.Right{}, m.new
	}
	m.new[hash] = r
	return r
}
