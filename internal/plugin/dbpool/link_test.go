package dbpool

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-sql-driver/mysql"
	"github.com/gomodule/redigo/redis"
	"github.com/jackc/pgx/v5/pgconn"
)

// server is a database with the answers of the test.
type server struct {
	err   error         // of a call
	hangs bool          // nothing comes back, as from a host without power
	takes time.Duration // for an answer
}

// now is a server that the test replaces while calls are under way.
type now struct{ atomic.Pointer[server] }

func (n *now) call(ctx context.Context) error { return n.Load().call(ctx) }

func (s *server) call(ctx context.Context) error {
	takes := s.takes
	if s.hangs {
		takes = time.Hour
	}
	select {
	case <-time.After(takes):
		return s.err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// TestBack: a database that is away costs its callers nothing, and is found within a
// second after it is back, also when tries hang.
func TestBack(t *testing.T) {
	for name, away := range map[string]server{
		"refuses": {err: errors.New("connection refused")},
		"hangs":   {hangs: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var changes []error
				s := &now{}
				s.Store(&server{})
				l := newLink(Settings{OnChange: func(err error) { changes = append(changes, err) }}, func(ctx context.Context) error { return s.call(ctx) },
					func(error) *Error { return nil })
				defer l.close()
				if err := l.do(t.Context(), s.call); err != nil {
					t.Fatal(err)
				}
				s.Store(&away)
				if err := l.do(t.Context(), s.call); err == nil {
					t.Fatal("no error")
				}
				time.Sleep(20 * time.Second)
				began := time.Now()
				err := l.do(t.Context(), s.call)
				if e, ok := errors.AsType[*Error](err); !ok || e.Kind != Away || time.Since(began) > 0 {
					t.Errorf("while it is away, a call takes %v: %v", time.Since(began), err)
				}
				s.Store(&server{takes: 100 * time.Millisecond})
				time.Sleep(time.Second)
				if err := l.do(t.Context(), s.call); err != nil {
					t.Errorf("a second after it is back: %v", err)
				}
				synctest.Wait()
				if len(changes) != 2 || changes[0] == nil || changes[1] != nil {
					t.Errorf("told of %v", changes)
				}
			})
		})
	}
}

// TestSlow: one slow call does not delay others.
func TestSlow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLink(Settings{}, func(context.Context) error { return nil }, func(error) *Error { return nil })
		defer l.close()
		slow := &server{hangs: true}
		began := time.Now()
		err := l.do(t.Context(), slow.call)
		if e, ok := errors.AsType[*Error](err); !ok || e.Kind != Slow || time.Since(began) != DefaultTimeout {
			t.Errorf("after %v: %v", time.Since(began), err)
		}
		if err := l.do(t.Context(), (&server{}).call); err != nil {
			t.Error(err)
		}
	})
}

// TestPlaces: calls wait for a connection as long as their clients do.
func TestPlaces(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLink(Settings{PoolSize: 2}, func(context.Context) error { return nil }, func(error) *Error { return nil })
		defer l.close()
		for range 2 {
			go l.do(t.Context(), (&server{takes: time.Second}).call) //nolint:errcheck // it succeeds
		}
		synctest.Wait()
		ctx, cancel := context.WithTimeout(t.Context(), 500*time.Millisecond)
		defer cancel()
		if err := l.do(ctx, (&server{}).call); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("a client that leaves while it waits: %v", err)
		}
		began := time.Now()
		if err := l.do(t.Context(), (&server{}).call); err != nil || time.Since(began) != 500*time.Millisecond {
			t.Errorf("after %v: %v", time.Since(began), err)
		}
	})
}

// TestSlowServerIsFound: a probe has as much time as a call.
func TestSlowServerIsFound(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		slow := &server{takes: 8 * time.Second}
		l := newLink(Settings{Timeout: 10 * time.Second}, slow.call, func(error) *Error { return nil })
		defer l.close()
		if err := l.do(t.Context(), (&server{err: errors.New("connection reset")}).call); err == nil {
			t.Fatal("no error")
		}
		time.Sleep(9 * time.Second)
		if err := l.do(t.Context(), slow.call); err != nil {
			t.Error(err)
		}
	})
}

// TestRefusedProbeIsAnAnswer: a probe needs no rights.
func TestRefusedProbeIsAnAnswer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLink(Settings{}, (&server{err: redis.Error("NOPERM this user has no permissions")}).call, explainRedis)
		defer l.close()
		if err := l.do(t.Context(), (&server{err: errors.New("connection reset")}).call); err == nil {
			t.Fatal("no error")
		}
		time.Sleep(time.Second)
		if err := l.do(t.Context(), (&server{}).call); err != nil {
			t.Error(err)
		}
	})
}

// TestTooManyConnections: calls share the connections that the server allows. If it allows none,
// that is an outage, which ends with the first connection.
func TestTooManyConnections(t *testing.T) {
	for name, c := range map[string]struct {
		refusal error
		explain func(error) *Error
	}{
		"PostgreSQL":    {&pgconn.PgError{Code: "53300"}, explainPostgres},
		"PgBouncer":     {&pgconn.PgError{Code: "08P01", Message: "no more connections allowed (max_client_conn)"}, explainPostgres},
		"MySQL":         {&mysql.MySQLError{Number: 1040}, explainMySQL},
		"MySQL user":    {&mysql.MySQLError{Number: 1203}, explainMySQL},
		"MySQL account": {&mysql.MySQLError{Number: 1226, Message: "User 'a' has exceeded the 'max_user_connections' resource"}, explainMySQL},
		"Redis":         {redis.Error("ERR max number of clients reached"), explainRedis},
		"Memcached":     {errors.New(`memcache: unexpected line in get response: "ERROR Too many open connections"`), explainMemcached},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var limit, open, failed atomic.Int32
				call := func(context.Context) error {
					defer open.Add(-1)
					if open.Add(1) > limit.Load() {
						return c.refusal
					}
					time.Sleep(100 * time.Millisecond)
					return nil
				}
				l := newLink(Settings{}, call, c.explain)
				defer l.close()
				logIn := func() (refused int32, took time.Duration) {
					var wg sync.WaitGroup
					began := time.Now()
					for range 400 {
						wg.Go(func() {
							if l.do(t.Context(), call) != nil {
								failed.Add(1)
							}
						})
					}
					wg.Wait()
					return failed.Swap(0), time.Since(began)
				}
				limit.Store(2)
				if refused, _ := logIn(); refused > 0 {
					t.Errorf("with two connections, %d calls fail", refused)
				}
				limit.Store(0)
				if refused, took := logIn(); refused != 400 || took > 2*DefaultTimeout {
					t.Errorf("without a connection, %d calls fail within %v", refused, took)
				}
				limit.Store(100)
				time.Sleep(10 * time.Second)
				if refused, took := logIn(); refused > 0 || took > 400*100*time.Millisecond/defaultPoolSize {
					t.Errorf("without a limit, %d calls fail, and all take %v", refused, took)
				}
			})
		})
	}
}

// TestBrokenHandshakesAreRare: MySQL blocks a host after 100 broken handshakes in a row.
func TestBrokenHandshakesAreRare(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var handshakes atomic.Int32
		s := &now{}
		s.Store(&server{err: &tls.CertificateVerificationError{Err: x509.UnknownAuthorityError{}}})
		call := func(ctx context.Context) error { handshakes.Add(1); return s.call(ctx) }
		l := newLink(Settings{}, call, explainMySQL)
		defer l.close()
		for range 3600 {
			if l.do(t.Context(), call) == nil {
				t.Fatal("no error")
			}
			time.Sleep(time.Second)
		}
		if n := handshakes.Load(); n >= 100 {
			t.Errorf("%d handshakes in an hour", n)
		}
		s.Store(&server{})
		time.Sleep(61 * time.Second)
		if err := l.do(t.Context(), call); err != nil {
			t.Errorf("a minute after the certificate was replaced: %v", err)
		}
	})
}
