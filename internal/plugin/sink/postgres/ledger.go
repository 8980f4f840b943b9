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
}

const (
	ledgerTable  = "mqadmin_sink_ids"
	createLedger = "CREATE TABLE " + ledgerTable +
		` (sink text, id text COLLATE "C", stored_at timestamptz NOT NULL DEFAULT now(), PRIMARY KEY (sink, id)); ` +
		"CREATE INDEX ON " + ledgerTable + " (sink, stored_at)"
	newIDColumn = "mqadmin_new_id"
)

var errLedger = errors.New("the sink needs the table " + ledgerTable + " to run each statement only once")

// prepareTable creates the table if it is missing, and checks the privileges.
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
		return nil
	case "f":
		return fmt.Errorf("%w: run %s", errLedger, grant)
	}
	_, err = c.createTable(ctx, createLedger)
	if hasCode(err, permissionDenied, unknownSchema) {
		return fmt.Errorf("%w, and may not create it: run %s; %s", errLedger, createLedger, grant)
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
	const sql = "INSERT INTO " + ledgerTable + " (sink, id) SELECT $1, pg_catalog.unnest($2) ON CONFLICT DO NOTHING RETURNING id AS " + newIDColumn
	ids := make([][]byte, len(rows))
	for i, r := range rows {
		ids[i] = []byte(findLedgerID(r.job))
	}
	request.ExecParams(sql, [][]byte{[]byte(l.sinkName), encodeArray(ids, pgtype.TextOID)},
		[]uint32{pgtype.TextOID, pgtype.TextArrayOID}, []int16{pgtype.BinaryFormatCode}, nil)
}

const (
	cleaningInterval = time.Minute
	// maxDeleted keeps a deletion short. It is above the largest batch, so the deletions keep up.
	maxDeleted = 50_000
)

// deleteOld deletes some of the records whose jobs cannot come again.
func (l *ledger) deleteOld(ctx context.Context, c *connection) error {
	if at := l.cleanedAt.Load(); at != nil && time.Since(*at) < cleaningInterval {
		return nil
	}
	sql := fmt.Sprintf(`DELETE FROM %[1]s WHERE ctid = ANY (ARRAY(
		SELECT ctid FROM %[1]s WHERE sink = $1 AND stored_at < now() - interval '%d seconds' LIMIT %d))`,
		ledgerTable, int(sink.RepeatTime.Seconds()), maxDeleted)
	tag, err := c.conn.ExecParams(ctx, sql, [][]byte{[]byte(l.sinkName)}, nil, nil, nil).Close()
	if tag.RowsAffected() < maxDeleted {
		l.cleanedAt.Store(new(time.Now()))
	}
	return err
}
