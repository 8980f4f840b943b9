package kafka

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"os"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/mqadmin/mqadmin/internal/plugin/sink"
)

// findCode returns the error code with which Kafka has answered, or nil.
func findCode(err error) *kerr.Error {
	code, _ := errors.AsType[*kerr.Error](err)
	return code
}

// isAboutRecord reports whether Kafka has refused a batch because of one of its records. Every other error is an outage. That includes
// the refusals that follow from the sink's settings or from the clock, because they would hit every record.
func (d *definition) isAboutRecord(err error) bool {
	switch findCode(err) {
	case kerr.MessageTooLarge, kerr.RecordListTooLarge:
		return true
	case kerr.InvalidRecord:
		return d.Key != noKey
	}
	return false
}

// judgeRefusal returns the outcome of a record that Kafka has refused although it was alone in its batch.
func judgeRefusal(err error) sink.Outcome {
	code, advice := findCode(err), "check the topic's rules for records"
	switch code {
	case kerr.MessageTooLarge:
		advice = "raise the topic's max.message.bytes"
	case kerr.RecordListTooLarge:
		advice = "raise the topic's segment.bytes"
	}
	return sink.Outcome{Verdict: sink.Rejected, Err: fmt.Errorf("the Kafka server refused the record (%s); %s", code.Message, advice)}
}

// errTooLarge means that a server keeps closing the connection when it gets the request, which is how Kafka refuses its size.
var errTooLarge = errors.New("the Kafka server closes the connection when it gets the request; check its socket.request.max.bytes")

// explainRefusal returns nil unless the code says that the topic takes none of this sink's records.
func (d *definition) explainRefusal(code *kerr.Error) error {
	var advice string
	switch {
	case code == kerr.InvalidTimestamp && d.Timestamp == receivedTime:
		advice = "the messages may be older than the topic's message.timestamp.before.max.ms, so give the sink timestamp=sent, or check the clock of this node"
	case code == kerr.InvalidTimestamp:
		advice = "the clock of this node differs from that of the server by more than the topic allows, so correct the clock that is wrong"
	case (code == kerr.InvalidRecord || code == kerr.CorruptMessage) && d.Key == noKey:
		advice = "a compacted topic needs a key, so give the sink key=topic"
	case code == kerr.CorruptMessage:
		advice = "they were damaged in transit, so check the network"
	case code == kerr.UnsupportedForMessageFormat || code == kerr.UnsupportedCompressionType:
		advice = "it may not support " + cmp.Or(d.Compression, defaultCompression) + ", so give the sink compression=none"
	default:
		return nil
	}
	return fmt.Errorf("the Kafka server refuses the records (%s); %s", code.Message, advice)
}

// chooseCause prefers an answer of Kafka to an error of the client, such as a timeout. former may be nil.
func chooseCause(former, err error) error {
	if findCode(former) != nil {
		return former
	}
	return err
}

// explainOutage names the cause of an error of the client, and the remedy. It quotes no text of the server, which could repeat a login.
func (p *producer) explainOutage(ctx context.Context, err error) error {
	failure := p.watcher.readFailure()
	switch code := findCode(err); {
	case code != nil:
		return p.explainCode(code)
	case failure != nil:
		return p.explainFailure(failure)
	case ctx.Err() != nil:
		return errors.New("the Kafka cluster did not answer in time; check its servers, or raise the sink's timeout")
	case errors.Is(err, kgo.ErrRecordRetries):
		return p.explainUnconfirmed()
	}
	return fmt.Errorf("the request to Kafka failed: %w", err)
}

func (d *definition) explainUnconfirmed() error {
	return fmt.Errorf("the Kafka topic %q does not confirm records; check that each partition has a leader and enough in-sync replicas", d.KafkaTopic)
}

const loginAdvice = "check the user, the password and the parameter sasl in the URL"

func (d *definition) explainCode(code *kerr.Error) error {
	switch code {
	case kerr.SaslAuthenticationFailed:
		return errors.New("the Kafka server refused the login; " + loginAdvice)
	case kerr.UnsupportedSaslMechanism:
		return errors.New("the Kafka server does not offer this SASL mechanism; change the parameter sasl in the URL")
	case kerr.IllegalSaslState:
		return errors.New("the Kafka server expects no login on this port; remove the user from the URL, or use another port")
	case kerr.UnknownTopicOrPartition, kerr.UnknownTopicID:
		return fmt.Errorf("the Kafka topic %q does not exist; create it, or correct the sink's kafka-topic", d.KafkaTopic)
	case kerr.TopicAuthorizationFailed:
		return fmt.Errorf("the sink has no permission to write to the Kafka topic %q, or the topic does not exist; "+
			"check its name, and allow the sink's user the operation Write on it", d.KafkaTopic)
	case kerr.ClusterAuthorizationFailed:
		return fmt.Errorf("the sink has no permission to produce; allow its user the operation Write on the Kafka topic %q, "+
			"and before Kafka 2.8 also IdempotentWrite on the cluster", d.KafkaTopic)
	case kerr.NotEnoughReplicas, kerr.NotEnoughReplicasAfterAppend:
		return fmt.Errorf("the Kafka topic %q has fewer in-sync replicas than its min.insync.replicas; start the servers that are down", d.KafkaTopic)
	}
	return cmp.Or(d.explainRefusal(code), fmt.Errorf("the Kafka server answered %w", code))
}

func (d *definition) explainFailure(f *failure) error {
	if code := findCode(f.err); code != nil {
		return d.explainCode(code)
	}
	server := "the Kafka server " + f.address
	_, isUntrusted := errors.AsType[*tls.CertificateVerificationError](f.err)
	_, isNotTLS := errors.AsType[tls.RecordHeaderError](f.err)
	op, _ := errors.AsType[*net.OpError](f.err)
	switch {
	case f.isLogin:
		return fmt.Errorf("%s refused the login by closing the connection; %s", server, loginAdvice)
	case isUntrusted:
		return fmt.Errorf("%s is not trusted: %w; check the host name, and give the sink a ca-file if the CA is private", server, f.err)
	case isNotTLS:
		return fmt.Errorf("%s does not use TLS; use kafka:// in the URL, or another port", server)
	case op != nil && op.Op == "remote error":
		return fmt.Errorf("%s refused the connection (%w); check the sink's client-cert-file", server, op.Err)
	case op != nil && op.Op == "dial":
		return fmt.Errorf("%s cannot be reached: %w; %s", server, op.Err, adviseOnAddress(f))
	case isTimeout(f.err):
		return fmt.Errorf("%s did not answer in time; check that server, or raise the sink's timeout", server)
	case isHangUp(f.err):
		return fmt.Errorf("%s closed the connection; check that it is running, and whether this port uses TLS (kafkas://), "+
			"or needs a login or a client-cert-file", server)
	}
	return fmt.Errorf("the connection to %s failed: %w", server, f.err)
}

func adviseOnAddress(f *failure) string {
	if f.isSeed {
		return "check that it is running, and that the URL is correct"
	}
	return "check that it is running, and that its advertised.listeners work from this node"
}

func isTimeout(err error) bool {
	return errors.Is(err, os.ErrDeadlineExceeded) || errors.Is(err, context.DeadlineExceeded)
}

// isHangUp reports whether the server has closed or reset a connection that was open.
func isHangUp(err error) bool {
	if op, ok := errors.AsType[*net.OpError](err); ok {
		return (op.Op == "read" || op.Op == "write") && !op.Timeout()
	}
	return errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF)
}
