package postgres

import (
	"context"
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgtype"

	"github.com/mqadmin/mqadmin/internal/plugin/sink"
)

// row has the parameters for one job, and the place for its outcome.
type row struct {
	job     *sink.Job
	values  [][]byte
	outcome *sink.Outcome
}

// batch is one write on its connection.
type batch struct {
	target *target
	*connection
	query      *query
	keepsOrder bool
}

// unknownRow is the position of an error that the server has reported for a transaction as a whole.
const unknownRow = -1

// storeRows commits the rows in their order, in one transaction if possible. The server aborts a transaction at its first bad
// row. The rows before that one are then committed by themselves, so a row is judged only by what is really stored.
// The error, if any, concerns all rows that have no outcome.
func (b batch) storeRows(ctx context.Context, rows []row) error {
	size := len(rows)
	for len(rows) > 0 {
		size = min(size, len(rows))
		position, err := b.commitRows(ctx, rows[:size])
		if hasCode(err, deadlockDetected) {
			b.target.lock.recordDeadlock()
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
			rows = b.skipFollowers(rows[0], rows[1:])
			size = max(size/2, 1) // if many rows are bad, do not send the rest again for each of them
		case position == unknownRow:
			size /= 2
		default:
			size = position
		}
	}
	return nil
}

// skipFollowers returns the rows that may be stored after a bad one. The others get its outcome, and wait for its next attempt.
func (b batch) skipFollowers(bad row, rest []row) []row {
	if !b.keepsOrder || bad.outcome.Verdict == sink.Rejected {
		return rest
	}
	return slices.DeleteFunc(rest, func(r row) bool {
		isFollower := r.job.HashTopic() == bad.job.HashTopic()
		if isFollower {
			*r.outcome = *bad.outcome
		}
		return isFollower
	})
}

// commitRows runs one transaction. If that fails, it returns the position of the row at which it failed, or unknownRow.
// COMMIT is sent only after all rows have succeeded, so that a server that was too slow does not commit them later.
func (b batch) commitRows(ctx context.Context, rows []row) (position int, err error) {
	position, hasStandby, err := b.runStatements(ctx, rows)
	if err == nil {
		return unknownRow, b.commit(ctx, hasStandby) // checks the deferred constraints
	}
	if !b.conn.IsClosed() {
		if err := b.exec(ctx, "ROLLBACK"); err != nil {
			return unknownRow, err
		}
	}
	return position, err
}

// runStatements begins a transaction, and runs the statement for the rows that the ledger does not have.
func (b batch) runStatements(ctx context.Context, rows []row) (position int, hasStandby bool, err error) {
	request, preamble := &pgconn.Batch{}, []string{"BEGIN", b.target.limitIdleTime(), requireFlush, b.target.lock.buildStatement()}
	for _, sql := range preamble {
		request.ExecParams(sql, nil, nil, nil, nil)
	}
	var answer results
	switch ledger := b.target.ledger; {
	case ledger != nil:
		ledger.queueInsert(request, rows)
		if answer, err = b.send(ctx, request); err != nil {
			return unknownRow, false, fmt.Errorf("%w: %w", errPreamble, err)
		}
		position, err = b.runNewRows(ctx, rows, answer.newIDs)
		return position, answer.hasStandby, err
	case b.query.allowsBulk():
		b.query.queueArrays(request, rows)
		answer, err = b.send(ctx, request)
		position = unknownRow
	default:
		b.query.queueRows(request, rows)
		answer, err = b.send(ctx, request)
		position = answer.succeeded - len(preamble)
	}
	if err != nil && answer.succeeded < len(preamble) {
		return unknownRow, false, fmt.Errorf("%w: %w", errPreamble, err)
	}
	return position, answer.hasStandby, err
}

// runNewRows skips the rows whose statement an earlier transaction has run.
func (b batch) runNewRows(ctx context.Context, rows []row, newIDs map[string]bool) (position int, err error) {
	var newRows []row
	var positions []int
	for i, r := range rows {
		if id := findLedgerID(r.job); id == "" || newIDs[id] {
			delete(newIDs, id) // a batch can have a job together with its repeat
			newRows, positions = append(newRows, r), append(positions, i)
		}
	}
	if len(newRows) == 0 {
		return unknownRow, nil
	}
	request := &pgconn.Batch{}
	b.query.queueRows(request, newRows)
	answer, err := b.send(ctx, request)
	return append(positions, unknownRow)[answer.succeeded], err
}

func (q *query) queueRows(batch *pgconn.Batch, rows []row) {
	batch.ExecParams(q.sql, rows[0].values, q.types, q.formats, nil)
	for _, r := range rows[1:] {
		batch.ExecPrepared("", r.values, q.formats, nil) // the unnamed statement, which the first row has parsed
	}
}

// results are the parts of the answers to a request that the sink uses.
type results struct {
	// succeeded is the number of statements before the first error.
	succeeded int
	// hasStandby is the result of requireFlush, and newIDs that of ledger.queueInsert.
	hasStandby bool
	newIDs     map[string]bool
}

func (c *connection) send(ctx context.Context, request *pgconn.Batch) (results, error) {
	answer, reader := results{newIDs: map[string]bool{}}, c.conn.ExecBatch(ctx, request)
	for reader.NextResult() {
		r := reader.ResultReader()
		switch fields := r.FieldDescriptions(); {
		case len(fields) == 0:
		case fields[0].Name == standbyColumn && r.NextRow():
			answer.hasStandby = string(r.Values()[0]) == "t"
		case fields[0].Name == newIDColumn:
			for r.NextRow() {
				answer.newIDs[string(r.Values()[0])] = true
			}
		}
		if _, err := r.Close(); err == nil {
			answer.succeeded++
		}
	}
	return answer, reader.Close()
}

// allowsBulk reports whether the statement fills a table whose columns have the default types.
func (q *query) allowsBulk() bool {
	defaults := []uint32{pgtype.TextOID, pgtype.TimestamptzOID, pgtype.TextOID, pgtype.Int2OID, pgtype.TextOID, pgtype.ByteaOID}
	return q.bulkSQL != "" && slices.Equal(q.types, defaults)
}

// queueArrays inserts all rows with one statement, which saves the server from starting its executor for each row.
func (q *query) queueArrays(batch *pgconn.Batch, rows []row) {
	arrays, types := make([][]byte, len(q.types)), make([]uint32, len(q.types))
	values := make([][]byte, len(rows))
	for column, oid := range q.types {
		for i, r := range rows {
			values[i] = r.values[column]
		}
		if oid == pgtype.ByteaOID {
			arrays[column], types[column] = encodeArray(values, pgtype.ByteaOID), pgtype.ByteaArrayOID
		} else {
			arrays[column], types[column] = encodeArray(values, pgtype.TextOID), pgtype.TextArrayOID
		}
	}
	batch.ExecParams(q.bulkSQL, arrays, types, []int16{pgtype.BinaryFormatCode}, nil)
}

// encodeArray returns values in the binary format of an array, in which texts and bytes need no escaping. No value may be NULL.
func encodeArray(values [][]byte, elementType uint32) []byte {
	const dimensions, hasNulls, firstIndex = 1, 0, 1
	header := []uint32{dimensions, hasNulls, elementType, uint32(len(values)), firstIndex}
	size := 4 * (len(header) + len(values))
	for _, value := range values {
		size += len(value)
	}
	array := make([]byte, 0, size)
	for _, field := range header {
		array = binary.BigEndian.AppendUint32(array, field)
	}
	for _, value := range values {
		array = append(binary.BigEndian.AppendUint32(array, uint32(len(value))), value...)
	}
	return array
}
