package chaos

import (
	"context"
	"encoding/json"
	"strings"

	"github.com/mqadmin/mqadmin/internal/test/databasetest"
)

// archive sends QoS 2 jobs to a work queue, a history and two PostgreSQL sinks. The table of the sink with a statement has no key, so
// it shows every repeat.
type archive struct{ sinkRun }

func (r *ring) startArchive(ctx context.Context, database *databasetest.Server) *archive {
	a := &archive{sinkRun{traffic: r.declareWorkQueue(ctx), database: database, sinks: []string{"whole", "statement"}}}
	database.Query(r.t, "DROP TABLE IF EXISTS whole, unguarded, mqadmin_sink_ids; CREATE TABLE unguarded (payload bytea)")
	topic, url := "topic="+a.root+"/+", "url="+database.URL()
	mustRun(ctx, r.t, r.nodes[0], "group", "add", "name=history", topic, "history=1d")
	mustRun(ctx, r.t, r.nodes[0], "sink", "add", "name=whole", topic, "type=postgres", url)
	mustRun(ctx, r.t, r.nodes[0], "sink", "add", "name=statement", topic, "type=postgres", url, "sql=INSERT INTO unguarded VALUES (${payload})")
	for _, p := range a.pubs {
		p.interval = 4 * paceInterval
	}
	a.begin(ctx)
	return a
}

// check expects every message once in each place. The publishers must have stopped.
func (a *archive) check(ctx context.Context) {
	everything := func(string) bool { return true }
	for _, name := range a.sinks {
		a.awaitEmpty(ctx, name)
	}
	for _, table := range []string{"whole", "unguarded"} {
		a.checkOnce("the table "+table, a.countRows("SELECT payload FROM "+table), everything)
	}
	result := a.nodes[0].Admin(ctx, "group", "read", "name=history", "--no-limit", "--format", "jsonl")
	if result.Code != 0 {
		a.t.Errorf("reading the history: exit code %d: %s", result.Code, result.Stderr)
	}
	counts := map[string]int{}
	for line := range strings.Lines(result.Stdout) {
		var row struct {
			Payload string `json:"payload"`
		}
		if err := json.Unmarshal([]byte(line), &row); err != nil {
			a.t.Fatal(err)
		}
		counts[row.Payload]++
	}
	a.checkOnce("the history", counts, everything)
}
