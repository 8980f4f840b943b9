package postgres

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"regexp"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
)

// closeTimeout limits the time for closing the connection to a server that does not read.
const closeTimeout = time.Second

// connection keeps no state on the server between transactions, because a pooler may run each of them on another connection.
type connection struct {
	conn      *pgconn.PgConn
	baseTypes map[uint32]baseType // the results of findBaseType
	typing    typing
	// hasSkippedStandby says that the server has given up waiting for its synchronous standby.
	hasSkippedStandby bool
}

func (c *connection) close() {
	ctx, cancel := context.WithTimeout(context.Background(), closeTimeout)
	defer cancel()
	_ = c.conn.Close(ctx) // the socket is closed in any case
}

func (c *connection) version() string {
	number, _, _ := strings.Cut(c.conn.ParameterStatus("server_version"), " ")
	return number
}

func (c *connection) exec(ctx context.Context, sql string) error {
	return c.conn.Exec(ctx, sql).Close()
}

// errPublished means that a new table would stop a logical replication.
var errPublished = errors.New("its subscribers would stop at a table that they lack")

// createTable runs a CREATE TABLE statement for a schema, which is empty for the current one. It is no error if another node has been
// faster, but that aborts an open transaction.
func (c *connection) createTable(ctx context.Context, schema, sql string) (isNew bool, err error) {
	switch publications, err := c.listPublications(ctx, schema); {
	case err != nil:
		return false, err
	case len(publications) > 0:
		return false, fmt.Errorf("the publication %s includes new tables, and %w; create the table first on each subscriber and then on this server, "+
			"grant its use to the sink's user, and refresh each subscription if it is to copy the table: run %s",
			publications[0][0], errPublished, sql)
	}
	err = c.exec(ctx, sql)
	if hasCode(err, uniqueViolation, duplicateTable, duplicateObject) {
		return false, nil
	}
	return err == nil, err
}

// listPublications returns the names of the publications that would include a new table in a schema.
func (c *connection) listPublications(ctx context.Context, schema string) ([][][]byte, error) {
	const firstWithSchemas = 15
	includesSchema := "$1::text IS NULL"
	if major, _ := strconv.Atoi(leadingDigits.FindString(c.version())); major >= firstWithSchemas {
		includesSchema = `oid IN (SELECT pnpubid FROM pg_catalog.pg_publication_namespace JOIN pg_catalog.pg_namespace n ON n.oid = pnnspid
			WHERE n.nspname = coalesce(nullif($1, ''), pg_catalog.current_schema()))`
	}
	return c.selectRows(ctx, "SELECT pubname FROM pg_catalog.pg_publication WHERE puballtables OR "+includesSchema, schema)
}

var leadingDigits = regexp.MustCompile(`^\d+`)

// selectRows runs a query with one parameter.
func (c *connection) selectRows(ctx context.Context, sql, argument string) ([][][]byte, error) {
	result := c.conn.ExecParams(ctx, sql, [][]byte{[]byte(argument)}, nil, nil, nil).Read()
	return result.Rows, result.Err
}

// planQuery lets the server check the privileges and the ON CONFLICT clause of a statement without running it.
func (c *connection) planQuery(ctx context.Context, q *query) error {
	if q.command == "CALL" { // it has no plan
		return nil
	}
	nulls := make([][]byte, len(q.types))
	_, err := c.conn.ExecParams(ctx, "EXPLAIN "+q.sql, nulls, q.types, nil, nil).Close()
	if hasCode(err, notNullViolation, checkViolation, nullNotAllowed) { // a domain or a function has refused a NULL
		return nil
	}
	return err
}

// limitIdleTime makes the server end a transaction whose node has vanished. Otherwise its locks would keep the surviving
// node from storing the same messages until TCP gives up, which takes hours.
func (t *target) limitIdleTime() string {
	return fmt.Sprint("SET LOCAL idle_in_transaction_session_timeout = ", max(t.timeout, time.Second).Milliseconds())
}

// requireFlush makes COMMIT wait for the disk and the synchronous standby, whatever the server's default is. It returns whether there
// is such a standby.
const requireFlush = `SELECT current_setting('synchronous_standby_names', true) <> '' AS ` + standbyColumn + `,
	CASE WHEN current_setting('synchronous_commit') IN ('off', 'local') THEN set_config('synchronous_commit', 'on', true) END`

const standbyColumn = "mqadmin_has_standby"

// forceLogRecord makes a transaction wait for the standby although it has changed nothing. It may have found its rows from an earlier
// transaction, which was interrupted while it waited, and exists only on the primary.
const forceLogRecord = `SELECT pg_catalog.pg_logical_emit_message(true, 'mqadmin', '') WHERE pg_catalog.txid_current_if_assigned() IS NULL`

var errStandby = errors.New("the synchronous standby has not confirmed the transaction: check that it is running")

// commit returns nil only if the transaction is durable.
func (c *connection) commit(ctx context.Context, hasStandby bool) error {
	if hasStandby {
		if err := c.exec(ctx, forceLogRecord); err != nil {
			return errors.New("preparing to wait for the standby: " + err.Error()) // without its code, which would blame a row
		}
	}
	err := c.exec(ctx, "COMMIT")
	if c.hasSkippedStandby || hasStandby && err != nil && isOverdue(ctx) {
		return errStandby
	}
	return err
}

// onNotice notices a wait for the standby that was canceled, after which COMMIT succeeds with only a warning.
func (c *connection) onNotice(_ *pgconn.PgConn, n *pgconn.Notice) {
	c.hasSkippedStandby = c.hasSkippedStandby || n.Routine == "SyncRepWaitForLSN"
}

const (
	// lockClass is the first key of the advisory locks of sinks, "mqad" in ASCII.
	lockClass = 0x6d716164
	// exclusiveTime is the time after a deadlock for which a node writes only while no other transaction of the sink is open.
	exclusiveTime = time.Hour
)

// writeLock keeps the transactions of a sink from deadlocking each other repeatedly, as upserts of the same rows do. They all share
// an advisory lock, so a node that has seen a deadlock can exclude the others without telling them.
type writeLock struct {
	sinkName     string
	lastDeadlock atomic.Pointer[time.Time]
}

func (l *writeLock) recordDeadlock() { l.lastDeadlock.Store(new(time.Now())) }

func (l *writeLock) buildStatement() string {
	function := "pg_advisory_xact_lock_shared"
	if at := l.lastDeadlock.Load(); at != nil && time.Since(*at) < exclusiveTime {
		function = "pg_advisory_xact_lock"
	}
	return fmt.Sprintf("SELECT pg_catalog.%s(%d, %d)", function, lockClass, crc32.ChecksumIEEE([]byte(l.sinkName))>>1)
}
