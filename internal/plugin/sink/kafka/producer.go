package kafka

import (
	"context"
	"math/rand/v2"
	"slices"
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
