package kafka

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/goleak"

	"github.com/mqadmin/mqadmin/internal/base/redact"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/plugin/sink"
	"github.com/mqadmin/mqadmin/internal/test/kafkatest"
)

const (
	testTopic = "readings"
	// password must never be in an error.
	password = "hunter2"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func newDefinition(url string) groupinfo.Sink {
	return groupinfo.Sink{
		URL: redact.Secret(url), Timeout: time.Minute, KafkaTopic: testTopic, Key: topicKey, Body: payloadFormat, MaxRecordBytes: 1_000_012,
	}
}

// startCluster returns a cluster whose topic has one partition on each of its three servers.
func startCluster(t *testing.T, options ...kfake.Opt) *kafkatest.Cluster {
	t.Helper()
	c := kafkatest.New(t, append(options, kfake.SeedTopics(3, testTopic))...)
	for i := range int32(3) {
		must(t, c.MoveTopicPartition(testTopic, i, i))
	}
	return c
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func openTarget(t *testing.T, d groupinfo.Sink) sink.Target {
	t.Helper()
	target, err := New("test", d)
	must(t, err)
	t.Cleanup(target.Close)
	return target
}

// newJobs returns jobs with different topics.
func newJobs(count int) []sink.Job {
	jobs := make([]sink.Job, count)
	for i := range jobs {
		jobs[i] = sink.Job{ID: fmt.Sprint("id", i), Topic: fmt.Sprint("plant/", i), Payload: fmt.Append(nil, i), QoS: 2, ClientID: "sensor", ReceivedAt: time.Now()}
	}
	return jobs
}

// formatVerdicts returns the first letter of each verdict.
func formatVerdicts(outcomes []sink.Outcome) (letters string) {
	for _, o := range outcomes {
		letters += map[sink.Verdict]string{sink.Stored: "S", sink.Unavailable: "U", sink.Failed: "F", sink.Rejected: "R"}[o.Verdict]
	}
	return letters
}

// checkWrite expects the verdicts, and a text in each error.
func checkWrite(ctx context.Context, t *testing.T, target sink.Target, jobs []sink.Job, verdicts, text string) {
	t.Helper()
	outcomes := target.Write(ctx, jobs)
	if got := formatVerdicts(outcomes); got != verdicts {
		t.Fatalf("the verdicts are %s, want %s: %.500s", got, verdicts, fmt.Sprint(outcomes))
	}
	for _, o := range outcomes {
		if o.Verdict != sink.Stored {
			checkError(t, o.Err, text)
		}
		if o.Verdict == sink.Unavailable && !o.IsUnsent {
			t.Errorf("the outage %q could use up attempts", o.Err)
		}
	}
}

func checkError(t *testing.T, err error, text string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), text) || strings.Contains(err.Error(), password) {
		t.Fatalf("the error is %v, want %q and no password", err, text)
	}
}

// silence leaves all requests of one kind unanswered until the test ends. It returns a channel that is closed at the first of them.
func silence(c *kafkatest.Cluster, key kmsg.Key) <-chan struct{} {
	first, isFirst := make(chan struct{}), true
	c.ControlKey(key.Int16(), func(kmsg.Request) (kmsg.Response, error, bool) {
		c.KeepControl()
		if isFirst {
			isFirst = false
			close(first)
		}
		// A request that is handled without a response stays unanswered. SleepControl can deadlock when the cluster closes.
		return nil, nil, true
	})
	return first
}
