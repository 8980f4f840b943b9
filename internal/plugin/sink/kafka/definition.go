package kafka

import (
	"cmp"
	"crypto/tls"
	"errors"
	"net"
	"net/netip"
	"net/url"
	"regexp"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/mqadmin/mqadmin/internal/base/outbound"
	"github.com/mqadmin/mqadmin/internal/base/textfile"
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

const (
	defaultPort = "9092"
	mechanisms  = "sasl=scram-sha-512, sasl=scram-sha-256 or sasl=plain"
	// escapeAdvice belongs to each error that a special character in a password can cause.
	escapeAdvice = "in a user name or password, write / as %2F, ? as %3F, # as %23 and % as %25"
)

var hostName = regexp.MustCompile(`^[A-Za-z0-9._-]+$`)

// address is the content of the URL of a sink.
type address struct {
	// seeds have the form HOST:PORT. The client asks one of them for the addresses of all servers.
	seeds   []string
	usesTLS bool
	// login is nil without a user.
	login sasl.Mechanism
}

// parseAddress does not use url.Parse, which refuses some lists of hosts. Its errors quote no part of the URL, because a password
// with a special character can end up in any part.
func parseAddress(text string) (a address, err error) {
	text = strings.TrimSpace(text)
	if strings.ContainsAny(text, "\r\n") {
		return a, errors.New("must be a single line; separate several servers with commas, as in kafka://k1:9092,k2:9092")
	}
	scheme, rest, _ := strings.Cut(text, "://")
	a.usesTLS = strings.EqualFold(scheme, "kafkas")
	if !a.usesTLS && !strings.EqualFold(scheme, "kafka") {
		return a, errors.New("must begin with kafka://, or with kafkas:// for TLS")
	}
	authority, query, _ := strings.Cut(rest, "?")
	authority = strings.TrimSuffix(authority, "/")
	if strings.ContainsAny(authority, "/#") || strings.Contains(query, "@") {
		return a, errors.New("must have no path or comment, and the topic belongs in kafka-topic; " + escapeAdvice)
	}
	at := strings.LastIndexByte(authority, '@')
	if a.seeds, err = parseSeeds(authority[at+1:]); err != nil {
		return a, err
	}
	mechanism, err := parseQuery(query)
	if err != nil || at < 0 && mechanism == "" {
		return a, err
	}
	if mechanism == "plain" && !a.usesTLS {
		return a, errors.New("must begin with kafkas:// for sasl=plain, which would otherwise send the password unencrypted")
	}
	a.login, err = parseLogin(authority[:max(at, 0)], mechanism)
	return a, err
}

func parseSeeds(list string) (seeds []string, _ error) {
	invalid := errors.New("must name the servers as HOST:PORT, separated by commas, as in kafka://k1:9092,k2:9092")
	for _, seed := range textfile.SplitList(list) {
		if !strings.Contains(seed, ":") || strings.HasSuffix(seed, "]") {
			seed += ":" + defaultPort
		}
		host, port, splitErr := net.SplitHostPort(seed)
		number, portErr := strconv.ParseUint(port, 10, 16)
		if splitErr != nil || portErr != nil || number == 0 || !isHost(host) {
			return nil, invalid
		}
		seeds = append(seeds, seed)
	}
	if len(seeds) == 0 {
		return nil, invalid
	}
	return seeds, nil
}

func isHost(host string) bool {
	_, err := netip.ParseAddr(host)
	return err == nil || hostName.MatchString(host)
}

// parseQuery returns the SASL mechanism in lower case, or "".
func parseQuery(query string) (string, error) {
	mechanism, isSASL := strings.CutPrefix(strings.ToLower(query), "sasl=")
	if query != "" && (!isSASL || strings.Contains(query, "&")) {
		return "", errors.New("accepts only one parameter: " + mechanisms)
	}
	return mechanism, nil
}

func parseLogin(credentials, mechanism string) (sasl.Mechanism, error) {
	user, password, _ := strings.Cut(credentials, ":")
	user, userErr := url.PathUnescape(user)
	password, passwordErr := url.PathUnescape(password)
	switch {
	case userErr != nil || passwordErr != nil:
		return nil, errors.New("has an invalid percent sign; " + escapeAdvice)
	case user == "" || password == "":
		return nil, errors.New("needs both a user and a password for a login, as in kafkas://USER:PASSWORD@k1:9093?sasl=scram-sha-512")
	}
	switch mechanism {
	case "plain":
		return plain.Auth{User: user, Pass: password}.AsMechanism(), nil
	case "scram-sha-256":
		return scram.Auth{User: user, Pass: password}.AsSha256Mechanism(), nil
	case "scram-sha-512":
		return scram.Auth{User: user, Pass: password}.AsSha512Mechanism(), nil
	}
	return nil, errors.New("has a user, so it must end with a question mark and " + mechanisms)
}
