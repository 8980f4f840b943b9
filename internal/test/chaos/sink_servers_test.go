package chaos

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/test/clustertest"
	"github.com/mqadmin/mqadmin/internal/test/databasetest"
	"github.com/mqadmin/mqadmin/internal/test/kafkatest"
	"github.com/mqadmin/mqadmin/internal/test/slowline"
)

// TestSystemSinksToRealServers publishes at QoS 2 to PostgreSQL and Apache Kafka, while each of them and each node crashes.
func TestSystemSinksToRealServers(t *testing.T) {
	skipRace(t)
	t.Run("fast line", func(t *testing.T) { crashNodesAndServers(t, 0) })
	t.Run("slow line", func(t *testing.T) { crashNodesAndServers(t, 2000) })
}

func crashNodesAndServers(t *testing.T, kilobits int) {
	messages, interval := 6000, 500*time.Millisecond
	if *fullSinks {
		messages, interval = 100_000, 80*time.Millisecond
	}
	ctx, kafka := t.Context(), kafkatest.StartApache(t, kafkatest.Options{})
	r := &sinkRun{database: databasetest.Postgres(t), sinks: []string{"whole", "statement", orderedSink}}
	line := slowline.Open(t, r.database.Addr())
	if kilobits > 0 {
		line.SetRate(kilobits)
		kafka.Servers[0].TLS.SetRate(kilobits / 4) // the records are compressed, and only one sink uses this line
	}
	r.traffic = newRing(ctx, t, chooseSeed(t), 2, clustertest.PairTuning()...).traffic(false)
	r.awaitCopies(ctx)
	kafka.CreateTopic(t, orderedSink)
	r.database.Query(t, "DROP TABLE IF EXISTS whole, unguarded; CREATE TABLE unguarded (position serial, topic text, payload bytea)")
	url := "url=" + strings.Replace(r.database.URL(), r.database.Addr(), line.Address, 1)
	for i, settings := range [][]string{
		{"type=postgres", url},
		{"type=postgres", url, "sql=INSERT INTO unguarded (topic, payload) VALUES (${topic}, ${payload})"},
		kafka.ListSettings(true),
	} {
		mustRun(ctx, t, r.nodes[0], append([]string{"sink", "add", "name=" + r.sinks[i], "topic=" + r.root + "/#"}, settings...)...)
	}
	for i := range 100 {
		r.addJobPublisher(r.from(r.nodes[i%2])...).interval = interval
	}
	publishing, cancel := context.WithCancel(ctx)
	defer r.sending.Wait()
	defer cancel()
	r.send(publishing)

	r.awaitAcks(ctx, messages/5)
	r.announceFault("both servers crash")
	r.database.Kill(t)
	kafka.Servers[0].Kill()
	r.awaitSinks(ctx, "unavailable")
	r.database.Start(t)
	kafkatest.Resume(kafka.Servers...)
	r.awaitSinks(ctx, "running")
	for i, n := range r.nodes {
		r.awaitAcks(ctx, messages*(i+2)/5)
		r.announceFault(n.Name + " crashes")
		r.kill(n)
		r.rejoin(ctx, n)
	}
	r.awaitAcks(ctx, messages)
	r.stopSending()
	for _, name := range r.sinks {
		mustRun(ctx, t, r.nodes[0], "group", "wait", "name="+name, "--empty", "--timeout", "10m")
	}
	for _, table := range []string{"whole", "unguarded"} {
		r.checkOnce("the table "+table, r.countRows("SELECT payload FROM "+table), func(string) bool { return true })
	}
	r.checkOrder(r.readAsRecords("SELECT topic || ' ' || convert_from(payload, 'UTF8') FROM unguarded ORDER BY position"))
	r.checkOrder(r.checkRecords(ctx, kafka, orderedSink))
}

// readAsRecords runs a query whose values have a key and a payload.
func (r *sinkRun) readAsRecords(sql string) (records []kafkatest.Record) {
	for _, value := range r.database.Query(r.t, sql) {
		key, payload, _ := strings.Cut(value, " ")
		records = append(records, kafkatest.Record{Key: &key, Payload: &payload})
	}
	return records
}
