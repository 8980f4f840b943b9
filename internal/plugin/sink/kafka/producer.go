package kafka

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/mqadmin/mqadmin/internal/base/backoff"
	"github.com/mqadmin/mqadmin/internal/plugin/sink"
	"github.com/mqadmin/mqadmin/internal/plugin/worker"
)

const (
	// The client's own retries cover a new leader or a lost connection without a repeat. After them, the runner handles the outage.
	retries      = 5
	firstPause   = 50 * time.Millisecond
	longestPause = time.Second
	// metadataPause is the shortest time between two requests for the leaders.
	metadataPause = 250 * time.Millisecond

	// shortestStep and longestStep are the range that the client allows for the time limit of a request.
	shortestStep = 100 * time.Millisecond
	longestStep  = 15 * time.Minute

	// requestOverhead is the room for the header of a request and the name of its topic.
	requestOverhead = 1 << 10
)

// producer is a Kafka client. It serves one write at a time, because the client fails all records of a partition together.
type producer struct {
	*definition
	client  *kgo.Client
	watcher *watcher
	lines   *lines
	// keepsOrder: the client never gives up a record that Kafka may have stored; see awaitCertainty.
	keepsOrder bool
	// topicID is zero before Kafka 2.8.
	topicID [16]byte
	// close may be called several times. It fails the records that the client still has.
	close func()
}

// newProducer does not connect.
func newProducer(d *definition, keepsOrder bool) (*producer, error) {
	_, err := d.loadTLS()
	if err != nil {
		return nil, err
	}
	// A step gets only a part of the timeout, and the order of the seeds varies, so that a server that hangs does not hide the others.
	step, seeds := min(max(d.Timeout/4, shortestStep), longestStep), slices.Clone(d.seeds)
	rand.Shuffle(len(seeds), func(i, k int) { seeds[i], seeds[k] = seeds[k], seeds[i] })
	p := &producer{definition: d, watcher: &watcher{}, lines: &lines{loadTLS: d.loadTLS, step: step}, keepsOrder: keepsOrder}
	options := []kgo.Opt{
		kgo.SeedBrokers(seeds...), kgo.ClientID("mqadmin"), kgo.DisableClientMetrics(), kgo.WithHooks(p.watcher, p.lines),
		kgo.Dialer(p.lines.dial), kgo.RequestTimeoutOverhead(step), kgo.ProduceRequestTimeout(2 * step),
		kgo.RequestRetries(retries), kgo.RecordRetries(retries), kgo.MetadataMinAge(metadataPause),
		kgo.RetryBackoffFn(func(failures int) time.Duration { return backoff.After(failures, firstPause, longestPause) }),
		kgo.RequiredAcks(kgo.AllISRAcks()), kgo.ProducerBatchMaxBytes(int32(d.MaxRecordBytes)),
		kgo.BrokerMaxWriteBytes(int32(d.MaxRecordBytes + requestOverhead)), kgo.ProducerBatchCompression(d.codec),
		kgo.ManualFlushing(), kgo.ProducerLinger(0), kgo.MaxBufferedRecords(worker.MaxWindow),
	}
	if !keepsOrder {
		options = append(options, kgo.AllowIdempotentProduceCancellation())
	}
	if d.login != nil {
		options = append(options, kgo.SASL(d.login))
	}
	if p.client, err = kgo.NewClient(options...); err != nil {
		return nil, err
	}
	p.close = sync.OnceFunc(p.client.Close)
	return p, nil
}

// deliverBatch sets the outcomes of the records, until an outage occurs. Kafka refuses all records of a batch if one is bad, or if they
// are too large together. Such records are therefore sent again in halves, and only a record that fails alone is at fault.
func (p *producer) deliverBatch(ctx context.Context, batch []delivery) error {
	var refused []delivery
	var outage error
	errs, isTooLarge := p.produceRecords(ctx, batch)
	for i, err := range errs {
		switch d := batch[i]; {
		case err == nil:
			d.outcome.Verdict = sink.Stored
		case !p.isAboutRecord(err):
			outage = chooseCause(outage, err)
		case len(batch) == 1:
			*d.outcome = judgeRefusal(err)
		default:
			refused = append(refused, d)
		}
	}
	switch {
	case outage != nil && isTooLarge:
		return errTooLarge
	case outage != nil:
		return p.explainOutage(ctx, outage)
	}
	for half := range slices.Chunk(refused, max((len(refused)+1)/2, 1)) {
		if err := p.deliverBatch(ctx, half); err != nil {
			return err
		}
	}
	return nil
}

const (
	// ownPrefix begins the names of the headers that the sink sets.
	ownPrefix = "mqtt-"
	// userPrefix is put before the name of a user property that begins with ownPrefix, so that a publisher cannot forge those headers.
	userPrefix = "mqtt-user-"
)

// These are upper limits of the bytes that Kafka's encoding adds to a batch with one record, and to each header.
const (
	recordOverhead = 100
	headerOverhead = 6
)

// encodeJob returns the record for a job. The record shares the job's payload.
func (d *definition) encodeJob(job *sink.Job) (*kgo.Record, error) {
	r := &kgo.Record{Topic: d.KafkaTopic, Value: job.Payload, Headers: listHeaders(job)}
	if d.Timestamp == receivedTime { // otherwise the client sets the present time, so that Kafka does not take a backlog for expired
		r.Timestamp = job.ReceivedAt
	}
	switch d.Key {
	case topicKey:
		r.Key = r.Headers[topicHeader].Value
	case clientIDKey:
		r.Key = r.Headers[clientIDHeader].Value
	}
	if d.Body == jsonFormat {
		var err error
		if r.Value, err = sink.EncodeJSON(job); err != nil {
			return nil, err
		}
	}
	if r.Value == nil { // a null value would delete its key from a compacted topic
		r.Value = []byte{}
	}
	size := measureRecord(r)
	if size > d.MaxRecordBytes && job.Properties.HasOrigin() {
		return d.encodeJob(job.WithoutOrigin())
	}
	if size > d.MaxRecordBytes {
		return nil, fmt.Errorf("the record needs %d bytes, and the limit is %d: raise the sink's max-record-bytes and the topic's max.message.bytes",
			size, d.MaxRecordBytes)
	}
	return r, nil
}

// The positions of the headers that can be the key too.
const topicHeader, clientIDHeader = 1, 2

func listHeaders(job *sink.Job) []kgo.RecordHeader {
	buffer := make([]byte, 0, len(job.ID)+len(job.Topic)+len(job.ClientID)+1+len(time.RFC3339Nano)) // one allocation for all values
	store := func(text string) []byte {
		buffer = append(buffer, text...)
		return slices.Clip(buffer[len(buffer)-len(text):])
	}
	headers := []kgo.RecordHeader{
		{Key: ownPrefix + "id", Value: store(job.ID)},
		{Key: ownPrefix + "topic", Value: store(job.Topic)},
		{Key: ownPrefix + "client-id", Value: store(job.ClientID)},
		{Key: ownPrefix + "qos", Value: store(strconv.Itoa(int(job.QoS)))},
		{Key: ownPrefix + "received-at", Value: store(job.ReceivedAt.UTC().Format(time.RFC3339Nano))},
	}
	for _, p := range job.Properties.User {
		name := p.Name
		if strings.HasPrefix(strings.ToLower(name), ownPrefix) {
			name = userPrefix + name
		}
		headers = append(headers, kgo.RecordHeader{Key: name, Value: []byte(p.Value)})
	}
	return headers
}

func measureRecord(r *kgo.Record) int {
	size := recordOverhead + len(r.Key) + len(r.Value)
	for _, h := range r.Headers {
		size += headerOverhead + len(h.Key) + len(h.Value)
	}
	return size
}
