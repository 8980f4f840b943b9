package main

import (
	"context"
	"crypto/rand"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/mqadmin/mqadmin/internal/mqtt/loadgen"
	"github.com/mqadmin/mqadmin/internal/test/kafkatest"
)

// This file compares the rate of a Kafka sink with that of a PostgreSQL sink for the same backlog, and with that of a plain program that
// has the records in memory. The server is kfake, which neither replicates nor uses a disk.

const (
	kafkaTopic      = "readings"
	kafkaPartitions = 6
)

func (c *Cluster) measureKafka(ctx context.Context) error { return c.usePostgres(ctx, c.compareKafka) }

func (c *Cluster) compareKafka(ctx context.Context, db *pgx.Conn) error {
	b := sinkBacklog{rows: c.Sizes.Rows / 30, devices: 1000, payloadSize: 1 << 10}
	var rates, unorderedRates, ofPostgres, ofPlain, cpu, postgresCPU []float64
	for range c.Sizes.Rounds {
		postgres, err := c.runSink(ctx, db, b)
		if err != nil {
			return err
		}
		kafka, err := c.runKafkaSink(ctx, b)
		if err != nil {
			return err
		}
		unordered, err := c.runKafkaSink(ctx, b, "policy=prefer_local")
		if err != nil {
			return err
		}
		plain, err := producePlainly(ctx, b)
		if err != nil {
			return err
		}
		rate := kafka.perSecond
		fmt.Fprintf(c.Log, "  Kafka sink: %.0f records/s, without order %.0f; plain franz-go: %.0f\n", rate, unordered.perSecond, plain)
		rates, unorderedRates = append(rates, rate), append(unorderedRates, unordered.perSecond)
		cpu, postgresCPU = append(cpu, kafka.cpuMicros), append(postgresCPU, postgres.cpuMicros)
		ofPostgres, ofPlain = append(ofPostgres, rate/postgres.perSecond), append(ofPlain, rate/plain)
	}
	median := func(values []float64) float64 {
		middle, _ := middleOf(values)
		return middle
	}
	c.note("Kafka sink, records of 1 KB per second", fmt.Sprintf("%.0f", median(rates)))
	c.note("Kafka sink with prefer_local, records per second", fmt.Sprintf("%.0f", median(unorderedRates)))
	c.note("Kafka sink, CPU time of both nodes for a record", fmt.Sprintf("%.0f µs", median(cpu)))
	c.note("PostgreSQL sink, CPU time of both nodes for the same row", fmt.Sprintf("%.0f µs", median(postgresCPU)))
	c.atLeast("Kafka sink, records per second, of the PostgreSQL sink's", median(ofPostgres), 0.5, "%.2f ×")
	c.note("Kafka sink, records per second, of a plain franz-go program's", fmt.Sprintf("%.2f ×", median(ofPlain)))
	return nil
}

// runKafkaSink is runSink for a new Kafka cluster.
func (c *Cluster) runKafkaSink(ctx context.Context, b sinkBacklog, settings ...string) (r sinkResult, err error) {
	ctx, cancel := context.WithTimeout(ctx, sinkTime)
	defer cancel()
	kafka, err := kafkatest.Start(kfake.SeedTopics(kafkaPartitions, kafkaTopic))
	if err != nil {
		return r, err
	}
	defer kafka.Close()
	nodes, stop, err := c.start(ctx, 2)
	if err != nil {
		return r, err
	}
	defer stop()
	if err := fillSink(ctx, nodes, b, append(settings, "type=kafka", "url="+kafka.URL(), "kafka-topic="+kafkaTopic)...); err != nil {
		return r, err
	}
	if r, err = measureDelivery(ctx, nodes, b.rows); err != nil {
		return r, err
	}
	return r, checkRecordCount(kafka, b.rows)
}

func checkRecordCount(kafka *kafkatest.Cluster, want int) error {
	if got := kafka.CountRecords(kafkaTopic); got != want {
		return fmt.Errorf("%w: Kafka has %d of %d records", loadgen.ErrMisbehaved, got, want)
	}
	return nil
}

// producePlainly produces records like those of the sink with franz-go's defaults, and returns the records per second.
func producePlainly(ctx context.Context, b sinkBacklog) (float64, error) {
	kafka, err := kafkatest.Start(kfake.SeedTopics(kafkaPartitions, kafkaTopic))
	if err != nil {
		return 0, err
	}
	defer kafka.Close()
	client, err := kgo.NewClient(kgo.SeedBrokers(kafka.ListenAddrs()...))
	if err != nil {
		return 0, err
	}
	defer client.Close()
	records := make([]*kgo.Record, b.rows)
	for i := range records {
		topic := []byte(b.chooseTopic(i))
		records[i] = &kgo.Record{Topic: kafkaTopic, Key: topic, Value: b.newPayload(), Headers: []kgo.RecordHeader{
			{Key: "mqtt-id", Value: fmt.Appendf(nil, "%32s", rand.Text())},
			{Key: "mqtt-topic", Value: topic},
			{Key: "mqtt-client-id", Value: []byte("sensor")},
			{Key: "mqtt-qos", Value: []byte("1")},
			{Key: "mqtt-received-at", Value: time.Now().UTC().AppendFormat(nil, time.RFC3339Nano)},
		}}
	}
	began := time.Now()
	if err := client.ProduceSync(ctx, records...).FirstErr(); err != nil {
		return 0, err
	}
	return float64(b.rows) / time.Since(began).Seconds(), checkRecordCount(kafka, b.rows)
}
