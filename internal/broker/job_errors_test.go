package broker

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"google.golang.org/protobuf/types/known/durationpb"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/test/kit/mqtttest"
	"github.com/mqadmin/mqadmin/internal/test/kit/poll"
)

// failJob lets an MQTT worker answer each attempt at a job of a new group with a request, and returns the dead letter.
func failJob(t *testing.T, b *Broker, group string, qos byte, action string, texts ...string) (letter *pb.GroupJob) {
	t.Helper()
	conn := b.adminServers.connectIdentity(admin.Identity{Name: "test", Role: adminRole}, "")
	groups := pb.NewGroupServiceClient(conn)
	settings := &pb.GroupSettings{DeliveryLimit: new(int64(2)), RetryDelay: durationpb.New(0)}
	_, err := groups.AddGroup(t.Context(), &pb.AddGroupRequest{Name: group, Topic: group, Settings: settings})
	failIf(t, err)
	c, _, err := mqtttest.Join(t.Context(), addressOf(t, b, "listener.tcp.default"), &packet.Connect{Version: packet.V311, ClientID: group, CleanStart: true})
	failIf(t, err)
	defer c.Close()
	c.Timeout = poll.Patience
	failIf(t, c.Subscribe("$share/"+group+"/"+group, qos))
	_, err = pb.NewMessageServiceClient(conn).PublishMessage(t.Context(), &pb.PublishMessageRequest{Topic: group, Qos: 2})
	failIf(t, err)
	for _, text := range texts {
		job, err := mqtttest.Expect[*packet.Publish](c)
		failIf(t, err)
		ack := &packet.Ack{Kind: packet.TypePuback, PacketID: job.PacketID}
		if qos == 2 {
			_, err = mqtttest.Ask[*packet.Ack](c, &packet.Ack{Kind: packet.TypePubrec, PacketID: job.PacketID})
			failIf(t, err)
			ack.Kind = packet.TypePubcomp
		}
		request := &packet.Publish{Topic: fmt.Sprint("$job/", action, "/", job.PacketID), Payload: []byte(text)}
		failIf(t, c.Send(request, &packet.Publish{Topic: fmt.Sprint("$job/extend/", job.PacketID), Payload: []byte("ignored")}, ack))
	}
	poll.Until(t, "the dead letter", func() bool {
		list, _ := groups.ShowDeadLetters(t.Context(), &pb.ShowDeadLettersRequest{Name: group})
		if letters := list.GetDeadLetters(); len(letters) > 0 {
			letter = letters[0]
		}
		return letter != nil
	})
	return letter
}

func TestMQTTWorkerGivesItsReason(t *testing.T) {
	b := serveBroker(t, append(openACL(t), "max_job_error_size = 20",
		"listener.http.default.http_modules = [console]", "http_module.console.auth.mode = noauth")...)
	full := strings.Repeat("x", 20)
	for i, tc := range []struct {
		action       string
		texts        []string
		reason, want string
	}{
		{"dead", []string{"no such customer"}, "rejected", "no such customer"},
		{"dead", []string{""}, "rejected", ""},
		{"retry", []string{"first", "last"}, "delivery_limit", "last"},
		{"retry", []string{"first", ""}, "delivery_limit", ""},
		{"dead", []string{full}, "rejected", full},
		{"dead", []string{"a\xff\xfeb"}, "rejected", "a\uFFFDb"},
		{"dead", []string{full + strings.Repeat("y", 100_000)}, "rejected", full + "…"},
		{"dead", []string{full[1:] + "é"}, "rejected", full[1:] + "…"},
	} {
		for qos := byte(1); qos <= 2; qos++ {
			letter := failJob(t, b, fmt.Sprint("g", i, qos), qos, tc.action, tc.texts...)
			if letter.GetReason() != tc.reason || letter.GetError() != tc.want {
				t.Errorf("%.30q at QoS %d: %v", tc.texts, qos, letter)
			}
		}
	}
	if n := b.metrics.Counter("mqtt_job_errors_cut", "").Value(); n != 4 {
		t.Errorf("counted %d long texts", n)
	}

	failJob(t, b, "markup", 1, "dead", "<b>bold</b>\x1b[31m")
	_, page := browse(t, http.DefaultClient, "http://"+addressOf(t, b, "listener.http.default")+"/console/group?name=markup&state=dead_letter")
	if !strings.Contains(page, "&lt;b&gt;bold") || strings.Contains(page, "<b>bold") || strings.Contains(page, "\x1b") {
		t.Errorf("the console does not show the error as text:\n%s", page)
	}
}

func TestJobErrorsCanBeSwitchedOff(t *testing.T) {
	b := serveBroker(t, append(openACL(t), "max_job_error_size = 0")...)
	if letter := failJob(t, b, "g", 1, "dead", "private"); letter.GetReason() != "rejected" || letter.GetError() != "" {
		t.Error(letter)
	}
}
