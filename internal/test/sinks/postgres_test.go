//go:build unix

package sinks

import (
	"fmt"
	"strings"
	"testing"

	"github.com/mqadmin/mqadmin/internal/test/databasetest"
	"github.com/mqadmin/mqadmin/internal/test/slowline"
)

// createTable returns the setting for a statement that is not safe to repeat.
func (s *sink) createTable(db *databasetest.Server) string {
	db.Query(s.t, "CREATE TABLE "+s.name+" (position serial, payload text)")
	return "sql=INSERT INTO " + s.name + " (payload) VALUES (${payload})"
}

func (s *sink) readTable(db *databasetest.Server) []string {
	return db.Query(s.t, "SELECT left(payload, 20) FROM "+s.name+" ORDER BY position")
}

// A sequence does not roll back, so the trigger fails for other rows each time. Their attempts then fail, or the target is unavailable.
func TestSystemSinkKeepsTheOrderThroughRetries(t *testing.T) {
	db, pair := databasetest.Postgres(t), installPair(t)
	db.Query(t, `CREATE SEQUENCE calls; CREATE FUNCTION fail() RETURNS trigger LANGUAGE plpgsql AS $$
		DECLARE call bigint = nextval('calls');
		BEGIN
			IF call % 211 < 2 THEN PERFORM 'bad &'::tsquery; END IF;
			IF call % 1009 = 0 THEN RAISE USING ERRCODE = '53100'; END IF;
			IF NEW.payload LIKE '77 %' THEN RAISE 'refused'; END IF;
			RETURN NEW;
		END $$`)
	for _, shape := range []struct{ topics, parallel int }{{1, 1}, {7, 1}, {7, 4}, {300, 2}} {
		t.Run(fmt.Sprintf("%+v", shape), func(t *testing.T) {
			s := newSink(t, pair)
			s.topics = shape.topics
			statement := s.createTable(db)
			db.Query(t, "CREATE TRIGGER fail BEFORE INSERT ON "+s.name+" FOR EACH ROW EXECUTE FUNCTION fail()")
			s.add("type=postgres", "url="+db.URL(), statement, fmt.Sprint("parallel=", shape.parallel), "batch=50", "retry-delay=10ms")
			s.run("sink pause")
			s.publish(1500, 0)
			s.run("sink resume")
			s.publish(1500, 0)
			s.awaitEmpty()
			s.expectDeadLetters(1)
			s.checkOrder(s.readTable(db), 1)
			if failures, writes := s.sumMetric("sink_attempts_failed"), s.sumMetric("sink_writes"); failures == 0 || writes > float64(s.sent)/2 {
				t.Errorf("%v attempts have failed in %v writes, want some failures, and batches", failures, writes)
			}
		})
	}
}

// The first write takes several times as long as the timeout.
func TestSystemSinkBehindASlowLine(t *testing.T) {
	db, s := databasetest.Postgres(t), newSink(t, installPair(t))
	line := slowline.Open(t, db.Addr())
	line.SetRate(2000)
	s.add("type=postgres", "url="+strings.Replace(db.URL(), db.Addr(), line.Address, 1), s.createTable(db), "timeout=5s")
	s.run("sink pause")
	s.publish(600, 8000)
	s.run("sink resume")
	s.awaitEmpty()
	s.checkOrder(s.readTable(db), 0)
	s.expectNoOutage()
}

// A full batch would take four times as long as the timeout.
func TestSystemSinkWithASlowStatement(t *testing.T) {
	db, s := databasetest.Postgres(t), newSink(t, installPair(t))
	s.topics = 1
	statement := s.createTable(db) + " RETURNING pg_sleep(0.016)"
	s.add("type=postgres", "url="+db.URL(), statement, "timeout=2s")
	s.run("sink pause")
	s.publish(600, 0)
	s.run("sink resume")
	s.awaitEmpty()
	s.checkOrder(s.readTable(db), 0)
}
