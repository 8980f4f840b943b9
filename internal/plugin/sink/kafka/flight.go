package kafka

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/mqadmin/mqadmin/internal/base/backoff"
	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/plugin/sink"
	"github.com/mqadmin/mqadmin/internal/plugin/worker"
)

const (
	// checkInterval is the time between two looks at records that have no answer.
	checkInterval = time.Second
	// doubtLimit is the longest wait for the fate of a record. After it, another node may reach Kafka, and the record needs a new timestamp.
	doubtLimit = 10 * time.Minute
)

// flight has the records that the client is sending.
type flight struct {
	*producer
	control *sink.Control
	began   time.Time
	// answered is closed when each record has its result.
	answered  chan struct{}
	confirmed atomic.Int64
	// sentBefore is the progress of the connections at the beginning, and bytes the size of the records.
	sentBefore, bytes int64
}

// produceRecords returns the error of each record, which is nil if all in-sync replicas have it. It does not use ProduceSync, whose
// results have another order than the records, and which ignores ctx while a connection is being set up.
func (p *producer) produceRecords(ctx context.Context, batch []delivery) (errs []error, isTooLarge bool) {
	p.watcher.reset()
	p.lines.expiries.Store(0)
	f := &flight{producer: p, control: sink.FindControl(ctx), began: time.Now(), answered: make(chan struct{}), sentBefore: p.lines.measureProgress()}
	errs = make([]error, len(batch))
	var pending sync.WaitGroup
	pending.Add(len(batch))
	for i, d := range batch {
		f.bytes += int64(measureRecord(d.record))
		p.client.Produce(ctx, d.record, func(_ *kgo.Record, err error) {
			errs[i] = err
			f.confirmed.Add(1)
			pending.Done()
		})
	}
	f.control.Watch(f.measureProgress)
	go func() {
		defer close(f.answered)
		_ = p.client.Flush(context.WithoutCancel(ctx)) // only its context could make it fail
		pending.Wait()
	}()
	if !f.awaitAnswers(ctx) {
		p.close()
		<-f.answered
	}
	f.reportQuota()
	return errs, p.watcher.isRefusingSize()
}

func (f *flight) reportQuota() {
	if f.lines.findLastThrottled().After(f.began) {
		f.control.ExplainSlowdown("a quota of the Kafka cluster (producer_byte_rate) limits the rate")
	}
}

// measureProgress does not count the endless repetition of a request as progress, but it does count the wait for a quota.
func (f *flight) measureProgress() int64 {
	const countsPerByte, sendsPerRecord = 2, 2
	sent := min(f.lines.measureProgress()-f.sentBefore, countsPerByte*sendsPerRecord*f.bytes)
	return sent + f.confirmed.Load() + f.lines.findLastThrottled().UnixMilli()
}

// awaitAnswers returns false if the producer has to give the remaining records up.
func (f *flight) awaitAnswers(ctx context.Context) bool {
	checks := time.NewTicker(checkInterval)
	defer checks.Stop()
	for progress := int64(0); ; {
		select {
		case <-f.answered:
			return true
		case <-ctx.Done():
			return f.keepsOrder && f.awaitCertainty(ctx)
		case <-checks.C:
		}
		f.reportQuota()
		former := progress
		progress = f.measureProgress()
		if f.watcher.isRefusingSize() {
			return false
		}
		if f.keepsOrder && progress == former && f.watcher.readFailure() != nil {
			return f.awaitCertainty(ctx)
		}
	}
}

// awaitCertainty outlasts an outage with the records that Kafka may have stored. Kafka recognizes their repeats only if they come from
// this client. Another one would store them again, behind the later records of their batch, and a server that hangs might store them last.
func (f *flight) awaitCertainty(ctx context.Context) bool {
	limit := time.After(doubtLimit)
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	var inquiring sync.WaitGroup
	inquiring.Go(func() {
		defer cancel()
		f.reportCauses(ctx)
	})
	defer inquiring.Wait()
	defer cancel()
	select {
	case <-f.answered:
		return true
	case <-f.control.Interrupted:
	case <-limit:
	case <-ctx.Done():
	}
	return false
}

// reportCauses keeps telling operators why the records wait. It returns early if they cannot have been stored.
func (f *flight) reportCauses(ctx context.Context) {
	for failures := 1; !f.watcher.isRefusingSize(); failures++ {
		isReplaced, cause := f.inquireTopic(ctx)
		if isReplaced || ctx.Err() != nil {
			return
		}
		f.control.ReportOutage(fmt.Errorf("%w; to keep the order, this node waits up to %v for the answer to its last write",
			cmp.Or(cause, f.explainUnconfirmed()), doubtLimit))
		cadence.Pause(ctx, backoff.After(failures, checkInterval, worker.LongestPause))
	}
}

// inquireTopic uses a client of its own, whose requests do not wait behind those that hang.
func (f *flight) inquireTopic(ctx context.Context) (isReplaced bool, cause error) {
	if failure := f.watcher.readFailure(); failure != nil {
		cause = f.explainFailure(failure)
	}
	p, err := newProducer(f.definition, false)
	if err != nil {
		return false, err
	}
	defer p.close()
	ctx, cancel := context.WithTimeout(ctx, f.Timeout)
	defer cancel()
	topic, err := p.findTopic(ctx)
	if err != nil {
		return false, err
	}
	return topic.TopicID != f.topicID, cause
}
