package dbpool

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"slices"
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

// maxTogether bounds the calls of a Statement that share a round trip.
const maxTogether = 32

// Statement is a query that many callers make at the same time. Calls that come while the
// connections are in use go to the server together on the next one that is free, so that a crowd
// of logins costs both sides few system calls, and the server parses and plans the query once for
// each connection. A query must only read, as it may be repeated.
type Statement struct {
	db    *SQL
	query string

	mu      sync.Mutex // guards the fields below
	waiting []*call
	workers int // goroutines that run calls; there are no more than connections
}

// call is one call of a Statement.
type call struct {
	args   []any
	result *Result
	err    error
	done   chan struct{} // closed when result and err are set
}

// Statement returns a query that is often made.
func (s *SQL) Statement(query string) *Statement { return &Statement{db: s, query: query} }

// Execute is SQL.Execute for this query.
func (s *Statement) Execute(ctx context.Context, args ...any) (*Result, error) {
	if s.db.together == nil {
		return s.db.Execute(ctx, s.query, args...)
	}
	c := &call{args: args, done: make(chan struct{})}
	s.mu.Lock()
	s.waiting = append(s.waiting, c)
	begin := s.workers < s.db.size
	if begin {
		s.workers++
	}
	s.mu.Unlock()
	if begin {
		go s.work() // ends when no call waits
	}
	select {
	case <-c.done:
		return c.result, c.err
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// work runs calls until none waits.
func (s *Statement) work() {
	for {
		var calls []*call
		err := s.db.link.do(context.Background(), func(ctx context.Context) error {
			if calls == nil { // else the server has refused the connection for them, and this is another attempt
				calls = s.take()
			}
			if len(calls) == 0 {
				return nil
			}
			return s.run(ctx, calls)
		})
		if err != nil && calls == nil { // the database is away
			calls = s.take()
		}
		for _, c := range calls {
			if c.result == nil && c.err == nil {
				c.err = err
			}
			close(c.done)
		}
		if len(calls) == 0 {
			return
		}
	}
}

// take returns the calls that are made next. Without any the worker ends.
func (s *Statement) take() []*call {
	s.mu.Lock()
	defer s.mu.Unlock()
	n := min(len(s.waiting), maxTogether)
	if n == 0 {
		s.workers--
		return nil
	}
	calls := slices.Clone(s.waiting[:n])
	s.waiting = slices.Delete(s.waiting, 0, n)
	return calls
}

// run makes calls in one round trip. If the server refuses one of them, each is made by itself, so
// that no caller gets the error of another. An error is that of all calls without an answer.
func (s *Statement) run(ctx context.Context, calls []*call) error {
	conn, err := s.db.connection(ctx)
	if err != nil {
		return err
	}
	defer conn.Close() //nolint:errcheck // it goes back to the pool
	args := make([][]any, len(calls))
	for i, c := range calls {
		args[i] = c.args
	}
	results, err := s.db.together(ctx, conn, s.query, args)
	if err == nil {
		for i, c := range calls {
			c.result = results[i]
		}
		return nil
	}
	if !isRefusal(s.db.link.classifyError(err)) {
		return err
	}
	for _, c := range calls {
		result, err := s.db.run(ctx, conn, s.query, c.args)
		if err == nil {
			c.result = result
			continue
		}
		e := s.db.link.classifyError(err)
		if !isRefusal(e) {
			return err
		}
		c.err = e
	}
	return nil
}

// isRefusal reports whether the server has answered, and only the query was at fault.
func isRefusal(e *Error) bool { return !e.Kind.isOutage() && e.Kind != Slow }
