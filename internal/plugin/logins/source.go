package logins

import (
	"context"
	"errors"
	"fmt"
	"net"
	"reflect"
	"runtime"
	"sync/atomic"
	"time"

	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/plugin/authfile"
	"github.com/mqadmin/mqadmin/internal/plugin/dbpool"
	"github.com/mqadmin/mqadmin/internal/plugin/rights"
)

// Database is one that has users.
type Database struct {
	// Kind is its name in vmq_diversity.auth_KIND.enabled.
	Kind string
	dbpool.Settings
	// Method is how passwords are stored: the value of password_hash_method.
	Method string
	// Certificates changes with the certificates in the TLS configuration, which cannot be
	// compared.
	Certificates string
}

// equal reports whether the settings of two databases are the same.
func (d Database) equal(o Database) bool {
	d.OnChange, o.OnChange, d.TLS, o.TLS = nil, nil, nil, nil
	return reflect.DeepEqual(d, o)
}

// hashesAtOnce returns the number of hashes that the database may compute at the same time. One
// connection stays free for other queries, and a database on this machine leaves half of the cores
// to messages.
func (d Database) hashesAtOnce(cores int) int {
	n := max(1, d.PoolSize-1)
	if ip := net.ParseIP(d.Host); d.Host == "localhost" || ip != nil && ip.IsLoopback() {
		n = min(n, max(1, cores/2))
	}
	return n
}

// row has the data of a client in a database.
type row struct {
	// hash of the password, empty if there is none.
	hash string
	// publish and subscribe are JSON.
	publish, subscribe string
	// invalid is errRow if nothing can be read in it.
	invalid error
}

// errRow says that a row has something that only its author can correct.
var errRow = errors.New("invalid record in the database")

// finder looks up the rows of users in one kind of database.
type finder interface {
	// find returns the rows for the client: first its own, then that for all clients of
	// the user. Texts of more than limit bytes may be cut.
	find(ctx context.Context, c *hook.Client, limit int) ([]row, error)
	close()
}

// source is a database that is open.
type source struct {
	Database
	finder
	log    *problemLog
	checks *authfile.Checks // of hashes that the database makes
	seen   atomic.Pointer[string]
	decoy  authfile.Right
}

// open returns the source without waiting for the server.
func (l *Logins) open(d Database) (*source, error) {
	s := &source{Database: d, log: newProblemLog(l.log, d)}
	s.checks = authfile.NewChecks(d.hashesAtOnce(runtime.GOMAXPROCS(0)), l.metrics)
	d.OnChange = s.log.onChange
	var err error
	switch d.Kind {
	case "postgres", "cockroachdb", "mysql", "mysql2":
		s.finder, err = openTable(d)
	case "mongodb":
		s.finder, err = openDocuments(d)
	case "redis":
		s.finder, err = openKeys(d)
	default:
		err = errors.New("unknown database type")
	}
	return s, err
}

// hashOf returns the queue in which the slow password checks of this source wait.
func (s *source) hashOf(l *Logins) *authfile.Checks {
	if s.Method == methodCrypt {
		return s.checks
	}
	return l.checks
}

// verify compares a password with a stored hash.
func (s *source) verify(ctx context.Context, hash string, password []byte) (bool, error) {
	if s.Method == methodCrypt {
		return s.finder.(*table).crypt(ctx, hash, password)
	}
	return verifyHash(s.Method, hash, password)
}

// explain logs a problem and returns it in words for the operator.
func (s *source) explain(err error) error {
	e, ok := errors.AsType[*dbpool.Error](err)
	if !ok {
		return fmt.Errorf("%s at %s: %w", s.Kind, s.Address(), err)
	}
	s.log.write(e)
	return fmt.Errorf("%s at %s %s", s.Kind, s.Address(), e.Kind)
}

// newEntry builds the permissions of a client from its row.
func (l *Logins) newEntry(from *origin, r *row, c *hook.Client, limit int) (rights.Entry, error) {
	src := from.source
	e := rights.Entry{Username: c.Username, HasUsername: c.HasUsername, Since: time.Now(), Origin: from}
	if limit > 0 && max(len(r.publish), len(r.subscribe)) > limit {
		src.log.warn("the ACL of a client is too large, so the client is refused", c, fmt.Sprintf("shorten the ACL, or raise "+
			"vmq_diversity.max_acl_size (%d)", limit), nil)
		return e, fmt.Errorf("the client's ACL in %s exceeds %d bytes (vmq_diversity.max_acl_size)", src.Kind, limit)
	}
	acl, err := l.acls.parse(r.publish, r.subscribe, c.Version)
	if err != nil {
		src.log.warn("some entries in a client's ACL are invalid", c, "fix the client's record in the database", err)
	}
	e.ACL = acl
	return e, nil
}
