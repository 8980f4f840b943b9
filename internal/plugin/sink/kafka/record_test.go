package kafka

import (
	"bytes"
	"crypto/rand"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/plugin/sink"
	"github.com/mqadmin/mqadmin/internal/test/kafkatest"
)

func TestSystemKcatReadsTheRecord(t *testing.T) {
	kafkatest.RequireKcat(t)
	job := sink.Job{ID: "01", Topic: "plant/ä", Payload: []byte("21.5"), QoS: 2, ClientID: "sensor", ReceivedAt: time.UnixMicro(1_800_000_000_250_999)}
	headers := []string{"mqtt-id", "01", "mqtt-topic", "plant/ä", "mqtt-client-id", "sensor", "mqtt-qos", "2", "mqtt-received-at", "2027-01-15T08:00:00.250999Z"}
	for name, change := range map[string]func(*groupinfo.Sink, *sink.Job, *kafkatest.Record){
		"defaults":                     func(*groupinfo.Sink, *sink.Job, *kafkatest.Record) {},
		"key=clientid":                 func(d *groupinfo.Sink, _ *sink.Job, r *kafkatest.Record) { d.Key, r.Key = clientIDKey, new("sensor") },
		"key=none":                     func(d *groupinfo.Sink, _ *sink.Job, r *kafkatest.Record) { d.Key, r.Key = noKey, nil },
		"an empty payload is not null": func(_ *groupinfo.Sink, j *sink.Job, r *kafkatest.Record) { j.Payload, r.Payload = nil, new("") },
		"body=json": func(d *groupinfo.Sink, _ *sink.Job, r *kafkatest.Record) {
			d.Body = jsonFormat
			r.Payload = new(`{"type":"mqtt.message","timestamp":"2027-01-15T08:00:00.250999Z",` +
				`"data":{"id":"01","topic":"plant/ä","qos":2,"client_id":"sensor","payload":"21.5"}}`)
		},
		"user properties": func(_ *groupinfo.Sink, j *sink.Job, r *kafkatest.Record) {
			j.Properties.User = []message.UserProperty{{Name: "traceparent", Value: "00-1"}, {Name: "a", Value: "1"}, {Name: "a"}, {Name: "mqtt-id", Value: "forged"}}
			r.Headers = slices.Concat(headers, []string{"traceparent", "00-1", "a", "1", "a", "", "mqtt-user-mqtt-id", "forged"})
		},
	} {
		t.Run(name, func(t *testing.T) {
			c := kafkatest.New(t, kfake.SeedTopics(1, testTopic))
			d, j := newDefinition(c.URL()), job
			d.Timestamp = receivedTime
			want := kafkatest.Record{Key: new("plant/ä"), Payload: new("21.5"), Timestamp: 1_800_000_000_250, Headers: headers}
			change(&d, &j, &want)
			checkWrite(t.Context(), t, openTarget(t, d), []sink.Job{j}, "S", "")
			if diff := cmp.Diff([]kafkatest.Record{want}, c.ReadTopic(t, testTopic)); diff != "" {
				t.Error(diff)
			}
		})
	}
}

// The outcomes must belong to their jobs, although the three partitions answer in any order, and some records are sent several times.
func TestSystemOnlyStoredJobsAreCompleted(t *testing.T) {
	kafkatest.RequireKcat(t)
	c := startCluster(t, kfake.BrokerConfigs(map[string]string{"message.max.bytes": "5000"}))
	c.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Produce}, Partitions: []int32{1}, Err: kerr.InvalidRecord, Count: -1})
	jobs := newJobs(200)
	var stored, found []string
	for i, o := range openTarget(t, newDefinition(c.URL())).Write(t.Context(), fillPayloads(jobs, 200)) {
		if o.Verdict == sink.Stored {
			stored = append(stored, jobs[i].ID)
		}
	}
	for _, r := range c.ReadTopic(t, testTopic) {
		found = append(found, r.FindHeader("mqtt-id"))
	}
	slices.Sort(stored)
	slices.Sort(found)
	if diff := cmp.Diff(found, stored); diff != "" || len(stored) < 100 || len(stored) == len(jobs) {
		t.Errorf("%d jobs are completed: %s", len(stored), diff)
	}
}

// fillPayloads gives the jobs payloads that compression cannot shrink.
func fillPayloads(jobs []sink.Job, size int) []sink.Job {
	for i := range jobs {
		jobs[i].Payload = []byte(rand.Text())
		for len(jobs[i].Payload) < size {
			jobs[i].Payload = append(jobs[i].Payload, rand.Text()...)
		}
		jobs[i].Payload = jobs[i].Payload[:size]
	}
	return jobs
}

func TestEmptyPayloadIsNotNull(t *testing.T) {
	d, err := parseDefinition(newDefinition("kafka://k1"))
	must(t, err)
	if r, err := d.encodeJob(&sink.Job{Topic: "a"}); err != nil || r.Value == nil {
		t.Errorf("got %+v, %v", r, err)
	}
}

func TestOnlyARecordThatFailsAloneIsRejected(t *testing.T) {
	t.Parallel()
	c := kafkatest.New(t)
	must(t, c.CreateTopic(testTopic, 1, map[string]string{"max.message.bytes": "10000"}))
	target, jobs := openTarget(t, newDefinition(c.URL())), fillPayloads(newJobs(100), 500)
	checkWrite(t.Context(), t, target, jobs, strings.Repeat("S", 100), "") // they are too large together

	fillPayloads(jobs[40:41], 20_000)
	checkWrite(t.Context(), t, target, jobs, strings.Repeat("S", 40)+"R"+strings.Repeat("S", 59), "(MESSAGE_TOO_LARGE); raise the topic's max.message.bytes")
	if got := c.CountRecords(testTopic); got != 199 {
		t.Errorf("the topic has %d records, want 199", got)
	}
}

func TestVerdictOfEachAnswer(t *testing.T) {
	t.Parallel()
	for _, answer := range []struct {
		code          *kerr.Error
		verdict, text string
	}{
		{kerr.RecordListTooLarge, "R", "segment.bytes"},
		{kerr.InvalidRecord, "R", "rules for records"},
		{kerr.InvalidTimestamp, "U", "the clock of this node"},
		{kerr.CorruptMessage, "U", "damaged in transit"},
		{kerr.UnsupportedForMessageFormat, "U", "may not support snappy, so give the sink compression=none"},
		{kerr.TopicAuthorizationFailed, "U", "no permission to write"},
		{kerr.UnknownServerError, "U", "answered UNKNOWN_SERVER_ERROR"},
	} {
		c := startCluster(t)
		fault := c.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Produce}, Err: answer.code, Count: -1})
		target := openTarget(t, newDefinition(c.URL()))
		checkWrite(t.Context(), t, target, newJobs(5), strings.Repeat(answer.verdict, 5), answer.text)
		fault.Remove()
		checkWrite(t.Context(), t, target, newJobs(5), "SSSSS", "")
	}
}

func TestRehearsalTriesTheCompressionAndTheKey(t *testing.T) {
	t.Parallel()
	c := kafkatest.New(t)
	must(t, c.CreateTopic(testTopic, 1, map[string]string{"cleanup.policy": "compact"}))
	isCompressed := func(r kmsg.Request) bool {
		var batch kmsg.RecordBatch
		return batch.ReadFrom(r.(*kmsg.ProduceRequest).Topics[0].Partitions[0].Records) != nil || batch.Attributes != 0
	}
	c.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Produce}, When: isCompressed, Err: kerr.UnsupportedForMessageFormat, Count: -1})
	rehearse := func(compression, key string) error {
		d := newDefinition(c.URL())
		d.Compression, d.Key = compression, key
		_, err := openTarget(t, d).(sink.Rehearser).Rehearse(t.Context())
		return err
	}
	for _, codec := range []string{"", "gzip", "lz4", "zstd"} {
		checkError(t, rehearse(codec, topicKey), "compression=none")
	}
	checkError(t, rehearse("none", noKey), "a compacted topic needs a key")
	if must(t, rehearse("none", topicKey)); c.CountRecords(testTopic) != 0 {
		t.Error("the test has stored a record")
	}
}

func TestRecordHasTheTimeOfSending(t *testing.T) {
	t.Parallel()
	c, jobs := startCluster(t), newJobs(1)
	jobs[0].ReceivedAt = time.Now().AddDate(0, -1, 0)
	isOld := func(r kmsg.Request) bool {
		var batch kmsg.RecordBatch
		return batch.ReadFrom(r.(*kmsg.ProduceRequest).Topics[0].Partitions[0].Records) != nil || batch.FirstTimestamp == jobs[0].ReceivedAt.UnixMilli()
	}
	c.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Produce}, When: isOld, Err: kerr.InvalidTimestamp, Count: -1})
	d := newDefinition(c.URL())
	checkWrite(t.Context(), t, openTarget(t, d), jobs, "S", "")
	d.Timestamp = receivedTime
	checkWrite(t.Context(), t, openTarget(t, d), jobs, "U", "timestamp=sent")
}

func TestLimitOfARecordIsASetting(t *testing.T) {
	t.Parallel()
	c := startCluster(t, kfake.BrokerConfigs(map[string]string{"message.max.bytes": "3000000"}))
	d, jobs := newDefinition(c.URL()), newJobs(3)
	jobs[1].Payload = bytes.Repeat([]byte("a"), 2<<20)
	checkWrite(t.Context(), t, openTarget(t, d), jobs, "SRS", "the limit is 1000012: raise the sink's max-record-bytes")

	// The client must accept the largest record that the sink lets pass.
	jobs[1].Properties.User = slices.Repeat([]message.UserProperty{{Name: strings.Repeat("n", 10_000), Value: strings.Repeat("v", 10_000)}}, 50)
	d.MaxRecordBytes = maxRecordLimit
	r, err := (&definition{Sink: d}).encodeJob(&jobs[1])
	must(t, err)
	d.MaxRecordBytes = measureRecord(r)
	checkWrite(t.Context(), t, openTarget(t, d), jobs, "SSS", "")
}

func TestOriginPropertiesCostNoRecord(t *testing.T) {
	d, job := &definition{Sink: newDefinition("kafka://k1")}, &newJobs(1)[0]
	plain, err := d.encodeJob(job)
	must(t, err)
	job.Properties = *job.Properties.WithOrigin("oven", "ann", time.Now())
	for limit, headers := range map[int]int{maxRecordLimit: len(plain.Headers) + 3, measureRecord(plain): len(plain.Headers)} {
		d.MaxRecordBytes = limit
		r, err := d.encodeJob(job)
		if must(t, err); len(r.Headers) != headers {
			t.Errorf("with the limit %d, the record has the headers %v", limit, r.Headers)
		}
	}
}

func TestAllInSyncReplicasMustConfirm(t *testing.T) {
	t.Parallel()
	c := startCluster(t)
	isWeak := func(r kmsg.Request) bool { return r.(*kmsg.ProduceRequest).Acks != -1 }
	c.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Produce}, When: isWeak, Count: -1})
	checkWrite(t.Context(), t, openTarget(t, newDefinition(c.URL())), newJobs(5), "SSSSS", "")
	if got := c.CountRecords(testTopic); got != 5 {
		t.Errorf("the topic has %d records", got)
	}
}

// A shared client would fail the good records of one write together with the bad record of another.
func TestParallelWritesDoNotShareARefusal(t *testing.T) {
	t.Parallel()
	c := kafkatest.New(t)
	must(t, c.CreateTopic(testTopic, 1, map[string]string{"max.message.bytes": "1000"}))
	target := openTarget(t, newDefinition(c.URL()))
	var writing sync.WaitGroup
	for size, want := range map[int]string{10: "S", 20: "S", 5000: "R"} {
		writing.Go(func() {
			for range 50 {
				if outcomes := target.Write(t.Context(), fillPayloads(newJobs(1), size)); formatVerdicts(outcomes) != want {
					t.Errorf("%d bytes: %s", size, fmt.Sprint(outcomes))
				}
			}
		})
	}
	writing.Wait()
}
