package kafka

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/mqadmin/mqadmin/internal/base/redact"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
)

func TestValidURLs(t *testing.T) {
	for _, c := range []struct {
		url, seeds, mechanism string
		usesTLS               bool
	}{
		{url: "kafka://k1", seeds: "k1:9092"},
		{url: " KAFKA://k1:1, k_2.example,[::1],[::1]:2,/\r\n\r\n", seeds: "k1:1 k_2.example:9092 [::1]:9092 [::1]:2"},
		{url: "kafkas://k1:9093", seeds: "k1:9093", usesTLS: true},
		{url: "kafka://u:p@k1:1,k2:2?sasl=scram-sha-256", seeds: "k1:1 k2:2", mechanism: "SCRAM-SHA-256"},
		{url: "kafkas://u:p@k1:1/?sasl=SCRAM-SHA-512", seeds: "k1:1", mechanism: "SCRAM-SHA-512", usesTLS: true},
		{url: "kafkas://u@example.com:p@,:%2F@k1:1?sasl=plain", seeds: "k1:1", mechanism: "PLAIN", usesTLS: true},
	} {
		a, err := parseAddress(c.url)
		mechanism := ""
		if a.login != nil {
			mechanism = a.login.Name()
		}
		if err != nil || !slices.Equal(a.seeds, strings.Fields(c.seeds)) || a.usesTLS != c.usesTLS || mechanism != c.mechanism {
			t.Errorf("%q: got %+v, %v", c.url, a, err)
		}
	}
}

func TestInvalidURLs(t *testing.T) {
	for url, want := range map[string]string{
		"k1:9092":                                     "must begin with kafka://",
		"SASL_SSL://k1:9092":                          "must begin with kafka://",
		`"kafka://k1:9092"`:                           "must begin with kafka://",
		"kafka://":                                    "must name the servers",
		"kafka://k1:0":                                "must name the servers",
		"kafka://k1:70000":                            "must name the servers",
		"kafka://k1:9092;k2:9092":                     "must name the servers",
		"kafka://k1 k2":                               "must name the servers",
		"kafka://k1\u200b:9092":                       "must name the servers",
		"kafka://u:hunter2":                           "must name the servers",
		"kafka://k1:9092\nkafka://k2:9092":            "must be a single line",
		"kafka://k1:9092/readings":                    "the topic belongs in kafka-topic",
		"kafka://k1:9092 # the plant":                 "no path or comment",
		"kafka://k1?acks=1":                           "accepts only one parameter",
		"kafka://u:p@k1?sasl=plain&password=hunter2":  "accepts only one parameter",
		"kafka://u:hunter2@k1?sasl=plain":             "must begin with kafkas:// for sasl=plain",
		"kafkas://u:hunter2@k1":                       "must end with a question mark and sasl=",
		"kafkas://u:hunter2@k1?sasl=gssapi":           "must end with a question mark and sasl=",
		"kafkas://k1?sasl=plain":                      "needs both a user and a password",
		"kafkas://hunter2@k1?sasl=plain":              "needs both a user and a password",
		"kafkas://u:1/hunter2@k1?sasl=plain":          "write / as %2F",
		"kafkas://u:1?hunter2@k1?sasl=plain":          "? as %3F",
		"kafkas://u:1#hunter2@k1?sasl=plain":          "# as %23",
		"kafkas://u:hunter2%zz@k1?sasl=scram-sha-256": "% as %25",
	} {
		_, err := New("test", newDefinition(url))
		t.Run(url, func(t *testing.T) { checkError(t, err, want) })
	}
}

// FuzzURL checks that "sink show" hides the password of each URL that the sink accepts.
func FuzzURL(f *testing.F) {
	for _, text := range []string{"", "@", "1/", "1?", " ", "%2F", ",k2:1"} {
		f.Add(text, "k1:1,k2")
	}
	f.Fuzz(func(t *testing.T, prefix, seeds string) {
		url := "kafkas://u:" + prefix + password + "@" + seeds + "?sasl=plain"
		if _, err := parseAddress(url); err == nil && !strings.Contains(seeds, password) && strings.Contains(redact.URL(url), password) {
			t.Errorf("%q is shown as %q", url, redact.URL(url))
		}
	})
}

func TestInvalidSettings(t *testing.T) {
	for _, c := range []struct {
		change func(*groupinfo.Sink)
		want   string
	}{
		{func(d *groupinfo.Sink) { d.KafkaTopic = "" }, "kafka_topic must be the name of one Kafka topic"},
		{func(d *groupinfo.Sink) { d.KafkaTopic = "${topic}" }, "kafka_topic must be the name of one Kafka topic"},
		{func(d *groupinfo.Sink) { d.KafkaTopic = "plant/7" }, "kafka_topic must be"},
		{func(d *groupinfo.Sink) { d.KafkaTopic = ".." }, "kafka_topic must be"},
		{func(d *groupinfo.Sink) { d.KafkaTopic = strings.Repeat("a", 250) }, "kafka_topic must be"},
		{func(d *groupinfo.Sink) { d.Key = "payload" }, "key must be topic, clientid or none"},
		{func(d *groupinfo.Sink) { d.Body = "avro" }, "body must be payload or json"},
		{func(d *groupinfo.Sink) { d.MaxRecordBytes = minRecordLimit - 1 }, "max_record_bytes must be between"},
		{func(d *groupinfo.Sink) { d.MaxRecordBytes = maxRecordLimit + 1 }, "max_record_bytes must be between"},
		{func(d *groupinfo.Sink) { d.URL, d.CAFile = "kafka://k1", "ca.pem" }, "ca_file needs a URL that begins with kafkas://"},
		{func(d *groupinfo.Sink) { d.URL, d.ClientCertFile = "kafka://k1", "a.pem" }, "client_cert_file needs a URL"},
		{func(d *groupinfo.Sink) { d.CAFile = "missing.pem" }, "ca_file cannot be used: open missing.pem"},
		{func(d *groupinfo.Sink) { d.ClientCertFile = "a.pem" }, "client_key_file is missing"},
		{func(d *groupinfo.Sink) { d.ClientKeyFile = "a.key" }, "client_cert_file is missing"},
		{func(d *groupinfo.Sink) { d.ClientCertFile, d.ClientKeyFile = "a.pem", "a.key" }, "the broker reads this file on each node"},
	} {
		d := newDefinition("kafkas://k1")
		c.change(&d)
		_, err := New("test", d)
		checkError(t, err, c.want)
		if _, ok := errors.AsType[*groupinfo.FieldError](err); !ok {
			t.Errorf("%v has the type %[1]T", err)
		}
	}
}
