package chaos

import (
	"context"
	"encoding/hex"
	"flag"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/test/clustertest"
	"github.com/mqadmin/mqadmin/internal/test/databasetest"
)

var fullSinks = flag.Bool("full-sinks", false, "send 100,000 messages to sinks, whose targets are down for 30 s")

// sinkRun is a pair of nodes with four sinks that all receive the same messages.
type sinkRun struct {
	*traffic
	database *databasetest.Server
	service  *webService
	sinks    []string
	// crashes has the times at which a node was killed.
	crashes []time.Time
	// silent is the number of devices that have stopped sending.
	silent int
}

// TestSystemSinksThroughFaults publishes at QoS 1 and 2 while the targets go down, each node restarts, and one is killed.
func TestSystemSinksThroughFaults(t *testing.T) {
	skipRace(t)
	t.Parallel()
	messages, outage, interval := 700, time.Duration(0), 60*time.Millisecond
	if *fullSinks {
		messages, outage, interval = 100_000, 30*time.Second, 2*time.Millisecond
	}
	ctx, r := t.Context(), startSinkRun(t)
	first, second := r.nodes[0], r.nodes[1]
	r.publishers(first)
	r.publishers(second)
	for _, p := range r.pubs {
		p.interval, p.suffix = interval, chooseSuffix
	}
	publishing, cancel := context.WithCancel(ctx)
	defer r.sending.Wait()
	defer cancel()
	r.send(publishing)
	r.awaitDeliveries(ctx)

	r.database.Kill(t)
	r.service.stop()
	outageEnds := time.After(outage)
	r.awaitSinks(ctx, "unavailable")
	r.restartNode(ctx, first)
	if *fullSinks {
		r.restartNode(ctx, second)
		r.kill(second)
		r.crashes = append(r.crashes, time.Now())
		r.rejoin(ctx, second)
	}
	<-outageEnds
	r.database.Start(t)
	r.service.start()
	r.awaitSinks(ctx, "running")

	if *fullSinks {
		r.restartNode(ctx, first)
	}
	r.restartNode(ctx, second)
	r.kill(first)
	r.crashes = append(r.crashes, time.Now())
	r.awaitDeliveries(ctx) // by the survivor alone
	r.rejoin(ctx, first)

	for r.countAcked() < messages {
		r.awaitMoreAcks(ctx)
	}
	r.stopSending()
	for _, name := range r.sinks {
		mustRun(ctx, t, first, "group", "wait", "name="+name, "--empty", "--timeout", "5m")
	}
	r.checkTargets(ctx)
}

func startSinkRun(t *testing.T) *sinkRun {
	ctx, pooler := t.Context(), databasetest.PgBouncer(t)
	r := &sinkRun{database: databasetest.Postgres(t), service: newWebService(t)}
	r.traffic = newRing(ctx, t, chooseSeed(t), 2).traffic(false)
	r.awaitCopies(ctx)
	r.database.Query(t, "CREATE TABLE strict (id text PRIMARY KEY, payload text CHECK (payload NOT LIKE '%DROP%'))")
	// The delivery limit is low, so that an outage would make dead letters if it used up attempts.
	postgres := []string{"type=postgres", "delivery-limit=3", "retry-delay=10ms"}
	for name, settings := range map[string][]string{
		"direct": append([]string{"url=" + r.database.URL(), "table=direct"}, postgres...),
		"pooled": append([]string{"url=" + pooler.URL(), "table=pooled", "timeout=5s"}, postgres...),
		"strict": append([]string{"url=" + r.database.URL(), "sql=INSERT INTO strict VALUES (${id}, ${payload}) ON CONFLICT DO NOTHING"}, postgres...),
		"web":    {"type=http", "url=http://" + r.service.address, "secret-file=" + r.service.secretFile, "timeout=2s", "delivery-limit=6", "retry-delay=10ms"},
	} {
		mustRun(ctx, t, r.nodes[0], append([]string{"sink", "add", "name=" + name, "topic=" + r.root + "/#"}, settings...)...)
		r.sinks = append(r.sinks, name)
	}
	return r
}

// chooseSuffix gives some payloads bytes that are hard to store.
func chooseSuffix(n int) string {
	switch {
	case n%5000 == 5:
		return " " + strings.Repeat("0123456789abcdef", 1<<16)
	case n%200 == 1:
		return " \x00"
	case n%200 == 2:
		return " \xff\xc3"
	case n%200 == 3:
		return ` '); DROP TABLE strict; --`
	case n%10 == 4:
		return ` "it's" \x41 ${id} $1 ä`
	}
	return ""
}

// isRefusedByStrict reports whether the table strict cannot store a payload.
func isRefusedByStrict(payload string) bool {
	return !utf8.ValidString(payload) || strings.Contains(payload, "\x00") || strings.Contains(payload, "DROP")
}

func (r *sinkRun) restartNode(ctx context.Context, n *clustertest.Node) {
	r.t.Helper()
	r.h.add("FAULT: %s stops", n.Name)
	if err := n.Stop(patience); err != nil {
		r.t.Fatal(err)
	}
	r.rejoin(ctx, n)
}

func (r *sinkRun) rejoin(ctx context.Context, n *clustertest.Node) {
	r.t.Helper()
	r.awaitMoreAcks(ctx)
	r.start(ctx, n)
	r.whole(ctx)
	r.awaitCopies(ctx)
}

func (r *sinkRun) countAcked() (count int) {
	for _, p := range r.pubs {
		count += len(p.kept())
	}
	return count
}

func (r *sinkRun) awaitMoreAcks(ctx context.Context) {
	r.t.Helper()
	want := r.countAcked() + 20
	r.await(ctx, func(context.Context) error {
		if got := r.countAcked(); got < want {
			return fmt.Errorf("%d messages are acknowledged, want %d", got, want)
		}
		return nil
	})
}

// awaitDeliveries waits until the table direct has the messages that are acknowledged by now.
func (r *sinkRun) awaitDeliveries(ctx context.Context) {
	r.t.Helper()
	r.awaitMoreAcks(ctx)
	var wanted []string
	for _, p := range r.pubs {
		for _, n := range p.kept() {
			wanted = append(wanted, string(p.payload(n)))
		}
	}
	r.await(ctx, func(context.Context) error {
		if len(r.database.Query(r.t, "SELECT 1 FROM pg_tables WHERE tablename = 'direct'")) > 0 {
			stored := r.countRows("SELECT payload FROM direct")
			wanted = slices.DeleteFunc(wanted, func(payload string) bool { return stored[payload] > 0 })
		}
		if len(wanted) > 0 {
			return fmt.Errorf("%d messages are not stored, such as %.40q", len(wanted), wanted[0])
		}
		return nil
	})
}

// awaitSinks waits until `sink show` has all sinks in one state.
func (r *sinkRun) awaitSinks(ctx context.Context, state string) {
	r.t.Helper()
	r.await(ctx, func(ctx context.Context) error {
		shown := r.nodes[0].Admin(ctx, "sink", "show", "--format", "csv")
		if strings.Count(shown.Stdout, ","+state+",") != len(r.sinks) {
			return fmt.Errorf("not all sinks are %s: %+v", state, shown)
		}
		return nil
	})
}

// countRows counts the values of a query for one bytea column.
func (r *sinkRun) countRows(sql string) map[string]int {
	counts := map[string]int{}
	for _, value := range r.database.Query(r.t, sql) {
		payload, err := hex.DecodeString(strings.TrimPrefix(value, `\x`))
		if err != nil {
			r.t.Fatal(err)
		}
		counts[string(payload)]++
	}
	return counts
}

// countDeadLetters counts payloads, and expects the server's message in each dead letter. A crash repeats the jobs in flight, so a job
// from before a crash may be rejected once more after it. Such a dead letter is not counted.
func (r *sinkRun) countDeadLetters(ctx context.Context, sink string) map[string]int {
	conn, err := r.nodes[0].DialAdmin()
	if err != nil {
		r.t.Fatal(err)
	}
	defer conn.Close()
	counts, crashes := map[string]int{}, map[string]int{}
	for request := (&pb.ShowDeadLettersRequest{Name: sink, Limit: 1000}); ; {
		page, err := pb.NewGroupServiceClient(conn).ShowDeadLetters(ctx, request)
		if err != nil || len(page.GetFailures()) > 0 {
			r.t.Fatalf("listing the dead letters of %s: %v %v", sink, err, page.GetFailures())
		}
		for _, letter := range page.GetDeadLetters() {
			payload := string(letter.GetPayload())
			counts[payload]++
			crashes[payload] = max(crashes[payload], r.countCrashes(letter.GetAcceptedAt().AsTime(), letter.GetDeadAt().AsTime()))
			if sink != "strict" || letter.GetReason() != "rejected" || !strings.Contains(letter.String(), "SQLSTATE") {
				r.t.Fatalf("unexpected dead letter: %v", letter)
			}
		}
		if request.PageToken = page.GetNextPageToken(); request.PageToken == "" {
			break
		}
	}
	for payload, n := range crashes {
		if repeats := min(counts[payload]-1, n); repeats > 0 {
			r.t.Logf("a crash has repeated the dead letter %q", payload)
			counts[payload] -= repeats
		}
	}
	return counts
}

func (r *sinkRun) countCrashes(from, until time.Time) (n int) {
	for _, at := range r.crashes {
		if from.Before(at) && at.Before(until) {
			n++
		}
	}
	return n
}

func (r *sinkRun) checkTargets(ctx context.Context) {
	everything := func(string) bool { return true }
	r.checkOnce("the table direct", r.countRows("SELECT payload FROM direct"), everything)
	r.checkOnce("the table behind PgBouncer", r.countRows("SELECT payload FROM pooled"), everything)
	r.checkOnce("the table strict", r.countRows("SELECT convert_to(payload, 'UTF8') FROM strict"), func(p string) bool { return !isRefusedByStrict(p) })
	r.checkOnce("the dead letters of strict", r.countDeadLetters(ctx, "strict"), isRefusedByStrict)
	r.checkOnce("the web service", r.service.countIDs(), everything)
	for _, sink := range []string{"direct", "pooled", "web"} {
		r.countDeadLetters(ctx, sink) // fails if there are any
	}
	r.service.checkFaults()
}

// checkOnce expects each acknowledged message that belongs in a place to be there once, and nothing else. A QoS 1 message
// that its publisher has sent again is a new message for the broker, so it may be there once more each time.
func (f *traffic) checkOnce(place string, counts map[string]int, belongs func(payload string) bool) {
	f.t.Helper()
	var wrong []string
	messages, repeats := 0, 0
	for _, p := range f.pubs {
		mayRepeat := map[int]int{}
		if p.qos == 1 {
			for _, n := range p.resent {
				mayRepeat[n]++
			}
		}
		for _, n := range p.kept() {
			payload := string(p.payload(n))
			if !belongs(payload) {
				continue
			}
			if count := counts[payload]; count < 1 || count > 1+mayRepeat[n] {
				wrong = append(wrong, fmt.Sprintf("%.40q is there %d times", payload, count))
			}
			messages++
			repeats += max(counts[payload]-1, 0)
			delete(counts, payload)
		}
	}
	for payload := range counts {
		wrong = append(wrong, fmt.Sprintf("%.40q does not belong there", payload))
	}
	f.t.Logf("%s: %d messages and %d repeats", place, messages, repeats)
	if len(wrong) > 0 {
		f.t.Errorf("%s has %d faults, such as:\n%s", place, len(wrong), strings.Join(wrong[:min(len(wrong), 20)], "\n"))
	}
}
