// Package sink delivers the jobs of declared groups to databases, web services and Kafka. See DESIGN.md.
package sink

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"sync"
	"time"
	"unicode/utf8"

	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/plugin/worker"
	"github.com/mqadmin/mqadmin/internal/plugin/worker/blame"
)

// Target is a database, a web service or a Kafka cluster. Its methods must be safe for concurrent use, and return soon after ctx ends.
type Target interface {
	// Write delivers jobs in their order, and returns one outcome for each. ctx has a Control.
	Write(ctx context.Context, jobs []Job) []Outcome
	// Test tries the connection and the statement without storing anything, and says in a sentence what it has verified.
	Test(ctx context.Context) (string, error)
	// Close releases the connections. No other call is in progress.
	Close()
}

// Opener creates the target of a sink without connecting to it. If the definition is invalid, it returns a *groupinfo.FieldError.
type Opener func(name string, definition groupinfo.Sink) (Target, error)

// ExplainCAFile returns the error for a CA file that cannot be used.
func ExplainCAFile(err error) *groupinfo.FieldError { return ExplainFile("ca_file", err) }

// ExplainFile returns the error for a file of the broker that cannot be used. The other files of "sink add" are read by mqadmin, so
// people expect that of this one too.
func ExplainFile(field string, err error) *groupinfo.FieldError {
	rule := "cannot be used: " + err.Error()
	if _, ok := errors.AsType[*fs.PathError](err); ok {
		rule += "; the broker reads this file on each node, so give the full path of a file that its user can read"
	}
	return &groupinfo.FieldError{Field: field, Rule: rule}
}

// Job is a message for a target, which must not change it.
type Job = worker.Job

// Outcome is the result of writing one job. Package blame decides what follows from it.
type Outcome = blame.Outcome

// Verdict is the main part of an Outcome.
type Verdict = blame.Verdict

// The values of Verdict.
const (
	Unavailable = blame.Unavailable
	Stored      = blame.Stored
	Failed      = blame.Failed
	Rejected    = blame.Rejected
)

// Sampler is a Target that can try a message without storing it.
type Sampler interface {
	// TestSample is Test with a message. It returns the values after an error too, as far as it knows them.
	TestSample(ctx context.Context, job *Job) (string, []Value, error)
}

// Rehearser is a Target with a further test for operators. A runner does not repeat it, because the target may log it as an error.
type Rehearser interface {
	// Rehearse is Test with a request like that of a write.
	Rehearse(ctx context.Context) (string, error)
}

// Value is the value that a placeholder has for a sample.
type Value struct {
	Placeholder, Type string
	// Text is nil for NULL.
	Text *string
}

// checksPerTimeout is how often a write that takes long is checked for progress.
const checksPerTimeout = 10

// Control connects one write with its runner. The context of the write ends with the cause context.DeadlineExceeded when the write has made
// no progress for the sink's timeout.
type Control struct {
	// KeepsOrder forbids the target to store a job after an earlier one of its topic that is neither stored nor rejected.
	KeepsOrder bool
	// MayForget says that the jobs which were stored more than RepeatTime ago cannot come again.
	MayForget bool
	// Interrupted is closed if the runner stops. Unlike the context, it ignores the timeout.
	Interrupted <-chan struct{}
	// ReportOutage shows operators why the write waits. The outage ends when the write returns.
	ReportOutage func(cause error)
	// onUpkeep gets the argument of ReportUpkeep.
	onUpkeep func(error)
	// onSlow is called at each check at which a write that is not quick has made progress. Its argument may be empty.
	onSlow func(cause string)

	mu       sync.Mutex // guards the fields below
	slowdown string
	began    time.Time
	measure  func() int64
	// progress is the result of measure since the time advancedAt.
	progress   int64
	advancedAt time.Time
	// timer is nil when the write has returned.
	timer *time.Timer
}

type controlKey struct{}

// WithControl returns the context for a write.
func WithControl(ctx context.Context, c *Control) context.Context {
	return context.WithValue(ctx, controlKey{}, c)
}

// FindControl returns the Control of a write. Without one in the context, it returns one that has no effect.
func FindControl(ctx context.Context) *Control {
	if c, ok := ctx.Value(controlKey{}).(*Control); ok {
		return c
	}
	return &Control{Interrupted: ctx.Done(), ReportOutage: func(error) {}}
}

// Watch names a function whose result rises while the write makes progress. It replaces the previous one.
func (c *Control) Watch(measure func() int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.measure, c.progress = measure, measure()
}

// ReportUpkeep shows operators that the target cannot delete its old records, until it is called with nil.
func (c *Control) ReportUpkeep(err error) {
	if c.onUpkeep != nil {
		c.onUpkeep(err)
	}
}

// ExplainSlowdown is for a target that knows why it is slow.
func (c *Control) ExplainSlowdown(cause string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.slowdown = cause
}

// startTimeout returns the context for the write. stop has to be called when the write returns, and has the cause from ExplainSlowdown.
func (c *Control) startTimeout(ctx context.Context, timeout time.Duration) (_ context.Context, stop func() string) {
	ctx, cancel := context.WithCancelCause(WithControl(ctx, c))
	c.mu.Lock()
	defer c.mu.Unlock()
	c.began, c.advancedAt = time.Now(), time.Now()
	c.timer = time.AfterFunc(timeout/checksPerTimeout, func() {
		if c.checkProgress(timeout) {
			cancel(context.DeadlineExceeded)
		}
	})
	return ctx, func() string {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.timer.Stop()
		c.timer = nil
		cancel(nil)
		return c.slowdown
	}
}

// checkProgress schedules the next check unless the time is up.
func (c *Control) checkProgress(timeout time.Duration) (isOverdue bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.timer == nil {
		return false
	}
	if c.measure != nil {
		if progress := c.measure(); progress > c.progress {
			c.progress, c.advancedAt = progress, time.Now()
			if time.Since(c.began) > timeout/quickShare {
				c.onSlow(c.slowdown)
			}
		}
	}
	left := timeout - time.Since(c.advancedAt)
	if left > 0 {
		c.timer.Reset(min(left, timeout/checksPerTimeout))
	}
	return left <= 0
}

// EncodeJSON returns a job with its metadata, for a sink with body=json.
func EncodeJSON(job *Job) ([]byte, error) { return json.Marshal(newEvent(job)) }

// event is the body in the format json. It has the structure that Standard Webhooks recommends.
type event struct {
	Type      string    `json:"type"`
	Timestamp time.Time `json:"timestamp"`
	Data      eventData `json:"data"`
}

type eventData struct {
	ID       string `json:"id"`
	Topic    string `json:"topic"`
	QoS      byte   `json:"qos"`
	ClientID string `json:"client_id"`
	// Payload is set if the payload is UTF-8, and PayloadBase64 otherwise.
	Payload         *string        `json:"payload,omitempty"`
	PayloadBase64   []byte         `json:"payload_base64,omitempty"`
	ContentType     string         `json:"content_type,omitempty"`
	ResponseTopic   string         `json:"response_topic,omitempty"`
	CorrelationData []byte         `json:"correlation_data_base64,omitempty"`
	UserProperties  []userProperty `json:"user_properties,omitempty"`
}

type userProperty struct {
	Name  string `json:"name"`
	Value string `json:"value"`
}

func newEvent(job *Job) event {
	p := &job.Properties
	data := eventData{
		ID: job.ID, Topic: job.Topic, QoS: job.QoS, ClientID: job.ClientID,
		ContentType: p.ContentType, ResponseTopic: p.ResponseTopic, CorrelationData: p.CorrelationData,
	}
	if utf8.Valid(job.Payload) {
		data.Payload = new(string(job.Payload))
	} else {
		data.PayloadBase64 = job.Payload
	}
	for _, u := range p.User {
		data.UserProperties = append(data.UserProperties, userProperty(u))
	}
	return event{Type: "mqtt.message", Timestamp: job.ReceivedAt.UTC(), Data: data}
}
