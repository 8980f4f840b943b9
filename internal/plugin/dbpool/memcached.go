package dbpool

import (
	"context"
	"errors"
	"strings"

	"github.com/bradfitz/gomemcache/memcache"
)

// Memcached is a pool of connections to Memcached.
type Memcached struct {
	link   *link
	client *memcache.Client
}

// OpenMemcached returns a pool. It does not connect yet.
func OpenMemcached(s Settings) *Memcached {
	m := &Memcached{client: memcache.New(s.Address())}
	m.client.Timeout, m.client.MaxIdleConns = s.timeout(), s.poolSize()
	m.link = newLink(s, func(context.Context) error { return m.client.Ping() }, explainMemcached)
	return m
}

// Close ends all connections.
func (m *Memcached) Close() {
	m.link.close()
	_ = m.client.Close() // nothing is written that could be lost
}

// Do runs call if there is a connection for it. Results such as a missing key are errors, as in the
// library.
func (m *Memcached) Do(ctx context.Context, call func(*memcache.Client) error) error {
	var answer error
	err := m.link.do(ctx, func(context.Context) error {
		if answer = call(m.client); isAnswer(answer) {
			return nil
		}
		return answer
	})
	if err != nil {
		return err
	}
	return answer
}

// isAnswer reports whether an error came from the server or from the arguments.
func isAnswer(err error) bool {
	for _, known := range []error{memcache.ErrCacheMiss, memcache.ErrCASConflict, memcache.ErrNotStored, memcache.ErrMalformedKey, memcache.ErrServerError} {
		if errors.Is(err, known) {
			return true
		}
	}
	return false
}

func explainMemcached(err error) *Error {
	if strings.Contains(err.Error(), "Too many open connections") {
		return &Error{Kind: ConnectionLimit, Err: err}
	}
	return &Error{Kind: Away, Err: err}
}

// Ping reports whether the server answers.
func (m *Memcached) Ping(ctx context.Context) error { return m.Do(ctx, (*memcache.Client).Ping) }
