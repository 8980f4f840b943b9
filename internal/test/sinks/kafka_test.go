//go:build unix

package sinks

import (
	"fmt"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/test/kafkatest"
)

// kafkaSink is a sink with its way to Apache Kafka.
type kafkaSink struct {
	*sink
	kafka   *kafkatest.Apache
	usesTLS bool
}

type experiments map[string]func(s *kafkaSink)

// runExperiments runs each experiment with and without TLS. They share the servers and the pair.
func runExperiments(t *testing.T, o kafkatest.Options, all experiments) {
	kafka, pair := kafkatest.StartApache(t, o), installPair(t)
	for name, experiment := range all {
		for scheme, usesTLS := range map[string]bool{"kafka": false, "kafkas": true} {
			t.Run(name+"/"+scheme, func(t *testing.T) { experiment(&kafkaSink{newSink(t, pair), kafka, usesTLS}) })
		}
	}
}

// create adds the Kafka topic with some settings, and the sink with others.
func (s *kafkaSink) create(ofTopic string, ofSink ...string) {
	s.t.Helper()
	s.kafka.CreateTopic(s.t, s.name, strings.Fields(ofTopic)...)
	s.add(append(s.kafka.ListSettings(s.usesTLS), ofSink...)...)
}

// publishBacklog lets messages wait for a time before the sink gets them.
func (s *kafkaSink) publishBacklog(count, size int, age time.Duration) {
	s.t.Helper()
	s.run("sink pause")
	s.publish(count, size)
	<-time.After(age) // Kafka compares the age with its own clock
	s.run("sink resume")
}

// expectRecords waits for the sink, and expects all messages once and in order, except for some dead letters.
func (s *kafkaSink) expectRecords(deadLetters int) {
	s.t.Helper()
	s.awaitEmpty()
	s.expectDeadLetters(int64(deadLetters))
	var payloads []string
	for _, r := range s.kafka.ReadTopic(s.t, s.name) {
		payloads = append(payloads, *r.Payload)
	}
	s.checkOrder(payloads, deadLetters)
}

func TestSystemKafkaTopicSettings(t *testing.T) {
	runExperiments(t, kafkatest.Options{Settings: []string{"log.retention.check.interval.ms=500", "log.initial.task.delay.ms=500"}}, experiments{
		"limit of the age": func(s *kafkaSink) {
			s.create("message.timestamp.before.max.ms=5000", "timestamp=received")
			s.publishBacklog(200, 0, 6*time.Second)
			s.awaitOutput("sink show", `"unavailable"`, "timestamp=sent")
			s.run("sink set", "timestamp=sent")
			s.expectRecords(0)
		},
		"retention": func(s *kafkaSink) {
			s.create("retention.ms=20000")
			s.publishBacklog(200, 0, 21*time.Second)
			s.awaitEmpty()
			<-time.After(2 * time.Second) // for several checks of the retention
			s.expectRecords(0)
		},
		"compaction without a key": func(s *kafkaSink) {
			s.create("cleanup.policy=compact", "key=none")
			s.awaitOutput("sink test", "a compacted topic needs a key")
			s.publish(200, 0)
			s.awaitOutput("sink show", `"unavailable"`, "a compacted topic needs a key")
			s.run("sink set", "key=topic")
			s.expectRecords(0)
		},
		"compaction with empty payloads": func(s *kafkaSink) {
			s.create("cleanup.policy=compact")
			s.publishPayloads(nil)
			s.awaitEmpty()
			if records := s.kafka.ReadTopic(s.t, s.name); len(records) != 1 || records[0].Payload == nil {
				s.t.Errorf("the topic has %+v, want one record that is not a tombstone", records)
			}
		},
		"size of a segment": func(s *kafkaSink) {
			s.create("segment.bytes=1048576 max.message.bytes=5000000", "max-record-bytes=5MB")
			s.publish(1, 2<<20)
			s.expectRecords(1)
			s.awaitOutput("dead-letter show", "segment.bytes")
		},
		"size of a message": func(s *kafkaSink) {
			s.create("max.message.bytes=20000")
			s.run("sink pause")
			s.publish(250, 0)
			s.publish(1, 50_000)
			s.publishBacklog(249, 0, 0)
			s.expectRecords(1)
		},
		"each compression": func(s *kafkaSink) {
			s.create("")
			for _, codec := range []string{"none", "gzip", "snappy", "lz4", "zstd"} {
				s.run("sink set", "compression="+codec)
				s.run("sink test") // it must store nothing
				s.publish(20, 1000)
				s.expectRecords(0)
			}
		},
		"topic that is created again": func(s *kafkaSink) {
			s.create("")
			s.publish(100, 0)
			s.expectRecords(0)
			s.kafka.DeleteTopic(s.t, s.name)
			s.awaitOutput("sink test", "does not exist")
			s.sent = 0
			s.publish(100, 0)
			s.awaitOutput("sink show", "does not exist")
			s.kafka.CreateTopic(s.t, s.name) // this fails if the sink has made the server create it
			s.expectRecords(0)
		},
		"partitions of Java's client": comparePartitions,
	})
}

func comparePartitions(s *kafkaSink) {
	s.topics = 1000
	s.create("")
	s.publish(s.topics, 0)
	s.awaitEmpty()
	var lines strings.Builder
	for i := range s.topics {
		fmt.Fprintf(&lines, "%s/%d\tjava\n", s.name, i)
	}
	s.kafka.RunJava(lines.String(), "org.apache.kafka.tools.ConsoleProducer",
		"--bootstrap-server", s.kafka.Direct(), "--topic", s.name, "--reader-property", "parse.key=true")
	places := map[string]int{}
	for _, r := range s.kafka.ReadTopic(s.t, s.name) {
		places[fmt.Sprint(*r.Key, " in partition ", r.Partition)]++
	}
	for place, records := range places {
		if records != 2 {
			s.t.Fatalf("the key %s has %d records, want one of each client", place, records)
		}
	}
}

// The first write takes longer than the timeout.
func TestSystemKafkaBehindASlowLine(t *testing.T) {
	runExperiments(t, kafkatest.Options{}, experiments{"2 Mbit/s": func(s *kafkaSink) {
		s.kafka.Servers[0].ChooseLine(s.usesTLS).SetRate(2000)
		s.create("")
		s.publishBacklog(1200, 8000, 0)
		s.awaitOutput("sink inspect", "sink_slow", "the line or the target is slow")
		s.expectRecords(0)
		s.expectNoOutage()
	}})
}

func TestSystemKafkaQuota(t *testing.T) {
	runExperiments(t, kafkatest.Options{}, experiments{"100 KB/s": func(s *kafkaSink) {
		s.kafka.SetQuota(s.t, 100_000)
		s.create("", "timeout=10s", "batch=100") // each pause is longer than the timeout
		s.publishBacklog(600, 10_000, 0)
		s.awaitOutput("sink inspect", "sink_slow", "a quota")
		s.expectRecords(0)
		s.expectNoOutage()
	}})
}

func TestSystemKafkaLimitOfRequests(t *testing.T) {
	for name, limit := range map[string]string{"above a record": "1046528", "below a record": "100000"} {
		runExperiments(t, kafkatest.Options{Settings: []string{"socket.request.max.bytes=" + limit}}, experiments{name: func(s *kafkaSink) {
			s.create("")
			s.publishBacklog(2000, 4000, 0)
			s.expectRecords(0)
		}})
	}
}

func TestSystemKafkaWithAnotherClock(t *testing.T) {
	libraries, _ := filepath.Glob("/usr/lib/*/faketime/libfaketimeMT.so.1") // the pattern is valid
	if len(libraries) == 0 {
		t.Skip("libfaketime is not installed")
	}
	isBehind := []string{"LD_PRELOAD=" + libraries[0], "FAKETIME=-2h", "FAKETIME_DONT_FAKE_MONOTONIC=1", "FAKETIME_FORCE_MONOTONIC_FIX=0"}
	runExperiments(t, kafkatest.Options{Environment: isBehind}, experiments{"two hours": func(s *kafkaSink) {
		s.create("")
		s.publish(200, 0)
		s.awaitOutput("sink show", `"unavailable"`, "the clock of this node")
		s.awaitOutput("sink test", "the clock of this node")
		s.expectDeadLetters(0)
	}})
}

func TestSystemKafkaLogin(t *testing.T) {
	runExperiments(t, kafkatest.Options{NeedsLogin: true, Settings: []string{"connections.max.reauth.ms=3000"}}, experiments{
		"repeated login": func(s *kafkaSink) {
			s.kafka.AllowWrite(s.t, s.name)
			s.create("")
			for range 20 {
				s.publish(100, 0)
				<-time.After(time.Second / 2)
			}
			s.expectRecords(0)
			s.expectNoOutage()
		},
		"revoked permission": func(s *kafkaSink) {
			s.kafka.AllowWrite(s.t, s.name)
			s.create("", "key=none")
			s.awaitOutput("sink test", "Only a message can show whether it takes records without a key")
			s.run("sink set", "key=topic")
			s.publish(100, 0)
			s.expectRecords(0)
			s.kafka.RevokePermissions(s.t, s.name)
			s.awaitOutput("sink test", "no permission to write")
			s.publish(100, 0)
			s.awaitOutput("sink show", "no permission to write", "or the topic does not exist")
			s.kafka.AllowWrite(s.t, s.name)
			s.expectRecords(0)
		},
	})
}

// No record is repeated, although the writes have several records of a topic, and some get no answer.
func TestSystemKafkaServersFail(t *testing.T) {
	runExperiments(t, kafkatest.Options{Servers: 3}, experiments{"crash and hang": func(s *kafkaSink) {
		s.topics = 20
		s.create("min.insync.replicas=2", "timeout=8s")
		second, third := s.kafka.Servers[1], s.kafka.Servers[2]
		s.publish(1000, 0)
		third.Kill()
		s.publish(1000, 0)
		s.awaitEmpty()
		second.Kill()
		s.publish(1000, 0)
		s.awaitOutput("sink show", `"unavailable"`)
		kafkatest.Resume(second, third)
		s.expectRecords(0)
		s.kafka.Servers[1].Signal(syscall.SIGSTOP)
		s.publish(1000, 0)
		s.awaitEmpty()
		s.kafka.Servers[1].Signal(syscall.SIGCONT)
		s.publish(1000, 0)
		s.expectRecords(0)
	}})
}
