package postgres

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgtype"

	"github.com/mqadmin/mqadmin/internal/plugin/sink"
)

// ledger records the jobs for which a sink has run the user's statement, in the transaction of that statement. A repeat is then skipped.
type ledger struct {
	sinkName string
	// cleanedAt is the last time at which no old record was left.
	cleanedAt atomic.Pointer[time.Time]
	// halvings counts how often a failure has halved the size of a deletion.
	halvings atomic.Int32
}

const (
	ledgerTable  = "mqadmin_sink_ids"
	createLedger = "CREATE TABLE " + ledgerTable +
		` (sink text, id text COLLATE "C", stored_at timestamptz NOT NULL DEFAULT now(), PRIMARY KEY (sink, id)); ` +
		"CREATE INDEX ON " + ledgerTable + " (sink, stored_at)"
	newIDColumn = "mqadmin_new_id"
	// insertIDs names the key, so that the server refuses a table that would not recognize a repeat.
	insertIDs = "INSERT INTO " + ledgerTable + " (sink, id) SELECT $1, pg_catalog.unnest($2::text[]) " +
		"ON CONFLICT (sink, id) DO NOTHING RETURNING id AS " + newIDColumn
)

var errLedger = errors.New("the sink needs the table " + ledgerTable + " to run each statement only once")

// prepareTable creates the table if it is missing, and checks the privileges and the key.
func (*ledger) prepareTable(ctx context.Context, c *connection) error {
	const check = `SELECT pg_catalog.quote_ident(current_user), pg_catalog.has_table_privilege(t, 'SELECT')
		AND pg_catalog.has_table_privilege(t, 'INSERT') AND pg_catalog.has_table_privilege(t, 'DELETE') FROM pg_catalog.to_regclass($1) AS t`
	rows, err := c.selectRows(ctx, check, ledgerTable)
	if err != nil {
		return err
	}
	grant := "GRANT SELECT, INSERT, DELETE ON " + ledgerTable + " TO " + string(rows[0][0])
	switch isAllowed := string(rows[0][1]); isAllowed { // it is NULL if the table is missing
	case "t":
		return checkLedgerKey(ctx, c)
	case "f":
		return fmt.Errorf("%w: run %s", errLedger, grant)
	}
	switch _, err = c.createTable(ctx, "", createLedger); {
	case hasCode(err, permissionDenied, unknownSchema):
		return fmt.Errorf("%w, and may not create it: run %s; %s", errLedger, createLedger, grant)
	case errors.Is(err, errPublished):
		return fmt.Errorf("%w, but %w", errLedger, err)
	}
	return err
}

func checkLedgerKey(ctx context.Context, c *connection) error {
	_, err := c.conn.ExecParams(ctx, "EXPLAIN "+insertIDs, make([][]byte, 2), nil, nil, nil).Close()
	if hasCode(err, invalidColumnReference) {
		return fmt.Errorf("%w, but it has no unique key on exactly (sink, id); give it that key, and partition it only by those columns", errLedger)
	}
	return err
}

// findLedgerID returns "" for a job that cannot be told from its original, and therefore has to run each time.
func findLedgerID(job *sink.Job) string {
	if job.IsCopy {
		return job.CopyID
	}
	return job.ID
}

// queueInsert records the rows, and returns the IDs that are new. It waits for a transaction that has recorded one of them, and has not ended.
func (l *ledger) queueInsert(request *pgconn.Batch, rows []row) {
	ids := make([][]byte, len(rows))
	for i, r := range rows {
		ids[i] = []byte(findLedgerID(r.job))
	}
	request.ExecParams(insertIDs, [][]byte{[]byte(l.sinkName), encodeArray(ids, pgtype.TextOID)},
		[]uint32{pgtype.TextOID, pgtype.TextArrayOID}, []int16{pgtype.BinaryFormatCode}, nil)
}

const (
	cleaningInterval = time.Minute
	// maxDeleted keeps a deletion short. It is above the largest batch, so the deletions keep up.
	maxDeleted = 50_000
	// A failed deletion is followed by one of an eighth of its size, down to 12 records.
	halvingsPerFailure, maxHalvings = 3, 12
)

// deleteOld deletes some of the records whose jobs cannot come again. It selects them by their key, because a ctid repeats in each
// partition. After a failure it deletes them in smaller parts, but not fewer.
func (l *ledger) deleteOld(ctx context.Context, c *connection, control *sink.Control) error {
	if at := l.cleanedAt.Load(); at != nil && time.Since(*at) < cleaningInterval {
		return nil
	}
	halvings := l.halvings.Load()
	size, began := int64(maxDeleted>>halvings), time.Now()
	sql := fmt.Sprintf(`DELETE FROM %[1]s WHERE sink = $1 AND id = ANY (ARRAY(
		SELECT id FROM %[1]s WHERE sink = $1 AND stored_at < now() - interval '%d seconds' LIMIT %d))`,
		ledgerTable, int(sink.RepeatTime.Seconds()), size)
	for deleted := int64(0); deleted < maxDeleted && time.Since(began) < time.Second; deleted += size {
		tag, err := c.conn.ExecParams(ctx, sql, [][]byte{[]byte(l.sinkName)}, nil, nil, nil).Close()
		if err != nil {
			l.halvings.Store(min(halvings+halvingsPerFailure, maxHalvings))
			control.ReportUpkeep(fmt.Errorf("the table %s grows, because the deletion of old records has failed: %w", ledgerTable, describeRowError(err)))
			return err
		}
		if tag.RowsAffected() < size {
			l.cleanedAt.Store(new(time.Now()))
			control.ReportUpkeep(nil)
			break
		}
	}
	return nil
}
