package kafkatest

import (
	"bytes"
	"encoding/json"
	"os/exec"
	"testing"
)

// Record is a record as kcat prints it.
type Record struct {
	Partition int32
	// Key and Payload are nil for null.
	Key, Payload *string
	// Timestamp is in Unix milliseconds.
	Timestamp int64 `json:"ts"`
	// Headers has names and values in turn.
	Headers []string
}

// FindHeader returns the value of the last header with a name, or "".
func (r Record) FindHeader(name string) (value string) {
	for i := 0; i < len(r.Headers); i += 2 {
		if r.Headers[i] == name {
			value = r.Headers[i+1]
		}
	}
	return value
}

// RequireKcat skips a test on a machine without kcat.
func RequireKcat(t testing.TB) {
	t.Helper()
	if _, err := exec.LookPath("kcat"); err != nil {
		t.Skip("kcat is not installed")
	}
}

// ReadTopic returns all records of a topic. Those of each partition are in their order.
func (c *Cluster) ReadTopic(t testing.TB, topic string) []Record {
	t.Helper()
	return readTopic(t, c.Seeds(), topic)
}

func readTopic(t testing.TB, seeds, topic string) (records []Record) {
	t.Helper()
	var errorOutput bytes.Buffer
	cmd := exec.CommandContext(t.Context(), "kcat", "-F", "/dev/null", "-b", seeds, "-C", "-t", topic, "-o", "beginning", "-e", "-q", "-J",
		"-X", "check.crcs=true", "-X", "fetch.wait.max.ms=10")
	cmd.Stderr = &errorOutput
	output, err := cmd.Output()
	if err != nil {
		t.Fatalf("kcat: %v: %s", err, &errorOutput)
	}
	for line := range bytes.Lines(output) {
		var r Record
		if err := json.Unmarshal(line, &r); err != nil {
			t.Fatalf("decoding the line %.200q of kcat: %v", line, err)
		}
		records = append(records, r)
	}
	return records
}
