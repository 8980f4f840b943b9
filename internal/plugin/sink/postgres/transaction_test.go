//go:build unix

package postgres

import (
	"context"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/mqadmin/mqadmin/internal/base/redact"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
)

func TestSystemParametersOfTheURL(t *testing.T) {
	db := emptyDatabase(t)
	db.Query(t, "CREATE TABLE t (v text)")
	url := strings.Replace(db.URL(), "127.0.0.1", "localhost", 1) +
		"?synchronous_commit=off&hostaddr=127.0.0.1&keepalives=1&keepalives_idle=30&gssencmode=disable&ssl_min_protocol_version=TLSv1.3"
	target := openTarget(t, db, groupinfo.Sink{URL: redact.Secret(url), SQL: "INSERT INTO t VALUES (current_setting(${payload}))"})
	checkWrite(t.Context(), t, target, newJobs("synchronous_commit"), "S", "")
	checkRows(t, db, "SELECT v FROM t", "on")
}

func TestSystemRepeatWaitsForTheStandby(t *testing.T) {
	db := emptyDatabase(t)
	target := openTarget(t, db, groupinfo.Sink{Table: "t"})
	checkWrite(t.Context(), t, target, newJobs("a"), "S", "")
	setStandby := func(name string) {
		db.Query(t, "ALTER SYSTEM SET synchronous_standby_names = '"+name+"'")
		db.Query(t, "SELECT pg_reload_conf()")
		for db.Query(t, "SHOW synchronous_standby_names")[0] != name {
		}
		db.Query(t, "CHECKPOINT") // the checkpointer puts the setting into effect
	}
	setStandby("missing")
	defer setStandby("")
	ctx, cancel := context.WithCancel(t.Context())
	var writing sync.WaitGroup
	writing.Go(func() {
		defer cancel()
		checkWrite(ctx, t, target, newJobs("a"), "U", "standby has not confirmed")
	})
	for ctx.Err() == nil {
		db.Query(t, "SET synchronous_commit = off; SELECT pg_cancel_backend(pid) FROM pg_stat_activity WHERE wait_event = 'SyncRep'")
	}
	writing.Wait()
}

func TestSystemDeadlockMakesWritesExclusive(t *testing.T) {
	db := emptyDatabase(t)
	db.Query(t, guardedTable+"; ALTER TABLE t ADD mode text")
	const sql = "INSERT INTO t (v, mode) SELECT ${payload}, mode FROM pg_locks WHERE locktype = 'advisory' AND pid = pg_backend_pid()"
	target := openTarget(t, db, groupinfo.Sink{SQL: sql})
	checkWrite(t.Context(), t, target, newJobs("a"), "S", "")
	checkWrite(t.Context(), t, target, newOtherJobs("code deadlock_detected"), "U", "40P01")
	checkWrite(t.Context(), t, target, newOtherJobs("b"), "S", "")
	checkRows(t, db, "SELECT mode FROM t ORDER BY n", "ShareLock", "ExclusiveLock")
}

func TestSystemLockedTableIsNoConnectionFailure(t *testing.T) {
	db := emptyDatabase(t)
	target := openTarget(t, db, groupinfo.Sink{Table: "t"})
	checkWrite(t.Context(), t, target, newJobs("a"), "S", "")
	blocker, err := pgconn.Connect(t.Context(), db.URL())
	if err != nil {
		t.Fatal(err)
	}
	defer blocker.Close(t.Context())
	if err := blocker.Exec(t.Context(), "BEGIN; LOCK t").Close(); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
	defer cancel()
	checkWrite(ctx, t, target, newJobs("a"), "U", "look for locks")
}
