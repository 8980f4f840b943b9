package chaos

import (
	"context"
	"flag"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/mqadmin/mqadmin/internal/test/clustertest"
	"github.com/mqadmin/mqadmin/internal/test/kafkatest"
)

var fullKafka = flag.Bool("full-kafka", false, "send 100,000 messages to Kafka, which is down for a minute")

// The two sinks have the names of their Kafka topics.
const (
	plainSink   = "plain"
	orderedSink = "ordered"
)

// kafkaRun is a pair of nodes with two Kafka sinks that receive the same messages.
type kafkaRun struct {
	*sinkRun
	kafka *kafkatest.Cluster
}

// TestSystemKafkaThroughFaults publishes at QoS 2 while Kafka goes down, its partitions get other leaders, and a node is killed.
func TestSystemKafkaThroughFaults(t *testing.T) {
	skipRace(t)
	kafkatest.RequireKcat(t)
	t.Parallel()
	messages, devices, outage := 1000, 20, time.Duration(0)
	if *fullKafka {
		messages, devices, outage = 100_000, 100, time.Minute
	}
	ctx, r := t.Context(), startKafkaRun(t)
	first, second := r.nodes[0], r.nodes[1]
	for i := range devices {
		r.addJobPublisher(r.from(r.nodes[i%2])...).interval = 120 * time.Millisecond
	}
	publishing, cancel := context.WithCancel(ctx)
	defer r.sending.Wait()
	defer cancel()
	r.send(publishing)
	r.awaitAcks(ctx, messages/10)
	r.awaitRecords(ctx)

	r.announceFault("Kafka stops")
	r.kafka.Stop()
	outageEnds := time.After(outage)
	r.awaitError(ctx, "cannot be reached")
	<-outageEnds
	r.kafka.Resume(t)
	r.awaitRecords(ctx)

	r.announceFault("the leaders move")
	r.kafka.MoveLeaders(t, plainSink)
	r.kafka.MoveLeaders(t, orderedSink)
	r.awaitRecords(ctx)

	// Kafka stores these records without confirming them, so the run is sure to have repeats.
	unconfirmed := r.kafka.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Produce}, Err: kerr.NotEnoughReplicasAfterAppend, Count: -1})
	r.awaitError(ctx, "in-sync replicas")
	if failed := r.sumCounter(ctx, "sink_attempts_failed", r.nodes...); failed > 0 {
		t.Errorf("the outages have used up %d attempts", failed)
	}
	r.announceFault("a node crashes with unconfirmed records")
	r.kill(first)
	unconfirmed.Remove()
	r.awaitRecords(ctx) // from the survivor alone
	r.rejoin(ctx, first)

	if *fullKafka {
		r.awaitRecords(ctx)
		r.announceFault("a node crashes while Kafka works")
		r.kill(second)
		r.rejoin(ctx, second)
	}
	r.awaitAcks(ctx, messages)
	r.stopSending()
	plain, ordered := r.checkRecords(ctx, r.kafka, plainSink), r.checkRecords(ctx, r.kafka, orderedSink)
	r.checkOrder(ordered)
	if min(len(plain), len(ordered)) <= r.countAcked() {
		t.Error("the run has caused no repeat")
	}
}

func startKafkaRun(t *testing.T) *kafkaRun {
	ctx := t.Context()
	r := &kafkaRun{sinkRun: &sinkRun{sinks: []string{plainSink, orderedSink}}, kafka: kafkatest.New(t, kfake.SeedTopics(6, plainSink, orderedSink))}
	r.traffic = newRing(ctx, t, chooseSeed(t), 2, clustertest.PairTuning()...).traffic(false)
	r.awaitCopies(ctx)
	add := []string{"sink", "add", "topic=" + r.root + "/#", "type=kafka", "url=" + r.kafka.URL()}
	mustRun(ctx, t, r.nodes[0], append(add, "name="+plainSink, "policy=prefer_local")...)
	mustRun(ctx, t, r.nodes[0], append(add, "name="+orderedSink)...)
	return r
}

// announceFault stops a tenth of the devices, because their later values would hide a wrong last value.
func (r *sinkRun) announceFault(fault string) {
	r.h.add("FAULT: %s", fault)
	r.t.Logf("after %d messages: %s", r.countAcked(), fault)
	for range len(r.pubs) / 10 {
		r.pubs[r.silent].stop.Store(true)
		r.silent++
	}
}

func (r *sinkRun) awaitAcks(ctx context.Context, count int) {
	for r.countAcked() < count {
		r.awaitMoreAcks(ctx)
	}
}

// awaitError waits until `sink show` has an error with this text for both sinks.
func (r *kafkaRun) awaitError(ctx context.Context, text string) {
	r.t.Helper()
	r.await(ctx, func(ctx context.Context) error {
		if shown := r.nodes[0].Admin(ctx, "sink", "show", "--format", "csv"); strings.Count(shown.Stdout, text) != len(r.sinks) {
			return fmt.Errorf("not all sinks report %q: %+v", text, shown)
		}
		return nil
	})
}

// awaitRecords waits until each topic has grown by more records than there are devices.
func (r *kafkaRun) awaitRecords(ctx context.Context) {
	r.t.Helper()
	for _, topic := range r.sinks {
		want := r.kafka.CountRecords(topic) + len(r.pubs)
		r.await(ctx, func(context.Context) error {
			if got := r.kafka.CountRecords(topic); got <= want {
				return fmt.Errorf("the topic %s has %d records, want more than %d", topic, got, want)
			}
			return nil
		})
	}
}

// topicReader is a real or a fake Kafka cluster.
type topicReader interface {
	ReadTopic(t testing.TB, topic string) []kafkatest.Record
}

// checkRecords expects each acknowledged message in a topic under exactly one ID, which no other message has.
func (r *sinkRun) checkRecords(ctx context.Context, kafka topicReader, topic string) []kafkatest.Record {
	if g := r.awaitEmpty(ctx, topic); g.GetDeadLetters() > 0 {
		r.t.Errorf("the sink %s has dead letters: %v", topic, g)
	}
	records := kafka.ReadTopic(r.t, topic)
	payloads, idCounts := map[string]string{}, map[string]int{}
	for _, record := range records {
		id := record.FindHeader("mqtt-id")
		switch former, isRepeat := payloads[id]; {
		case !isRepeat:
			payloads[id] = *record.Payload
			idCounts[*record.Payload]++
		case former != *record.Payload:
			r.t.Errorf("%q and %q have the ID %q", former, *record.Payload, id)
		}
	}
	r.checkOnce("the IDs in the topic "+topic, idCounts, func(string) bool { return true })
	r.t.Logf("the topic %s has %d records that repeat an ID", topic, len(records)-len(payloads))
	return records
}

// checkOrder expects that the values of a key never skip one, also after a repeat has gone back, and that they end with the last one.
func (r *sinkRun) checkOrder(records []kafkatest.Record) {
	values := map[string][]string{}
	for _, record := range records {
		values[*record.Key] = append(values[*record.Key], *record.Payload)
	}
	for _, device := range r.pubs {
		var sent []string
		for _, n := range device.kept() {
			sent = append(sent, string(device.payload(n)))
		}
		last := -1
		for _, value := range values[device.topic()] {
			position := slices.Index(sent, value)
			if position > last+1 {
				r.t.Errorf("%q has overtaken %q", value, sent[last+1])
			}
			last = position
		}
		if last != len(sent)-1 {
			r.t.Errorf("the last value of %s has the position %d of %d", device.topic(), last+1, len(sent))
		}
	}
}
