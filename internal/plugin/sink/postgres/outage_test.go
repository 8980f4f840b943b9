//go:build unix

package postgres

import (
	"bytes"
	"context"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/mqadmin/mqadmin/internal/base/redact"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/test/databasetest"
	"github.com/mqadmin/mqadmin/internal/test/kit/machine"
)

func TestSystemCrashAndStandby(t *testing.T) {
	db := emptyDatabase(t)
	target, idle := openTarget(t, db, groupinfo.Sink{Table: "t"}), openTarget(t, db, groupinfo.Sink{Table: "t"})
	jobs := newJobs("a", "b", "c")
	checkWrite(t.Context(), t, target, jobs[:1], "S", "")
	checkWrite(t.Context(), t, idle, jobs[:1], "S", "")
	signal := filepath.Join(db.Query(t, "SHOW data_directory")[0], "standby.signal")

	db.Kill(t)
	checkWrite(t.Context(), t, target, jobs[1:2], "U", "check that the server is running")

	if err := os.WriteFile(signal, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Chmod(signal, 0o666); err != nil { // the server runs as another user
		t.Fatal(err)
	}
	db.Start(t)
	checkTest(t, target, "error: the server is read-only")
	checkWrite(t.Context(), t, target, jobs[1:2], "U", "the server is read-only")

	checkRows(t, db, "SELECT pg_promote()", "t")
	checkWrite(t.Context(), t, target, jobs[1:2], "S", "")
	checkWrite(t.Context(), t, idle, jobs[2:], "S", "") // it replaces its dead connection without reporting an outage
	checkRows(t, db, "SELECT count(*) FROM t", "3")
}

func TestSystemServerBecomesReadOnly(t *testing.T) {
	db := emptyDatabase(t)
	db.Query(t, "CREATE TABLE t (v text)")
	target := openTarget(t, db, groupinfo.Sink{SQL: "INSERT INTO t VALUES (set_config('default_transaction_read_only', ${payload}, false))"})
	checkWrite(t.Context(), t, target, newJobs("on"), "S", "")
	checkWrite(t.Context(), t, target, newJobs("off"), "U", "the server is read-only")
	checkWrite(t.Context(), t, target, newJobs("off"), "S", "") // on a new connection
}

// relayUntilCommit relays connections to the database. At the first COMMIT it calls onCommit, and then closes both connections.
func relayUntilCommit(t *testing.T, db *databasetest.Server, onCommit func(client, server net.Conn, commit []byte)) redact.Secret {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { listener.Close() })
	var first sync.Once
	relay := func(client net.Conn) {
		defer client.Close()
		server, err := net.Dial("tcp", db.Addr())
		if err != nil {
			return
		}
		defer server.Close()
		go io.Copy(client, server)
		for buffer, isCut := make([]byte, 4096), false; !isCut; {
			n, err := client.Read(buffer)
			if err != nil {
				return
			}
			if bytes.Contains(buffer[:n], []byte("COMMIT")) {
				first.Do(func() {
					isCut = true
					onCommit(client, server, buffer[:n])
				})
			}
			if !isCut {
				server.Write(buffer[:n])
			}
		}
	}
	go func() {
		for client, err := listener.Accept(); err == nil; client, err = listener.Accept() {
			go relay(client)
		}
	}()
	return redact.Secret(strings.Replace(db.URL(), db.Addr(), listener.Addr().String(), 1) + "?sslmode=disable")
}

func TestSystemAnswerToCommitIsLost(t *testing.T) {
	db := emptyDatabase(t)
	url := relayUntilCommit(t, db, func(client, server net.Conn, commit []byte) {
		client.Close()
		server.Write(commit)
	})
	target := openTarget(t, db, groupinfo.Sink{Table: "t", URL: url})
	checkWrite(t.Context(), t, target, newJobs("a", "b"), "UU", "")
	for len(db.Query(t, "SELECT id FROM t")) < 2 { // the server commits in its own time
	}
	checkWrite(t.Context(), t, target, newJobs("a", "b", "c"), "SSS", "")
	checkRows(t, db, "SELECT count(*) FROM t", "3")
}

// The server does not notice that the first node is gone, and its open transaction has locked the IDs.
func TestSystemNodeVanishesBeforeCommit(t *testing.T) {
	db := emptyDatabase(t)
	ctx, vanish := context.WithCancel(t.Context())
	url := relayUntilCommit(t, db, func(_, _ net.Conn, _ []byte) {
		vanish()
		<-t.Context().Done()
	})
	checkWrite(ctx, t, openTarget(t, db, groupinfo.Sink{Table: "t", URL: url, Timeout: 5 * time.Second}), newJobs("a"), "U", "")
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Second)
	defer cancel()
	checkWrite(ctx, t, openTarget(t, db, groupinfo.Sink{Table: "t"}), newJobs("a"), "S", "")
}

func TestSystemSlowServerCommitsNothingLater(t *testing.T) {
	db := emptyDatabase(t)
	db.Query(t, "CREATE TABLE t (v text)")
	blocker, err := pgconn.Connect(t.Context(), db.URL())
	if err != nil {
		t.Fatal(err)
	}
	defer blocker.Close(t.Context())
	if err := blocker.Exec(t.Context(), "SELECT pg_advisory_lock(1)").Close(); err != nil {
		t.Fatal(err)
	}
	target := openTarget(t, db, groupinfo.Sink{SQL: "INSERT INTO t SELECT ${payload} FROM pg_advisory_xact_lock(1)"})
	ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
	defer cancel()
	checkWrite(ctx, t, target, newJobs("a"), "U", "")
	blocker.Close(t.Context())
	checkWrite(t.Context(), t, target, newJobs("a"), "S", "")
	checkRows(t, db, "SELECT v FROM t", "a")
}

func TestServerHangs(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0") // it accepts no connection
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	target, err := New("test", groupinfo.Sink{Table: "t", URL: redact.Secret("postgres://u:hunter2@" + listener.Addr().String())})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	checkWrite(ctx, t, target, newJobs("a"), "U", "check that the server is running")
}

// The driver tries each address with and without TLS, and names the user, which is hidden wherever the URL is shown.
func TestRefusedConnectionIsReportedOnce(t *testing.T) {
	address, err := machine.FreeAddress()
	if err != nil {
		t.Fatal(err)
	}
	target, err := New("test", groupinfo.Sink{Table: "t", URL: redact.Secret("postgres://u:hunter2@" + address)})
	if err != nil {
		t.Fatal(err)
	}
	want := "cannot connect: " + address + ": connection refused; check that the server is running, and that the URL is correct"
	if _, err := target.Test(t.Context()); err == nil || err.Error() != want {
		t.Errorf("got the error %q, want %q", err, want)
	}
}

func TestSystemPrivateAuthority(t *testing.T) {
	db := emptyDatabase(t)
	_, authority := db.Secure()
	db.Query(t, "CREATE TABLE t (ssl boolean, name text)")
	const sql = "INSERT INTO t SELECT ssl, current_setting('application_name') || ${payload} FROM pg_stat_ssl WHERE pid = pg_backend_pid()"
	checkWrite(t.Context(), t, openTarget(t, db, groupinfo.Sink{SQL: sql, CAFile: authority}), newJobs(""), "S", "")
	checkRows(t, db, "SELECT * FROM t", "t|mqadmin sink test")

	otherName := redact.Secret(strings.Replace(db.URL(), "127.0.0.1", "localhost", 1))
	checkTest(t, openTarget(t, db, groupinfo.Sink{SQL: sql, CAFile: authority, URL: otherName}), "error: failed to verify certificate")
	checkTest(t, openTarget(t, db, groupinfo.Sink{SQL: sql, CAFile: authority, URL: otherName + "?sslmode=verify-ca"}), "is valid")
	if _, err := New("test", groupinfo.Sink{SQL: sql, CAFile: authority, URL: otherName + "?sslmode=disable"}); err == nil {
		t.Error("a CA file was accepted together with sslmode=disable")
	}
}
