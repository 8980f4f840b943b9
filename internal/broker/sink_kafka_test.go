package broker

import (
	"net/http"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"

	"github.com/mqadmin/mqadmin/internal/cluster/apikey"
	"github.com/mqadmin/mqadmin/internal/test/kafkatest"
	"github.com/mqadmin/mqadmin/internal/test/kit/poll"
)

func TestKafkaSinkOverRESTAndInTheConsole(t *testing.T) {
	kafka := kafkatest.New(t, kfake.SeedTopics(1, "readings"))
	b := serveBroker(t, "listener.http.default.http_modules = [console,rest_api]", "http_module.console.auth.mode = noauth")
	secret, _, err := b.keys.Create(t.Context(), apikey.Request{Role: "admin", Name: "the-admin"})
	if err != nil {
		t.Fatal(err)
	}
	call := func(request, body, want string) {
		t.Helper()
		if _, answer := callREST(t, b, secret, request, body); !strings.Contains(answer, want) {
			t.Fatalf("%s: the answer lacks %s: %s", request, want, answer)
		}
	}
	call("POST /sinks", `{"name":"plant","topic":"plant/#","settings":{"type":"kafka","url":"`+kafka.URL()+`","key":"none"}}`, `"sinks_added"`)
	call("POST /sinks/plant/test", "{}", "does not exist")
	poll.Until(t, "the outage in the console", func() bool {
		_, page := browse(t, http.DefaultClient, "http://"+addressOf(t, b, "listener.http.default")+"/console/group?name=plant")
		return strings.Contains(page, "kafka") && strings.Contains(page, "does not exist; create it")
	})
	call("POST /sinks/plant", `{"settings":{"max_record_bytes":-1}}`, "must be between 1KB and 64MB")
	call("POST /sinks/plant", `{"settings":{"kafka_topic":"readings"}}`, `"sinks_changed"`)
	call("GET /sinks/plant", "", `"kafka_topic":"readings","key":"none"`)
	call("POST /sinks/plant/test", "{}", `"passed":true`)
	call("POST /messages", `{"topic":"plant/7","payload":"aGk=","qos":2}`, `"bytes":2`)
	poll.Until(t, "the record", func() bool { return kafka.CountRecords("readings") == 1 })
}
