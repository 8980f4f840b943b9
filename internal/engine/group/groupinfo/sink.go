package groupinfo

import (
	"strings"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/redact"
	"github.com/mqadmin/mqadmin/internal/mqtt/topic"
)

// Sink says where the broker itself delivers the jobs of a declared group. The core stores it with the declaration, so that
// both change in one step, and package sink interprets it. The zero value is no sink.
type Sink struct {
	// Type selects the target, such as postgres or http.
	Type string
	// URL is the address of the target, with its credentials.
	URL redact.Secret
	// CAFile is the path, on each node, of the certificate authorities of the target. If it is empty, those of the system apply.
	CAFile string
	// Timeout limits the time for which a write may make no progress.
	Timeout time.Duration
	// Batch is the largest number of jobs in one write, and Parallel the number of concurrent writes on each node.
	Batch, Parallel int
	// Skip has topic filters, separated by commas. The group does not collect the messages that match one of them.
	Skip string

	// Table is the table that a postgres sink creates and fills, and SQL is a statement that it runs instead.
	Table, SQL string

	// Secret has the keys with which an http sink signs its requests, separated by white space.
	Secret redact.Secret
	// Headers are added to the requests of an http sink. Each line has the form "Name: value".
	Headers redact.Secret
	// Body is the format of the requests of an http sink, or of the values of a kafka sink.
	Body string

	// KafkaTopic gets the records of a kafka sink, and Key names the part of a message that becomes their key.
	KafkaTopic, Key string
	// MaxRecordBytes limits the size of a record, and of a batch of records, before compression.
	MaxRecordBytes int
	// ClientCertFile and ClientKeyFile are the paths, on each node, of the certificate and the private key of a kafka sink.
	ClientCertFile, ClientKeyFile string
	// Compression names the codec of a kafka sink, and Timestamp the time that its records get. An empty value stands for the default.
	Compression, Timestamp string
}

// IsSink reports whether the broker delivers the jobs of the group itself. Such a group has no other members.
func (d *Declaration) IsSink() bool { return d != nil && d.Sink.Type != "" }

// BatchesInOrder reports whether a sink writes several jobs of a topic at once, and has to keep their order itself. It then returns
// the later jobs of a topic together with one that fails, so the group need not wait for each result.
func (d *Declaration) BatchesInOrder() bool { return d.IsOrderedSink() && d.Sink.Batch > 1 }

// IsOrderedSink reports whether the group is a sink that keeps the order of each topic. d may be nil.
func (d *Declaration) IsOrderedSink() bool { return d.IsSink() && d.Policy == "by_topic" }

// Skips reports whether the group leaves out a topic that matches its filter. d may be nil.
func (d *Declaration) Skips(name string) bool {
	if d == nil || d.Sink.Skip == "" {
		return false
	}
	for filter := range strings.SplitSeq(d.Sink.Skip, ",") {
		if topic.Match(strings.TrimSpace(filter), name) {
			return true
		}
	}
	return false
}

// SinkState is the state of a sink on one node, such as running or paused.
type SinkState string

// The values of SinkState.
const (
	// SinkStarting means that the node is not yet a member of the group.
	SinkStarting SinkState = "starting"
	// SinkRunning means that the node takes jobs.
	SinkRunning SinkState = "running"
	// SinkUnavailable means that the target takes no jobs from this node, which keeps trying.
	SinkUnavailable SinkState = "unavailable"
	// SinkPaused means that an operator has paused the group.
	SinkPaused SinkState = "paused"
)

// SinkReport is the state of a sink on one node.
type SinkReport struct {
	State SinkState
	Since time.Time
	// Error is the last error, without secrets. It may be about an outage that has ended, or about a single job.
	Error   string
	ErrorAt time.Time
	// SuccessAt is the time of the last attempt that stored a job, and FailingSince that of the first attempt after it. Each may be zero.
	SuccessAt, FailingSince time.Time
	// Slowdown says why the target has recently taken fewer jobs than the sink has offered. It is usually empty.
	Slowdown string
	// UpkeepError says why the sink cannot delete its old records in the target. It is usually empty.
	UpkeepError string
}
