// Package postgres is the target of sinks that store messages in PostgreSQL. See DESIGN.md.
package postgres

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"time"

	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/plugin/pghosts"
	"github.com/mqadmin/mqadmin/internal/plugin/sink"
	"github.com/mqadmin/mqadmin/internal/plugin/sink/line"
)

// target runs one statement for each job. It has at most one connection for each concurrent call.
type target struct {
	server    server
	statement *statement
	table     *table  // nil if the user has written the statement
	ledger    *ledger // nil otherwise
	lock      writeLock
	timeout   time.Duration

	mu   sync.Mutex // guards idle
	idle []*connection
}

// New implements sink.Opener.
func New(name string, d groupinfo.Sink) (sink.Target, error) {
	t := &target{server: server{url: d.URL, caFile: d.CAFile, sinkName: name, hosts: &pghosts.Chooser{}}, lock: writeLock{sinkName: name}}
	t.timeout = cmp.Or(d.Timeout, time.Minute)
	if _, err := t.server.buildConfig(); err != nil {
		return nil, err
	}
	var err error
	if d.SQL == "" {
		if t.table, err = parseTable(d.Table); err != nil {
			return nil, &groupinfo.FieldError{Field: "table", Rule: err.Error()}
		}
		t.statement = t.table.buildInsert()
		return t, nil
	}
	if t.statement, err = parseStatement(d.SQL); err != nil {
		return nil, &groupinfo.FieldError{Field: "sql", Rule: err.Error()}
	}
	t.ledger = &ledger{sinkName: name}
	return t, nil
}

// Write implements sink.Target.
func (t *target) Write(ctx context.Context, jobs []sink.Job) []sink.Outcome {
	outcomes := make([]sink.Outcome, len(jobs))
	if err := t.storeJobs(ctx, jobs, outcomes); err != nil {
		if errors.Is(err, context.Canceled) && isOverdue(ctx) {
			err = context.DeadlineExceeded
		}
		err = explain(err)
		for i := range outcomes {
			if outcomes[i].Verdict == sink.Unavailable {
				outcomes[i].Err = err
			}
		}
	}
	return outcomes
}

// storeJobs sets the outcomes of the jobs until an error occurs that no single job has caused.
func (t *target) storeJobs(ctx context.Context, jobs []sink.Job, outcomes []sink.Outcome) error {
	c, q, err := t.acquireConnection(ctx)
	if err != nil {
		for i := range outcomes {
			outcomes[i].IsUnsent = true
		}
		return err
	}
	control := sink.FindControl(ctx)
	control.Watch(line.FindMeasure(c.conn.Conn()))
	rows := make([]row, 0, len(jobs))
	for i := range jobs {
		values, err := q.encodeValues(&jobs[i])
		if err != nil {
			outcomes[i] = sink.Outcome{Verdict: sink.Rejected, Err: err, IsUnsent: true}
			continue
		}
		rows = append(rows, row{job: &jobs[i], values: values, outcome: &outcomes[i]})
	}
	err = batch{t, c, q, control.KeepsOrder}.storeRows(ctx, rows)
	if err == nil && t.ledger != nil && control.MayForget {
		err = t.ledger.deleteOld(ctx, c, control)
	}
	if err != nil {
		c.close() // the next connection may reach another server, such as a standby that was promoted
		return err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.idle = append(t.idle, c)
	return nil
}

// acquireConnection returns a working connection, and the statement with the types that its parameters have now.
func (t *target) acquireConnection(ctx context.Context) (*connection, *query, error) {
	ctx, cancel := context.WithTimeout(ctx, t.timeout) // the hosts of the URL share the time until this deadline
	defer cancel()
	if c := t.takeIdle(); c != nil {
		q, err := c.describe(ctx, t.statement)
		if err == nil {
			return c, q, nil
		}
		c.close()             // the server has probably restarted, or closed the idle connection
		if ctx.Err() != nil { // or the table is locked, and no time is left to connect
			for c := t.takeIdle(); c != nil; c = t.takeIdle() { // if the server is silent, each would use up another attempt
				c.close()
			}
			return nil, nil, err
		}
	}
	c, err := t.server.connect(ctx)
	if err != nil {
		return nil, nil, err
	}
	q, err := t.prepareConnection(ctx, c)
	if err != nil {
		c.close()
		return nil, nil, err
	}
	return c, q, nil
}

func (t *target) takeIdle() *connection {
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.idle) == 0 {
		return nil
	}
	c := t.idle[len(t.idle)-1]
	t.idle = t.idle[:len(t.idle)-1]
	return c
}

// prepareConnection creates and checks the sink's table or ledger, and describes the statement on a new connection.
func (t *target) prepareConnection(ctx context.Context, c *connection) (*query, error) {
	if t.table == nil {
		q, err := c.describe(ctx, t.statement)
		if err != nil {
			return nil, err
		}
		return q, t.ledger.prepareTable(ctx, c)
	}
	if _, err := t.table.createIfMissing(ctx, c); err != nil {
		return nil, err
	}
	return t.table.describeInsert(ctx, c, t.statement)
}

// Close implements sink.Target.
func (t *target) Close() {
	for c := t.takeIdle(); c != nil; c = t.takeIdle() {
		c.close()
	}
}
