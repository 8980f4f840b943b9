package kafka

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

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
	r := &kgo.Record{Topic: d.KafkaTopic, Value: job.Payload, Headers: listHeaders(job)}
	if d.Timestamp == receivedTime { // otherwise the client sets the present time, so that Kafka does not take a backlog for expired
		r.Timestamp = job.ReceivedAt
	}
	switch d.Key {
	case topicKey:
		r.Key = r.Headers[topicHeader].Value
	case clientIDKey:
		r.Key = r.Headers[clientIDHeader].Value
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

// The positions of the headers that can be the key too.
const topicHeader, clientIDHeader = 1, 2

func listHeaders(job *sink.Job) []kgo.RecordHeader {
	buffer := make([]byte, 0, len(job.ID)+len(job.Topic)+len(job.ClientID)+1+len(time.RFC3339Nano)) // one allocation for all values
	store := func(text string) []byte {
		buffer = append(buffer, text...)
		return slices.Clip(buffer[len(buffer)-len(text):])
	}
	headers := []kgo.RecordHeader{
		{Key: ownPrefix + "id", Value: store(job.ID)},
		{Key: ownPrefix + "topic", Value: store(job.Topic)},
		{Key: ownPrefix + "client-id", Value: store(job.ClientID)},
		{Key: ownPrefix + "qos", Value: store(strconv.Itoa(int(job.QoS)))},
		{Key: ownPrefix + "received-at", Value: store(job.ReceivedAt.UTC().Format(time.RFC3339Nano))},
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
