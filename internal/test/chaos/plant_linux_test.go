package chaos

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/test/clustertest"
	"github.com/mqadmin/mqadmin/internal/test/databasetest"
)

const (
	plantDevices        = 100
	valuesPerConnection = 3
	// roundTime is the time over which the connections of one round are spread.
	roundTime = 2 * time.Second
	// slowWork is the time that a consumer needs for a value while it runs behind.
	slowWork = 50 * time.Millisecond

	// HAProxy listens on these addresses. The nodes could not reach the database on its loopback address.
	balancedMQTT    = bridgeAddress + ":8883"
	proxiedDatabase = bridgeAddress + ":5432"
)

// plant has devices that send counters through HAProxy, and three consumers: a durable subscriber, a by_topic group whose workers
// fail some jobs once, and a sink that overwrites one row for each device.
type plant struct {
	*traffic
	lab                 *lab
	database            *databasetest.Server
	subscriber, workers *readings
	isSlow              atomic.Bool
	// active are the devices that take part in the next round.
	active []*publisher
	// checked has the number of values that earlier checks have covered, by topic.
	checked map[string]int
}

// readings has the payloads that one consumer has processed, by topic.
type readings struct {
	mu     sync.Mutex
	values map[string][]string
	// failed has the payloads that have failed once. It is nil for a consumer that never fails.
	failed map[string]bool
}

// process reports whether the consumer has failed.
func (r *readings) process(m *packet.Publish) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	payload := string(m.Payload)
	if r.failed != nil && strings.HasSuffix(payload, "7") && !r.failed[payload] {
		r.failed[payload] = true
		return true
	}
	r.values[m.Topic] = append(r.values[m.Topic], payload)
	return false
}

// take returns the payloads since its previous call.
func (r *readings) take() map[string][]string {
	r.mu.Lock()
	defer r.mu.Unlock()
	values := r.values
	r.values = map[string][]string{}
	return values
}

func newPlant(t *testing.T, seed uint64, top topology) *plant {
	ctx, p := t.Context(), &plant{lab: &lab{}, database: databasetest.Postgres(t), checked: map[string]int{}}
	var configs []clustertest.Config
	for i, settings := range top.listSettings() {
		configs = append(configs, p.lab.addHost(t, clustertest.Bin(), settings))
		configs[i].HTTP = p.lab.hosts[i].address + ":8888"
	}
	p.lab.ring = formRing(ctx, t, seed, configs)
	p.traffic = p.lab.ownTraffic(false)
	p.startBalancer(ctx)

	filter := p.root + "/+"
	p.database.Query(t, "CREATE TABLE latest (topic text PRIMARY KEY, payload text); CREATE TABLE pace AS SELECT 0::float AS seconds")
	mustRun(ctx, t, p.nodes[0], "group", "add", "name=workers", "topic="+filter, "policy=by_topic", "retry-delay=1s", "on-reject=retry", resumesExchanges)
	mustRun(ctx, t, p.nodes[0], "sink", "add", "name=latest", "topic="+filter, "policy=by_topic", "type=postgres",
		"url="+strings.Replace(p.database.URL(), p.database.Addr(), proxiedDatabase, 1),
		"sql=INSERT INTO latest SELECT ${topic}::text, ${payload}::text FROM pace, pg_sleep(seconds) ON CONFLICT (topic) DO UPDATE SET payload = excluded.payload")
	p.subscriber = &readings{values: map[string][]string{}}
	p.workers = &readings{values: map[string][]string{}, failed: map[string]bool{}}
	p.addConsumer(ctx, "subscriber", filter, p.subscriber)
	p.addConsumer(ctx, "worker1", "$share/workers/"+filter, p.workers)
	p.addConsumer(ctx, "worker2", "$share/workers/"+filter, p.workers)
	p.receive(ctx)
	for range plantDevices {
		p.addJobPublisher(balancedMQTT).interval = 30 * time.Millisecond
	}
	return p
}

// startBalancer runs HAProxy until the test ends.
func (p *plant) startBalancer(ctx context.Context) {
	config := fmt.Sprintf(`global
    maxconn 400
defaults
    mode tcp
    timeout connect 5s
    timeout client 30m
    timeout server 30m
listen database
    bind %s
    server postgres %s
listen mqtt
    bind %s
    balance roundrobin
    option httpchk GET /health
    default-server check port 8888 inter 2s
    server n1 %s
    server n2 %s
`, proxiedDatabase, p.database.Addr(), balancedMQTT, p.nodes[0].MQTT, p.nodes[1].MQTT)
	file := filepath.Join(p.t.TempDir(), "haproxy.cfg")
	p.report(os.WriteFile(file, []byte(config), 0o600))
	shell(p.t, "haproxy -c -f '%s'", file)
	cmd := exec.CommandContext(ctx, "haproxy", "-db", "-f", file)
	if err := cmd.Start(); err != nil {
		p.t.Fatal(err)
	}
	p.t.Cleanup(func() { cmd.Wait() })
	p.await(ctx, func(ctx context.Context) error {
		c, _, err := p.h.connect(ctx, balancedMQTT, &packet.Connect{Version: packet.V5, ClientID: "first", CleanStart: true})
		if err != nil {
			return err
		}
		return c.nc.Close()
	})
}

func (p *plant) addConsumer(ctx context.Context, id, filter string, r *readings) {
	s := newSubscriber(id, packet.V5, p.h, p.beat.beat, balancedMQTT)
	s.filter = filter
	s.rejects = func(m *packet.Publish) bool {
		if p.isSlow.Load() {
			time.Sleep(slowWork)
		}
		return r.process(m)
	}
	p.report(s.subscribe(ctx))
	p.subs = append(p.subs, s)
}

// buildBacklog slows the consumers down, and lets all devices send.
func (p *plant) buildBacklog(ctx context.Context) {
	p.awaitSafety(ctx, p.nodes[0])
	p.isSlow.Store(true)
	p.database.Query(p.t, fmt.Sprint("UPDATE pace SET seconds = ", slowWork.Seconds()))
	p.active = slices.Clone(p.pubs)
	p.sendDuring(ctx, func() {})
}

// sendDuring lets each active device connect once and send some values, and runs step in the middle of that round. A quarter of these
// devices then falls silent, because later values would hide a wrong one.
func (p *plant) sendDuring(ctx context.Context, step func()) {
	p.rng.Shuffle(len(p.active), func(i, k int) { p.active[i], p.active[k] = p.active[k], p.active[i] })
	for i, device := range p.active {
		wait := roundTime * time.Duration(i) / time.Duration(len(p.active))
		p.sending.Go(func() {
			time.Sleep(wait)
			p.report(sendValues(ctx, device))
		})
	}
	time.Sleep(roundTime / 2)
	step()
	p.sending.Wait()
	p.active = slices.DeleteFunc(p.active, func(*publisher) bool { return p.rng.IntN(4) == 0 })
}

// sendValues gives up a connection that does not answer, and continues on a new one.
func sendValues(ctx context.Context, device *publisher) (err error) {
	device.most += valuesPerConnection
	for timeout := 2 * time.Second; timeout < 2*patience; timeout *= 2 {
		attempt, cancel := context.WithTimeout(ctx, timeout)
		err = device.run(attempt)
		isTimeout := err != nil && attempt.Err() != nil
		cancel()
		if !isTimeout {
			break
		}
	}
	return err
}

// checkLastValues lets the consumers catch up. The subscriber and the workers must also have processed each value once, and in order.
func (p *plant) checkLastValues(ctx context.Context, event string) {
	p.isSlow.Store(false)
	p.database.Query(p.t, "UPDATE pace SET seconds = 0")
	p.awaitSafety(ctx, p.nodes[0])
	p.awaitEmpty(ctx, "workers")
	p.awaitEmpty(ctx, "latest")
	p.await(ctx, func(context.Context) error {
		for _, device := range p.pubs {
			if v := judge(device, p.subs[0]); v.lost > 0 {
				return fmt.Errorf("%s: the subscriber lacks %d values of %s", event, v.lost, device.id)
			}
		}
		return nil
	})
	sent, last, rows := map[string][]string{}, map[string][]string{}, map[string][]string{}
	for _, device := range p.pubs {
		topic, numbers := device.topic(), device.kept()
		for _, n := range numbers[p.checked[topic]:] {
			payload := string(device.payload(n))
			sent[topic], last[topic] = append(sent[topic], payload), []string{payload}
		}
		p.checked[topic] = len(numbers)
	}
	for _, row := range p.database.Query(p.t, "SELECT topic || '=' || payload FROM latest") {
		topic, payload, _ := strings.Cut(row, "=")
		rows[topic] = []string{payload}
	}
	p.compareValues(event+": the subscriber", p.subscriber.take(), sent)
	p.compareValues(event+": the workers", p.workers.take(), sent)
	p.compareValues(event+": the table", rows, last)
}

func (p *plant) compareValues(consumer string, got, want map[string][]string) {
	wrongLast, wrongSeries, example := 0, 0, ""
	for topic, values := range want {
		seen := got[topic]
		if len(seen) == 0 || seen[len(seen)-1] != values[len(values)-1] {
			wrongLast++
		}
		if !slices.Equal(seen, values) {
			wrongSeries++
			example = fmt.Sprintf("got %q, want %q", seen, values)
		}
	}
	p.t.Logf("%s: %d of %d last values are wrong", consumer, wrongLast, len(want))
	if wrongSeries > 0 || len(want) != plantDevices {
		p.t.Errorf("%s: the values of %d devices differ, for example: %s", consumer, wrongSeries, example)
	}
}
