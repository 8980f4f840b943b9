package cli

import (
	"crypto/rand"
	"os"
	"slices"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"
	"github.com/twmb/franz-go/pkg/kfake"
	"golang.org/x/text/encoding/unicode"

	"github.com/mqadmin/mqadmin/internal/test/kafkatest"
)

// TestSystemKafkaScript runs a script against two brokers that are each alone.
func TestSystemKafkaScript(t *testing.T) {
	t.Parallel()
	kafkatest.RequireKcat(t)
	kafka := kafkatest.New(t, kfake.SeedTopics(1, "readings"), kfake.BrokerConfigs(map[string]string{"message.max.bytes": "1000"}))
	first, second := newRealNode(t, 1), newRealNode(t, 2)
	first.start(t)
	second.start(t)
	testscript.Run(t, testscript.Params{
		Files: []string{"testdata/kafka.txtar"}, RequireExplicitExec: true,
		Setup: func(env *testscript.Env) error {
			for name, value := range map[string]string{"KAFKA": kafka.URL(), "MQADMIN_SOCKET": first.socket(), "SOCKET2": second.socket(), "GORACE": quickEnd} {
				env.Setenv(name, value)
			}
			env.Setenv("NOISE", newNoise())
			return writeURLFiles(env.WorkDir, kafka.URL())
		},
		Cmds: map[string]func(*testscript.TestScript, bool, []string){
			"code": exitCode, "until": repeatUntil,
			"stopkafka": func(*testscript.TestScript, bool, []string) { kafka.Stop() },
			// "records KEY=VALUE..." compares all records of the topic.
			"records": func(ts *testscript.TestScript, _ bool, want []string) {
				var got []string
				for _, r := range kafka.ReadTopic(t, "readings") {
					got = append(got, *r.Key+"="+*r.Payload)
				}
				if !slices.Equal(got, want) {
					ts.Fatalf("the topic has %q", got)
				}
			},
		},
	})
}

// newNoise returns a payload that exceeds the topic's limit, also when it is compressed.
func newNoise() (text string) {
	for len(text) < 2000 {
		text += rand.Text()
	}
	return text
}

// writeURLFiles saves a URL as editors do.
func writeURLFiles(dir, url string) error {
	wide, err := unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String(url + "\r\n")
	if err != nil {
		return err
	}
	for name, text := range map[string]string{
		"notepad.url": "\ufeff\r\n " + url + " \r\n\r\n", "powershell.url": wide, "two.url": url + "\r\n" + url + "\r\n", "comment.url": "# The plant\n" + url + "\n",
	} {
		if err := os.WriteFile(dir+"/"+name, []byte(text), 0o600); err != nil {
			return err
		}
	}
	return nil
}
