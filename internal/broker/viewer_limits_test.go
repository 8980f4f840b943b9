package broker

import (
	"context"
	"fmt"
	"io"
	"net/url"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/cluster/apikey"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/test/kit/poll"
)

// allocatedBy returns how many megabytes the process allocates while a request is answered, and the
// size of the answer.
func (c httpCaller) allocatedBy(path string) (megabytes uint64, size int64) {
	c.t.Helper()
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	resp, err := c.open(c.t.Context(), "GET", path, "")
	if err == nil {
		defer resp.Body.Close()
		size, err = io.Copy(io.Discard, resp.Body)
	}
	if err != nil {
		c.t.Fatal(err)
	}
	runtime.ReadMemStats(&after)
	return (after.TotalAlloc - before.TotalAlloc) >> 20, size
}

func (c *client) publishPayload(topic string, payload []byte, retain bool) {
	c.t.Helper()
	c.nc.SetDeadline(time.Now().Add(time.Minute))
	c.write(&packet.Publish{Topic: topic, Payload: payload, QoS: 1, PacketID: 1, Retain: retain})
	if ack, ok := c.read().(*packet.Ack); !ok || ack.Reason.Failed() {
		c.t.Fatalf("publishing to %s: %+v", topic, ack)
	}
}

func TestRequestsOfViewersAreBounded(t *testing.T) {
	if testing.Short() {
		t.Skip("slow; not with -short")
	}
	b := serveBroker(t, append(openACL(t), everyModule, "max_retained_message_size = 16MB", "admin.max_list_entries = 30",
		"admin.max_viewer_message_size = 2MB")...)
	secret := key(t, b, apikey.Management, "viewer")
	viewer, operator := newHTTPCaller(t, b, secret), newHTTPCaller(t, b, key(t, b, apikey.Management, "operator"))
	sleeper := enter(t, b, "sleeper", packet.Connect{SessionExpiry: 3600, HasSessionExpiry: true})
	sleeper.watch("r/#")
	sleeper.write(&packet.Disconnect{})
	sleeper.read()
	device := enter(t, b, "device", packet.Connect{CleanStart: true})
	const stored = 20
	for i := range stored {
		device.publishPayload(fmt.Sprintf("r/%d", i), []byte(strings.Repeat("a", 1<<20)), true)
	}

	t.Run("lists are not kept in memory", func(t *testing.T) {
		for _, path := range []string{"/api/v3/retained?limit=10000", "/api/v1/retain/show"} {
			megabytes, size := viewer.allocatedBy(path)
			for try := 0; try < 10 && megabytes > stored; try++ { // the stores may have been compacting meanwhile
				megabytes, size = viewer.allocatedBy(path)
			}
			if size < stored<<20 || megabytes > stored {
				t.Errorf("%s: %d MB were allocated for an answer of %d MB", path, megabytes, size>>20)
			}
		}
	})
	t.Run("regular expressions", func(t *testing.T) {
		for _, expr := range []string{strings.Repeat(".{1000}", 200), strings.Repeat(`\pL`, 200), "(?i)" + strings.Repeat(`[B-\x{1E942}]`, 200)} {
			viewer.expect("GET", "/api/v3/sessions?filters=client_id=~"+url.QueryEscape(expr), "", 400, "admin.max_regexp_size")
		}
		viewer.expect("GET", "/api/v3/sessions?filters=client_id=~"+url.QueryEscape("^("+strings.Repeat("sensor-00001|", 400)+"device)$"), "", 200, "device")
	})
	t.Run("long requests", func(t *testing.T) {
		viewer.expect("GET", "/api/v3/sessions?filters=user="+strings.Repeat("u", 9000), "", 414, `{"error":{"code":"TOO_LARGE"`)
		newHTTPCaller(t, b, strings.Repeat("k", 17000)).expect("GET", "/api/v3/sessions", "", 431, `{"error":{"code":"TOO_LARGE"`)
		viewer.expect("GET", "/api/v3/sessions?"+strings.Repeat("fields=user&", 31), "", 400, "admin.max_list_entries")
	})
	t.Run("rows that are kept in memory", func(t *testing.T) {
		for _, path := range []string{"/api/v3/sessions/sleeper/messages?order_by=-topic", "/api/v3/sessions?fields=payload"} {
			viewer.expect("GET", path, "", 429, "admin.max_viewer_bytes")
			operator.expect("GET", path+"&limit=10", "", 200, `"shown":10`)
		}
		viewer.expect("GET", "/api/v3/sessions/sleeper/messages?order_by=-topic&limit=2", "", 200, `"r/9"`)
		device.publishPayload("large", []byte(strings.Repeat("b", 9<<20)), true)
		viewer.expect("GET", "/api/v3/retained?topic_filter=large", "", 429, "admin.max_viewer_bytes")
		viewer.expect("GET", "/api/v3/retained?topic_filter=large&fields=payload_size", "", 200, "9437184")
		logIn(t, b, secret).expect("GET", "/console/topics?show=retained", "", 200, "and 9.0 MiB more")
	})
	t.Run("large messages on disk", func(t *testing.T) {
		device.publishPayload("r/large", make([]byte, 3<<20), false)
		const path = "/api/v3/sessions/sleeper/messages?fields=payload_size"
		viewer.expect("GET", path, "", 429, "admin.max_viewer_message_size")
		viewer.expect("GET", path+"&limit=20", "", 200, `"shown":20,"total":21`)
		operator.expect("GET", path, "", 200, "3145728")
	})
	t.Run("work ends with its caller", func(t *testing.T) {
		isMatching := func() bool {
			stacks := make([]byte, 4<<20)
			return strings.Contains(string(stacks[:runtime.Stack(stacks, true)]), "regexp.(*machine).match")
		}
		ctx, hangUp := context.WithCancel(t.Context())
		defer hangUp()
		go viewer.open(ctx, "GET", "/api/v3/retained?topic_filter=r/0&filters=payload=~"+strings.Repeat(".{1000}", 30)+"x", "")
		poll.Until(t, "the search", isMatching)
		hangUp()
		poll.Until(t, "the end of the search", func() bool { return !isMatching() })
	})
}
