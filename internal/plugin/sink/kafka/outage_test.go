package kafka

import (
	"context"
	"errors"
	"io"
	"net"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/mqadmin/mqadmin/internal/plugin/sink"
	"github.com/mqadmin/mqadmin/internal/test/kafkatest"
	"github.com/mqadmin/mqadmin/internal/test/kit/poll"
)

// The steps have a time limit of 15 minutes, so the test hangs if a write ignores its context.
func TestWriteEndsWithItsContext(t *testing.T) {
	t.Parallel()
	for _, key := range []kmsg.Key{kmsg.ApiVersions, kmsg.Metadata, kmsg.InitProducerID, kmsg.Produce} {
		t.Run(key.Name(), func(t *testing.T) {
			c := startCluster(t)
			d := newDefinition(c.URL())
			d.Timeout = time.Hour
			ctx, cancel := context.WithCancel(t.Context())
			hasArrived := silence(c, key)
			go func() { <-hasArrived; cancel() }()
			checkWrite(ctx, t, openTarget(t, d), newJobs(5), "UUUUU", "did not answer in time")
		})
	}
}

func TestSilentServerIsReportedAsATimeout(t *testing.T) {
	t.Parallel()
	c := startCluster(t)
	target := openTarget(t, newDefinition(c.URL()))
	checkWrite(t.Context(), t, target, newJobs(2), "SS", "")
	silence(c, kmsg.Produce)
	ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
	defer cancel()
	checkWrite(ctx, t, target, newJobs(2), "UU", "did not answer in time")
}

func TestMovedLeaderCausesNoFailureOrRepeat(t *testing.T) {
	t.Parallel()
	c := startCluster(t)
	target := openTarget(t, newDefinition(c.URL()))
	for range 3 {
		checkWrite(t.Context(), t, target, newJobs(10), "SSSSSSSSSS", "")
		c.MoveLeaders(t, testTopic)
	}
	if got := c.CountRecords(testTopic); got != 30 {
		t.Errorf("the topic has %d records, want 30", got)
	}
}

func TestLostAnswerCausesNoRepeat(t *testing.T) {
	t.Parallel()
	c := startCluster(t)
	fault := c.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Produce}, Err: kerr.RequestTimedOut}) // kfake stores the records nevertheless
	checkWrite(t.Context(), t, openTarget(t, newDefinition(c.URL())), newJobs(10), "SSSSSSSSSS", "")
	if got := c.CountRecords(testTopic); got != 10 || fault.Hits() == 0 {
		t.Errorf("the topic has %d records after %d faults", got, fault.Hits())
	}
}

func TestMissingTopicIsReportedWithoutProducing(t *testing.T) {
	t.Parallel()
	c := startCluster(t, kfake.AllowAutoTopicCreation())
	must(t, c.DeleteTopic(testTopic))
	lookups := c.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Metadata}, Topic: testTopic, Observe: true, Count: -1})
	target := openTarget(t, newDefinition(c.URL()))
	checkWrite(t.Context(), t, target, newJobs(2), "UU", `the Kafka topic "readings" does not exist`)
	if lookups.Hits() != 1 {
		t.Errorf("the sink has asked for the topic %d times", lookups.Hits())
	}
	must(t, c.CreateTopic(testTopic, 1, nil))
	checkWrite(t.Context(), t, target, newJobs(2), "SS", "")
}

func TestSinkRecoversFromOutages(t *testing.T) {
	if testing.Short() {
		t.Skip("slow; not with -short")
	}
	t.Parallel()
	run := func(name string, test func(*testing.T, *outageRun)) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := &outageRun{Cluster: startCluster(t), t: t}
			r.target = openTarget(t, newDefinition(r.URL()))
			r.checkWrite(allStored, "")
			test(t, r)
			r.checkWrite(allStored, "")
		})
	}
	run("all servers stop", func(t *testing.T, r *outageRun) {
		r.Stop()
		r.checkWrite(noneStored, "cannot be reached")
		r.checkWrite(noneStored, "cannot be reached")
		r.Resume(t)
	})
	run("one leader stops", func(t *testing.T, r *outageRun) {
		r.Servers[0].Stop()
		r.checkWrite(partlyStored, r.Servers[0].Addr().String()+" cannot be reached")
		must(t, r.MoveTopicPartition(testTopic, 0, 1))
	})
	run("one partition lacks replicas", func(_ *testing.T, r *outageRun) {
		defer r.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Produce}, Partitions: []int32{0}, Err: kerr.NotEnoughReplicas, Count: -1}).Remove()
		r.checkWrite(partlyStored, "in-sync replicas")
	})
	run("the replicas do not confirm", func(_ *testing.T, r *outageRun) {
		defer r.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Produce}, Err: kerr.NotEnoughReplicasAfterAppend, Count: -1}).Remove()
		r.checkWrite(noneStored, "in-sync replicas")
	})
	run("the topic is created again", func(t *testing.T, r *outageRun) {
		must(t, r.DeleteTopic(testTopic))
		r.checkWrite(noneStored, "does not exist")
		must(t, r.CreateTopic(testTopic, 2, nil))
	})
}

// These are the verdicts of ten jobs. In partlyStored, those are missing whose keys Java's client would also give to partition 0.
const (
	allStored    = "SSSSSSSSSS"
	noneStored   = "UUUUUUUUUU"
	partlyStored = "SSSSSSUUSU"
)

type outageRun struct {
	*kafkatest.Cluster
	t      *testing.T
	target sink.Target
}

func (r *outageRun) checkWrite(verdicts, text string) {
	r.t.Helper()
	checkWrite(r.t.Context(), r.t, r.target, newJobs(len(verdicts)), verdicts, text)
}

// A client keeps the refusal of its producer id for ever.
func TestSinkRecoversWhenItGetsThePermission(t *testing.T) {
	t.Parallel()
	c := startCluster(t)
	fault := c.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.InitProducerID}, Err: kerr.ClusterAuthorizationFailed, Count: -1})
	target := openTarget(t, newDefinition(c.URL()))
	checkWrite(t.Context(), t, target, newJobs(1), "U", "no permission to produce")
	fault.Remove()
	checkWrite(t.Context(), t, target, newJobs(1), "S", "")
}

// The server stores the records, but does not confirm them until long after the timeout.
func TestOrderedWriteOutlastsItsTimeout(t *testing.T) {
	if testing.Short() {
		t.Skip("slow; not with -short")
	}
	t.Parallel()
	c := startCluster(t)
	target := openTarget(t, newDefinition(c.URL()))
	fault := c.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Produce}, Err: kerr.RequestTimedOut, Count: -1})
	var cause error
	ctx, timeOut := context.WithCancel(sink.WithControl(t.Context(), &sink.Control{KeepsOrder: true, ReportOutage: func(err error) {
		cause = err
		fault.Remove()
	}}))
	go func() {
		defer timeOut()
		_ = poll.Await(ctx, func() error { // the write below fails without the hits
			if fault.Hits() < 3*(retries+2) {
				return errors.New("the client has retries left")
			}
			return nil
		})
	}()
	checkWrite(ctx, t, target, newJobs(10), allStored, "")
	checkError(t, cause, "does not confirm records")
	if got := c.CountRecords(testTopic); got != 10 {
		t.Errorf("the topic has %d records, want 10", got)
	}
}

func TestOrderedWriteEndsWithItsRunner(t *testing.T) {
	t.Parallel()
	c := startCluster(t)
	hasArrived := silence(c, kmsg.Produce)
	ctx, cancel := context.WithCancel(sink.WithControl(t.Context(), &sink.Control{KeepsOrder: true, Interrupted: hasArrived, ReportOutage: func(error) {}}))
	go func() { <-hasArrived; cancel() }()
	checkWrite(ctx, t, openTarget(t, newDefinition(c.URL())), newJobs(5), "UUUUU", "did not answer in time")
}

func TestHangUpAfterALargeRequestIsARefusalOfItsSize(t *testing.T) {
	if testing.Short() {
		t.Skip("slow; not with -short")
	}
	t.Parallel()
	c := kafkatest.New(t, kfake.SeedTopics(1, testTopic))
	c.ControlKey(kmsg.Produce.Int16(), func(kmsg.Request) (kmsg.Response, error, bool) {
		c.KeepControl()
		return nil, errors.New("too large"), true
	})
	ctx := sink.WithControl(t.Context(), &sink.Control{KeepsOrder: true, ReportOutage: func(error) {}})
	for _, o := range openTarget(t, newDefinition(c.URL())).Write(ctx, newJobs(2)) {
		if checkError(t, o.Err, "socket.request.max.bytes"); !o.IsTooLarge || o.Verdict != sink.Unavailable {
			t.Errorf("the outcome is %+v", o)
		}
	}
}

// After an ordinary close, the system would deliver the rest of the request, and the server would read a regular end.
func TestClosedConnectionDiscardsUnsentData(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	defer listener.Close()
	client, err := (&lines{loadTLS: new(definition).loadTLS, step: time.Minute}).dial(t.Context(), "tcp", listener.Addr().String())
	must(t, err)
	server, err := listener.Accept()
	must(t, err)
	defer server.Close()
	client.Close()
	if _, err := server.Read(make([]byte, 1)); err == nil || errors.Is(err, io.EOF) {
		t.Errorf("the server has read %v, want a reset", err)
	}
}
