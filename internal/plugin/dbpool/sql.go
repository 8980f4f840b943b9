package dbpool

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"sync"
	"time"
)

// idleTime is the time after which an unused connection is closed.
const idleTime = 5 * time.Minute

// SQL is a pool of connections to PostgreSQL, CockroachDB, MySQL or MariaDB.
type SQL struct {
	link      *link
	connector driver.Connector
	size      int
	run       func(ctx context.Context, c *sql.Conn, query string, args []any) (*Result, error)
	// together runs a query several times in one round trip; nil if the protocol has no such thing.
	together func(ctx context.Context, c *sql.Conn, query string, args [][]any) ([]*Result, error)

	mu     sync.Mutex // guards the fields below
	db     *sql.DB    // nil before the first call: it has a goroutine
	closed bool
}

// Result is the answer to a statement.
type Result struct {
	// Columns are the names; there are none if the statement returns no rows.
	Columns []string
	// Rows have strings, numbers and bool, []any for an array, and nil for NULL.
	Rows [][]any
	// Changed is the number of changed rows, if the server provides it.
	Changed int64
	// Command is the kind of statement, such as INSERT, if the server provides it.
	Command string
}

func newSQL(s Settings, c driver.Connector, explain func(error) *Error, run func(context.Context, *sql.Conn, string, []any) (*Result, error)) *SQL {
	p := &SQL{connector: c, size: s.poolSize(), run: run}
	p.link = newLink(s, func(ctx context.Context) error {
		c, err := p.connection(ctx)
		if err != nil {
			return err
		}
		defer c.Close() //nolint:errcheck // it goes back to the pool
		return c.PingContext(ctx)
	}, explain)
	return p
}

// connection returns one that is free, or a new one.
func (s *SQL) connection(ctx context.Context) (*sql.Conn, error) {
	s.mu.Lock()
	if s.closed {
		s.mu.Unlock()
		return nil, errClosed
	}
	if s.db == nil {
		s.db = sql.OpenDB(s.connector)
		s.db.SetMaxOpenConns(s.size + maxProbes) // calls are bounded by link
		s.db.SetMaxIdleConns(s.size)
		s.db.SetConnMaxIdleTime(idleTime)
	}
	db := s.db
	s.mu.Unlock()
	return db.Conn(ctx)
}

// Close ends all connections.
func (s *SQL) Close() {
	s.link.close()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closed = true
	if s.db != nil {
		_ = s.db.Close() // nothing is written that could be lost
	}
}

// Execute runs a statement. Arguments are strings, int64, float64, bool or nil. Errors are
// of type *Error, or that of ctx.
func (s *SQL) Execute(ctx context.Context, query string, args ...any) (r *Result, err error) {
	err = s.link.do(ctx, func(ctx context.Context) error {
		c, err := s.connection(ctx)
		if err != nil {
			return err
		}
		defer c.Close() //nolint:errcheck // it goes back to the pool
		r, err = s.run(ctx, c, query, args)
		return err
	})
	return r, err
}
