package kafka

import (
	"context"
	"crypto/tls"
	"math/rand/v2"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/mqadmin/mqadmin/internal/base/backoff"
	"github.com/mqadmin/mqadmin/internal/plugin/sink"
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
)

// producer is a Kafka client. It serves one write at a time, because the client fails all records of a partition together.
type producer struct {
	*definition
	client  *kgo.Client
	watcher *watcher
	// close may be called several times. It fails the records that the client still has.
	close func()
}

// newProducer does not connect. It reads the certificates again, so that a sink finds renewed ones after an outage.
func newProducer(d *definition) (*producer, error) {
	secure, err := d.loadTLS()
	if err != nil {
		return nil, err
	}
	// A step gets only a part of the timeout, and the order of the seeds varies, so that a server that hangs does not hide the others.
	step, seeds := min(max(d.Timeout/4, shortestStep), longestStep), slices.Clone(d.seeds)
	rand.Shuffle(len(seeds), func(i, k int) { seeds[i], seeds[k] = seeds[k], seeds[i] })
	p := &producer{definition: d, watcher: &watcher{}}
	options := []kgo.Opt{
		kgo.SeedBrokers(seeds...), kgo.ClientID("mqadmin"), kgo.DisableClientMetrics(), kgo.WithHooks(p.watcher),
		kgo.Dialer(dialer{secure, step}.dial), kgo.RequestTimeoutOverhead(step), kgo.ProduceRequestTimeout(2 * step),
		kgo.RequestRetries(retries), kgo.RecordRetries(retries), kgo.MetadataMinAge(metadataPause),
		kgo.RetryBackoffFn(func(failures int) time.Duration { return backoff.After(failures, firstPause, longestPause) }),
		kgo.RequiredAcks(kgo.AllISRAcks()), kgo.ProducerBatchMaxBytes(int32(d.MaxRecordBytes)),
		kgo.ManualFlushing(), kgo.ProducerLinger(0),
		kgo.AllowIdempotentProduceCancellation(), // otherwise the client retries a record that it has sent for ever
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
	for i, err := range p.produceRecords(ctx, batch) {
		switch d := batch[i]; {
		case err == nil:
			d.outcome.Verdict = sink.Stored
		case !isAboutRecord(err):
			outage = chooseCause(outage, err)
		case len(batch) == 1:
			*d.outcome = judgeRefusal(err)
		default:
			refused = append(refused, d)
		}
	}
	if outage != nil {
		return p.explainOutage(ctx, outage)
	}
	for half := range slices.Chunk(refused, max((len(refused)+1)/2, 1)) {
		if err := p.deliverBatch(ctx, half); err != nil {
			return err
		}
	}
	return nil
}

// produceRecords returns the error of each record, which is nil if all in-sync replicas have it. It does not use ProduceSync, whose
// results have another order than the records, and which ignores ctx while a connection is being set up.
func (p *producer) produceRecords(ctx context.Context, batch []delivery) []error {
	p.watcher.reset()
	errs := make([]error, len(batch))
	var pending sync.WaitGroup
	pending.Add(len(batch))
	for i, d := range batch {
		p.client.Produce(ctx, d.record, func(_ *kgo.Record, err error) {
			errs[i] = err
			pending.Done()
		})
	}
	if err := p.client.Flush(ctx); err != nil {
		p.close()
	}
	pending.Wait()
	return errs
}

type dialer struct {
	// secure is nil without TLS.
	secure  *tls.Config
	timeout time.Duration
}

func (d dialer) dial(ctx context.Context, network, address string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, d.timeout)
	defer cancel()
	conn, err := new(net.Dialer).DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}
	if tcp, ok := conn.(*net.TCPConn); ok {
		// The system would go on sending an abandoned request after Close. Its records could then arrive after newer ones.
		_ = tcp.SetLinger(0) // it fails only for a connection that has ended
	}
	if d.secure == nil {
		return conn, nil
	}
	config := d.secure.Clone()
	config.ServerName, _, _ = net.SplitHostPort(address) // DialContext has accepted the address
	secured := tls.Client(conn, config)
	if err := secured.HandshakeContext(ctx); err != nil {
		conn.Close()
		return nil, err
	}
	return secured, nil
}
