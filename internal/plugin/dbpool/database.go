// Package dbpool provides connection pools for PostgreSQL, CockroachDB, MySQL, MariaDB, MongoDB, Redis and Memcached.
// Connections are opened on demand, and every call has a timeout. While a database is down, calls fail immediately
// instead of waiting. A pool that is not opened uses no resources.
package dbpool

import (
	"cmp"
	"crypto/tls"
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
