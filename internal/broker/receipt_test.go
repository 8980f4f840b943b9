package broker

import (
	"encoding/json"
	"io"
	"net/http"
	"strings"
	"testing"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin"
	"github.com/mqadmin/mqadmin/internal/cluster/apikey"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

// TestHTTPPublishersGetReceipts compares the answers of both HTTP APIs with the jobs that a worker gets.
func TestHTTPPublishersGetReceipts(t *testing.T) {
	b := serveBroker(t, append(openACL(t), allModules, "plugins.vmq_http_pub = on")...)
	groups := pb.NewGroupServiceClient(b.adminServers.connectIdentity(admin.Identity{Name: "test", Role: adminRole}, ""))
	_, err := groups.AddGroup(t.Context(), &pb.AddGroupRequest{Name: "g", Topic: "jobs"})
	failIf(t, err)
	worker := dialClient(t, "tcp", addressOf(t, b, "listener.tcp.default"))
	worker.connect(5, "worker", "", "")
	worker.watch("$share/g/jobs")
	for path, secret := range map[string]string{"/api/v3/messages": key(t, b, "", "operator"), "/restmqtt/api/v1/publish": key(t, b, apikey.Publish, "")} {
		publish := func(topic string) (id, status string) {
			body := strings.NewReader(`{"topic":"` + topic + `","payload":"eA==","qos":1}`)
			req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, "http://"+addressOf(t, b, "listener.http.default")+path, body)
			failIf(t, err)
			req.Header = http.Header{"X-Api-Key": {secret}, "Idempotency-Key": {path}}
			resp, err := http.DefaultClient.Do(req)
			failIf(t, err)
			defer resp.Body.Close()
			text, _ := io.ReadAll(resp.Body)
			if string(text) == "Published" {
				return resp.Header.Get("Mqadmin-Job-Id"), resp.Header.Get("Mqadmin-Discarded") + resp.Header.Get("Mqadmin-Key-Status")
			}
			var answer pb.PublishMessageResponse
			failIf(t, json.Unmarshal(text, &answer))
			return answer.GetJobId(), answer.GetDiscarded() + answer.GetKeyStatus()
		}
		if id, discarded := publish("mistyped"); id != "" || discarded != "unmatched" {
			t.Errorf("%s: a mistyped topic has the ID %q and the reason %q", path, id, discarded)
		}
		id, discarded := publish("jobs")
		job := worker.read().(*packet.Publish)
		last := job.Properties.User[len(job.Properties.User)-1]
		if discarded != "" || last != (message.UserProperty{Name: "job-id", Value: id}) || job.Properties.FindJobKey() != path {
			t.Errorf("%s: got the ID %q and the reason %q for a job with %v", path, id, discarded, job.Properties.User)
		}
		worker.write(&packet.Ack{Kind: packet.TypePuback, PacketID: job.PacketID})
		if again, status := publish("jobs"); again != id || status != "repeat" {
			t.Errorf("%s: the repeat of %s has the ID %q and the status %q", path, id, again, status)
		}
	}
}
