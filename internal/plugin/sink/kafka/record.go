package kafka

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/mqadmin/mqadmin/internal/plugin/sink"
)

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
	r := &kgo.Record{Topic: d.KafkaTopic, Value: job.Payload, Timestamp: job.ReceivedAt, Headers: listHeaders(job)}
	switch d.Key {
	case topicKey:
		r.Key = []byte(job.Topic)
	case clientIDKey:
		r.Key = []byte(job.ClientID)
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

func listHeaders(job *sink.Job) []kgo.RecordHeader {
	headers := []kgo.RecordHeader{
		{Key: ownPrefix + "id", Value: []byte(job.ID)},
		{Key: ownPrefix + "topic", Value: []byte(job.Topic)},
		{Key: ownPrefix + "client-id", Value: []byte(job.ClientID)},
		{Key: ownPrefix + "qos", Value: []byte(strconv.Itoa(int(job.QoS)))},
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
