package kafka

import (
	"cmp"
	"crypto/tls"
	"regexp"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/mqadmin/mqadmin/internal/base/outbound"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/plugin/sink"
)

// The values of the settings key, body and timestamp.
const (
	topicKey    = "topic"
	clientIDKey = "clientid"
	noKey       = "none"

	payloadFormat = "payload"
	jsonFormat    = "json"

	sentTime     = "sent"
	receivedTime = "received"
)

const defaultCompression = "snappy"

// The range of the setting max_record_bytes. By default, Kafka closes the connection after a request of more than 100 MB, which would
// look like an outage.
const (
	minRecordLimit = 1 << 10
	maxRecordLimit = 64 << 20
)

var topicName = regexp.MustCompile(`^[A-Za-z0-9._-]{1,249}$`)

// definition has the valid settings of a sink.
type definition struct {
	groupinfo.Sink
	address
	codec kgo.CompressionCodec
}

func parseDefinition(s groupinfo.Sink) (*definition, error) {
	a, err := parseAddress(s.URL.Reveal())
	if err != nil {
		return nil, &groupinfo.FieldError{Field: "url", Rule: err.Error()}
	}
	codec, isCodec := map[string]kgo.CompressionCodec{
		"none": kgo.NoCompression(), "gzip": kgo.GzipCompression(), "snappy": kgo.SnappyCompression(), "lz4": kgo.Lz4Compression(), "zstd": kgo.ZstdCompression(),
	}[cmp.Or(s.Compression, defaultCompression)]
	const needsTLS = "needs a URL that begins with kafkas://"
	for _, c := range []struct {
		isValid     bool
		field, rule string
	}{
		{isTopicName(s.KafkaTopic), "kafka_topic", "must be the name of one Kafka topic, with up to 249 letters, digits, dots, hyphens and underscores"},
		{s.Key == topicKey || s.Key == clientIDKey || s.Key == noKey, "key", "must be topic, clientid or none"},
		{s.Body == payloadFormat || s.Body == jsonFormat, "body", "must be payload or json"},
		{isCodec, "compression", "must be none, gzip, snappy, lz4 or zstd"},
		{s.Timestamp == "" || s.Timestamp == sentTime || s.Timestamp == receivedTime, "timestamp", "must be sent or received"},
		{s.MaxRecordBytes >= minRecordLimit && s.MaxRecordBytes <= maxRecordLimit, "max_record_bytes", "must be between 1KB and 64MB"},
		{a.usesTLS || s.CAFile == "", "ca_file", needsTLS},
		{a.usesTLS || s.ClientCertFile == "", "client_cert_file", needsTLS},
		{s.ClientCertFile != "" || s.ClientKeyFile == "", "client_cert_file", "is missing, although the sink has a client key"},
		{s.ClientCertFile == "" || s.ClientKeyFile != "", "client_key_file", "is missing; if the key is in the file of the certificate, give that path again"},
	} {
		if !c.isValid {
			return nil, &groupinfo.FieldError{Field: c.field, Rule: c.rule}
		}
	}
	d := &definition{Sink: s, address: a, codec: codec}
	_, err = d.loadTLS()
	return d, err
}

func isTopicName(name string) bool { return topicName.MatchString(name) && name != "." && name != ".." }

// loadTLS reads the files of the sink. It returns nil if the sink does not use TLS.
func (d *definition) loadTLS() (*tls.Config, error) {
	if !d.usesTLS {
		return nil, nil
	}
	config, err := outbound.TLS{CAFile: d.CAFile}.Config()
	if err != nil {
		return nil, sink.ExplainCAFile(err)
	}
	if d.ClientCertFile == "" {
		return config, nil
	}
	config, err = outbound.TLS{CAFile: d.CAFile, CertFile: d.ClientCertFile, KeyFile: d.ClientKeyFile}.Config()
	if err != nil {
		return nil, sink.ExplainFile("client_cert_file", err)
	}
	return config, nil
}
