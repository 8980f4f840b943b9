package postgres

import (
	"context"
	"errors"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/mqadmin/mqadmin/internal/plugin/sink"
)

// row has the parameters for one job, and the place for its outcome.
type row struct {
	values  [][]byte
	outcome *sink.Outcome
}

// unknownRow is the position of an error that the server has reported for a transaction as a whole.
const unknownRow = -1

// storeRows commits the rows in their order, in one transaction if possible. The server aborts a transaction at its first bad
// row. The rows before that one are then committed by themselves, so a row is judged only by what is really stored.
// The error, if any, concerns all rows that have no outcome.
func (c *connection) storeRows(ctx context.Context, q *query, lock *writeLock, rows []row) error {
	size := len(rows)
	for len(rows) > 0 {
		size = min(size, len(rows))
		position, err := c.commitRows(ctx, q, lock, rows[:size])
		if hasCode(err, deadlockDetected) {
			lock.recordDeadlock()
		}
		verdict := judgeError(err)
		switch {
		case err == nil:
			for _, r := range rows[:size] {
				r.outcome.Verdict = sink.Stored
			}
			rows = rows[size:]
			size *= 2
		case size > 1 && hasCode(err, deadlockDetected, serializationFailure): // a shorter transaction holds fewer locks
			size /= 2
		case verdict == sink.Unavailable:
			return err
		case position == 0 || size == 1:
			*rows[0].outcome = sink.Outcome{Verdict: verdict, Err: describeRowError(err)}
			rows = rows[1:]
			size = max(size/2, 1) // if many rows are bad, do not send the rest again for each of them
		case position == unknownRow:
			size /= 2
		default:
			size = position
		}
	}
	return nil
}

// commitRows runs one transaction. If that fails, it returns the position of the row at which it failed, or unknownRow.
// COMMIT is sent only after all rows have succeeded, so that a server that was too slow does not commit them later.
func (c *connection) commitRows(ctx context.Context, q *query, lock *writeLock, rows []row) (position int, err error) {
	preamble := []string{"BEGIN", limitIdleTime(ctx), requireFlush, lock.buildStatement()}
	batch := &pgconn.Batch{}
	for _, sql := range preamble {
		batch.ExecParams(sql, nil, nil, nil, nil)
	}
	isBulk := q.allowsBulk()
	if isBulk {
		q.queueArrays(batch, rows)
	} else {
		q.queueRows(batch, rows)
	}
	succeeded, hasStandby, err := readResults(c.conn.ExecBatch(ctx, batch))
	if err == nil {
		return unknownRow, c.commit(ctx, hasStandby) // checks the deferred constraints
	}
	if !c.conn.IsClosed() {
		if err := c.exec(ctx, "ROLLBACK"); err != nil {
			return unknownRow, err
		}
	}
	if succeeded < len(preamble) && ctx.Err() == nil {
		return unknownRow, errors.New("beginning a transaction: " + err.Error()) // without its code, which would blame a row
	}
	if isBulk || succeeded < len(preamble) {
		return unknownRow, err
	}
	return succeeded - len(preamble), err
}

func (q *query) queueRows(batch *pgconn.Batch, rows []row) {
	batch.ExecParams(q.sql, rows[0].values, q.types, q.formats, nil)
	for _, r := range rows[1:] {
		batch.ExecPrepared("", r.values, q.formats, nil) // the unnamed statement, which the first row has parsed
	}
}

// readResults returns the number of statements before the first error, and the result of requireFlush. It discards all other rows.
func readResults(results *pgconn.MultiResultReader) (succeeded int, hasStandby bool, err error) {
	for results.NextResult() {
		r := results.ResultReader()
		if fields := r.FieldDescriptions(); len(fields) > 0 && fields[0].Name == standbyColumn && r.NextRow() {
			hasStandby = string(r.Values()[0]) == "t"
		}
		if _, err := r.Close(); err == nil {
			succeeded++
		}
	}
	return succeeded, hasStandby, results.Close()
}
