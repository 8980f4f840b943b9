//go:build unix

package postgres

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	gocmp "github.com/google/go-cmp/cmp"

	"github.com/mqadmin/mqadmin/internal/base/redact"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/plugin/sink"
	"github.com/mqadmin/mqadmin/internal/test/databasetest"
)

func TestMain(m *testing.M) { os.Exit(databasetest.Main(m)) }

// emptyDatabase returns the shared server without the tables of earlier tests.
func emptyDatabase(t *testing.T) *databasetest.Server {
	t.Helper()
	db := databasetest.Postgres(t)
	db.Query(t, "DROP SCHEMA public CASCADE; CREATE SCHEMA public; GRANT USAGE ON SCHEMA public TO PUBLIC")
	return db
}

// runBothWays runs a test with direct connections, and through PgBouncer.
func runBothWays(t *testing.T, test func(t *testing.T, db *databasetest.Server)) {
	t.Run("direct", func(t *testing.T) { test(t, emptyDatabase(t)) })
	t.Run("pgbouncer", func(t *testing.T) {
		emptyDatabase(t)
		test(t, databasetest.PgBouncer(t))
	})
}

// openTarget uses the database's own URL, unless the definition has one.
func openTarget(t *testing.T, db *databasetest.Server, d groupinfo.Sink) sink.Target {
	t.Helper()
	d.URL = cmp.Or(d.URL, redact.Secret(db.URL()))
	target, err := New("test", d)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(target.Close)
	return target
}

// newJobs numbers the jobs from 0.
func newJobs(payloads ...string) []sink.Job {
	jobs := make([]sink.Job, len(payloads))
	for i, payload := range payloads {
		jobs[i] = sink.Job{
			ID: fmt.Sprintf("%04x", i), ReceivedAt: time.UnixMicro(1_800_000_000_123_456), Attempt: 1,
			Topic: "plant/it's", QoS: 2, ClientID: `c\1`, Payload: []byte(payload),
		}
	}
	return jobs
}

// newOtherJobs returns jobs that no sink has recorded yet.
func newOtherJobs(payloads ...string) []sink.Job {
	jobs := newJobs(payloads...)
	for i := range jobs {
		jobs[i].ID = rand.Text()
	}
	return jobs
}

// checkWrite compares the verdicts with a letter for each job: Unavailable, Stored, Failed or Rejected. Each error must contain a text.
func checkWrite(ctx context.Context, t *testing.T, target sink.Target, jobs []sink.Job, verdicts, text string) {
	t.Helper()
	letters := map[sink.Verdict]string{sink.Unavailable: "U", sink.Stored: "S", sink.Failed: "F", sink.Rejected: "R"}
	var got string
	outcomes := target.Write(ctx, jobs)
	for _, o := range outcomes {
		got += letters[o.Verdict]
		if o.Verdict != sink.Stored && (o.Err == nil || !strings.Contains(o.Err.Error(), text) || strings.Contains(o.Err.Error(), "hunter2")) {
			t.Errorf("got the error %v, want %q without the password", o.Err, text)
		}
	}
	if got != verdicts {
		t.Errorf("got the verdicts %s, want %s: %v", got, verdicts, outcomes)
	}
}

func checkRows(t *testing.T, db *databasetest.Server, sql string, want ...string) {
	t.Helper()
	if diff := gocmp.Diff(want, db.Query(t, sql)); diff != "" {
		t.Errorf("%s (-want +got):\n%s", sql, diff)
	}
}

// checkTest expects a text in the report of Test, which begins with "error: " if the test fails.
func checkTest(t *testing.T, target sink.Target, want string) {
	t.Helper()
	report, err := target.Test(t.Context())
	if err != nil {
		report = "error: " + err.Error()
	}
	text, wantsError := strings.CutPrefix(want, "error: ")
	if wantsError != (err != nil) || !strings.Contains(report, text) || strings.Contains(report, "hunter2") {
		t.Errorf("Test reported %q, want %q", report, want)
	}
}
