// Package kafka is the target of sinks that produce each message to one Kafka topic. See DESIGN.md.
package kafka

import (
	"context"
	"errors"
	"sync"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/plugin/sink"
)

type target struct {
	*definition

	mu sync.Mutex // guards idle
	// idle has the producers that no write is using. There are never more producers than concurrent writes.
	idle []*producer
}

// New implements sink.Opener.
func New(_ string, s groupinfo.Sink) (sink.Target, error) {
	d, err := parseDefinition(s)
	if err != nil {
		return nil, err
	}
	return &target{definition: d}, nil
}

// delivery is a record with the place for its outcome.
type delivery struct {
	record  *kgo.Record
	outcome *sink.Outcome
}

// Write implements sink.Target.
func (t *target) Write(ctx context.Context, jobs []sink.Job) []sink.Outcome {
	outcomes, batch := make([]sink.Outcome, len(jobs)), make([]delivery, 0, len(jobs))
	for i := range jobs {
		if record, err := t.encodeJob(&jobs[i]); err != nil {
			outcomes[i] = sink.Outcome{Verdict: sink.Rejected, Err: err, IsUnsent: true}
		} else {
			batch = append(batch, delivery{record, &outcomes[i]})
		}
	}
	if len(batch) == 0 {
		return outcomes
	}
	if err := t.writeBatch(ctx, batch); err != nil {
		// Only its size lets a record make Kafka unavailable. Without IsUnsent, the jobs of a partition that is down would use up their attempts.
		isTooLarge := errors.Is(err, errTooLarge)
		for _, d := range batch {
			if d.outcome.Verdict == sink.Unavailable {
				*d.outcome = sink.Outcome{Verdict: sink.Unavailable, Err: err, IsUnsent: !isTooLarge, IsTooLarge: isTooLarge && len(batch) > 1}
			}
		}
	}
	return outcomes
}

// writeBatch returns the cause of an outage, and then leaves the outcomes of some records unset.
func (t *target) writeBatch(ctx context.Context, batch []delivery) error {
	p, err := t.takeProducer(ctx, sink.FindControl(ctx).KeepsOrder)
	if err != nil {
		return err
	}
	if err := p.deliverBatch(ctx, batch); err != nil {
		p.close() // a client never recovers from some errors, such as a missing permission or a topic that was created again
		return err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.idle = append(t.idle, p)
	return nil
}

// takeProducer returns a producer for the exclusive use of one write.
func (t *target) takeProducer(ctx context.Context, keepsOrder bool) (*producer, error) {
	if p := t.takeIdle(); p != nil {
		return p, nil
	}
	p, err := newProducer(t.definition, keepsOrder)
	if err != nil {
		return nil, err
	}
	topic, err := p.findTopic(ctx)
	if err != nil { // the client would retry for a long time, and then hide the cause
		p.close()
		return nil, err
	}
	p.topicID = topic.TopicID
	return p, nil
}

func (t *target) takeIdle() (p *producer) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if last := len(t.idle) - 1; last >= 0 {
		p, t.idle[last] = t.idle[last], nil
		t.idle = t.idle[:last]
	}
	return p
}

// Test implements sink.Target.
func (t *target) Test(ctx context.Context) (string, error) {
	return t.runTest(ctx, (*producer).testPermission)
}

// Rehearse implements sink.Rehearser.
func (t *target) Rehearse(ctx context.Context) (string, error) {
	return t.runTest(ctx, (*producer).rehearseWrite)
}

// topicTest checks that the sink may write to its Kafka topic. The returned sentence tells the user what was checked.
type topicTest func(p *producer, ctx context.Context, topic *kmsg.MetadataResponseTopic) (string, error)

func (t *target) runTest(ctx context.Context, last topicTest) (string, error) {
	p, err := newProducer(t.definition, false)
	if err != nil {
		return "", err
	}
	defer p.close()
	return p.testTopic(ctx, last)
}

// Close implements sink.Target.
func (t *target) Close() {
	for _, p := range t.idle {
		p.close()
	}
	t.idle = nil
}
