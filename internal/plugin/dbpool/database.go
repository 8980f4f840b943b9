// Package dbpool provides connection pools for PostgreSQL, CockroachDB, MySQL, MariaDB, MongoDB, Redis and Memcached.
// Connections are opened on demand, and every call has a timeout. While a database is down, calls fail immediately
// instead of waiting. A pool that is not opened uses no resources.
package dbpool

import (
	"cmp"
	"crypto/tls"
	"errors"
	"net"
	"strconv"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/redact"
)

// Settings describe the connections to one database.
type Settings struct {
	Host     string
	Port     int
	User     string
	Password redact.Secret
	// Database is the name, or for Redis the number.
	Database string
	// PoolSize is how many connections there are at most, 0 for 5.
	PoolSize int
	// Timeout of a call, connecting included; 0 for DefaultTimeout.
	Timeout time.Duration
	// TLS is nil for connections without it. The name of the server is Host unless it has
	// another.
	TLS *tls.Config
	// OnChange is called with the error when the database becomes unreachable, and with nil when it
	// is back. It may be nil.
	OnChange func(err error)
	// Mongo has the settings that only MongoDB has.
	Mongo MongoSettings
}

// DefaultTimeout is the time limit of calls that have no other.
const DefaultTimeout = 5 * time.Second

const defaultPoolSize = 5

// Address returns host:port.
func (s *Settings) Address() string { return net.JoinHostPort(s.Host, strconv.Itoa(s.Port)) }

// config returns the TLS settings for connections to Host, nil without TLS.
func (s *Settings) config() *tls.Config {
	if s.TLS == nil {
		return nil
	}
	c := s.TLS.Clone()
	c.ServerName = cmp.Or(c.ServerName, s.Host)
	if verify := c.VerifyConnection; verify != nil {
		c.VerifyConnection = func(state tls.ConnectionState) error {
			if err := verify(state); err != nil {
				return &Error{Kind: Handshake, Err: err}
			}
			return nil
		}
	}
	return c
}

func (s *Settings) poolSize() int          { return cmp.Or(max(s.PoolSize, 0), defaultPoolSize) }
func (s *Settings) timeout() time.Duration { return cmp.Or(s.Timeout, DefaultTimeout) }

// Kind is the area of an error, for the operator.
type Kind uint8

// The kinds of errors. While a database has one of those up to NoDatabase, no call succeeds.
const (
	// Away: it cannot be reached.
	Away Kind = iota
	// Handshake: the TLS handshake fails.
	Handshake
	// ConnectionLimit: the server accepts no further connection. Callers get this error only if
	// the pool has no connection at all.
	ConnectionLimit
	// Credentials: it refuses the user or password of the settings.
	Credentials
	// NoDatabase: the server has no database of that name.
	NoDatabase
	// Slow: the answer did not come within the time limit.
	Slow
	// Missing: a table or column that was asked for does not exist.
	Missing
	// Forbidden: the user of the settings may not read or change it.
	Forbidden
	// Failed: another error of the query.
	Failed
)

func (k Kind) isOutage() bool { return k <= NoDatabase }

// String describes the error.
func (k Kind) String() string {
	return [...]string{
		"cannot be reached", "failed the TLS handshake", "has too many connections",
		"rejected the configured user or password", "has no database with the configured name",
		"did not respond in time", "has no such table or column", "denied permission for the query", "rejected the query",
	}[k]
}

// Error is why a database did not answer as it should.
type Error struct {
	Kind Kind
	Err  error // of the client library
}

// Error returns both.
func (e *Error) Error() string { return e.Kind.String() + ": " + e.Err.Error() }

// Unwrap returns the error of the client library.
func (e *Error) Unwrap() error { return e.Err }

// isHandshakeError reports whether one side has refused the other's certificate or TLS version.
func isHandshakeError(err error) bool {
	_, isCertificate := errors.AsType[*tls.CertificateVerificationError](err)
	_, isPlainText := errors.AsType[tls.RecordHeaderError](err)
	op, isNetwork := errors.AsType[*net.OpError](err)
	return isCertificate || isPlainText || isNetwork && op.Op == "remote error" // an alert
}

// byCode returns the error of a code that the server sent.
func byCode[C comparable](kinds map[C]Kind, code C, err error) *Error {
	kind, ok := kinds[code]
	if !ok {
		kind = Failed
	}
	return &Error{Kind: kind, Err: err}
}
