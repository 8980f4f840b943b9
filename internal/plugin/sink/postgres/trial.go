package postgres

import (
	"cmp"
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/mqadmin/mqadmin/internal/base/human"
	"github.com/mqadmin/mqadmin/internal/plugin/sink"
)

// maxShownValue is the number of characters of a value that a test shows.
const maxShownValue = 200

// Test implements sink.Target.
func (t *target) Test(ctx context.Context) (string, error) {
	return t.runTrial(ctx, func(c *connection, q *query, isNewTable bool) (string, error) {
		switch {
		case t.table == nil:
			return "The statement is valid.", c.planQuery(ctx, q)
		case isNewTable:
			return "The sink will create the table " + t.table.name + " with its first message.", nil
		}
		return "The sink may insert into the table " + t.table.name + ".", c.planQuery(ctx, q)
	})
}

// TestSample implements sink.Sampler.
func (t *target) TestSample(ctx context.Context, job *sink.Job) (text string, shown []sink.Value, err error) {
	text, err = t.runTrial(ctx, func(c *connection, q *query, _ bool) (string, error) {
		values, err := q.encodeValues(job)
		if err != nil {
			return "", err
		}
		if shown, err = c.describeValues(ctx, q, values); err != nil {
			return "", err
		}
		tag, err := c.conn.ExecParams(ctx, q.sql, values, q.types, q.formats, nil).Close()
		if err != nil {
			return "", err
		}
		return "The sample affected " + human.Count(tag.RowsAffected(), "row") + ", and was rolled back.", c.exec(ctx, "SET CONSTRAINTS ALL IMMEDIATE")
	})
	return text, shown, err
}

// trial returns a sentence about what it has verified.
type trial func(c *connection, q *query, isNewTable bool) (string, error)

// runTrial runs a trial on a new connection, in a transaction that it rolls back.
func (t *target) runTrial(ctx context.Context, try trial) (string, error) {
	c, err := t.server.connect(ctx)
	if err != nil {
		return "", explain(err)
	}
	defer c.close()
	var q *query
	if t.table == nil {
		if q, err = c.describe(ctx, t.statement); err != nil {
			return "", explain(err)
		}
	}
	if err := c.exec(ctx, "BEGIN; "+t.limitIdleTime()); err != nil {
		return "", explain(err)
	}
	verified, err := t.prepareAndTry(ctx, c, q, try)
	// If the connection closed within a transaction, a pooler would have to discard its own connection to the server.
	if err := cmp.Or(err, c.exec(ctx, "ROLLBACK")); err != nil {
		return "", explain(err)
	}
	return "Connected to PostgreSQL " + c.version() + ". " + verified, nil
}

// prepareAndTry creates the sink's table or ledger within the transaction, and runs the trial. q is nil for a sink with a table.
func (t *target) prepareAndTry(ctx context.Context, c *connection, q *query, try trial) (_ string, err error) {
	isNew := false
	if t.table == nil {
		err = t.ledger.prepareTable(ctx, c)
	} else {
		isNew, err = t.table.createIfMissing(ctx, c)
	}
	if err != nil {
		return "", err
	}
	if isAborted := c.conn.TxStatus() == 'E'; isAborted { // another node has created the table meanwhile
		if err := c.exec(ctx, "ROLLBACK; BEGIN; "+t.limitIdleTime()); err != nil {
			return "", err
		}
	}
	if t.table != nil {
		if q, err = t.table.describeInsert(ctx, c, t.statement); err != nil {
			return "", err
		}
	}
	return try(c, q, isNew)
}

func (c *connection) describeValues(ctx context.Context, q *query, values [][]byte) ([]sink.Value, error) {
	shown := make([]sink.Value, len(values))
	for i, value := range values {
		rows, err := c.selectRows(ctx, "SELECT pg_catalog.format_type($1::oid, NULL)", strconv.FormatUint(uint64(q.types[i]), 10))
		if err != nil {
			return nil, err
		}
		shown[i] = sink.Value{Placeholder: q.parameters[i].placeholder, Type: string(rows[0][0])}
		if value != nil {
			shown[i].Text = new(strings.ToValidUTF8(fmt.Sprintf("%.*s", maxShownValue, value), "\uFFFD"))
		}
	}
	return shown, nil
}
