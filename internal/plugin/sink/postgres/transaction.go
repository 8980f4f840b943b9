package postgres

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
)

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
