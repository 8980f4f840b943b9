package console

import (
	"net/url"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/durationpb"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/groupstats"
)

// describeHistory returns a history that is short.
func (a *api) describeHistory() *pb.InspectGroupResponse {
	g := a.makeGroup()
	g.Settings, g.DeadLetters = &pb.GroupSettings{History: durationpb.New(7 * 24 * time.Hour)}, 0
	g.OldestSeconds, g.HistoryGap = 3*3600, &pb.HistoryGap{AgeSeconds: 3 * 3600, Cause: "limit", Node: "n1"}
	part := &pb.InspectGroupResponse{Group: g, OldestJobs: []*pb.GroupJob{{Id: "1", Node: "n1", Topic: a.id, Payload: []byte(a.id)}}}
	return groupstats.SumDetails([]*pb.InspectGroupResponse{part}, nil)
}

// CopyHistory repeats the request in a warning.
func (*api) CopyHistory(req *pb.CopyHistoryRequest, stream grpc.ServerStreamingServer[pb.CopyHistoryResponse]) error {
	age := time.Since(req.GetSince().AsTime()).Round(time.Hour)
	warning := "to " + req.GetTo() + " " + req.GetMessageTopic() + " " + age.String()
	effect := &pb.Effect{Counts: map[string]uint64{"messages_copied": 2}, Warnings: []string{warning}, DryRun: req.GetDryRun()}
	result := &pb.CopyHistoryResult{Effect: effect, Failures: []*pb.NodeFailure{{Node: "n2", Message: "down"}}}
	return stream.Send(&pb.CopyHistoryResponse{Event: &pb.CopyHistoryResponse_Result{Result: result}})
}

func expectOnPage(t *testing.T, page string, texts ...string) {
	t.Helper()
	for _, text := range texts {
		if !strings.Contains(page, text) {
			t.Errorf("the page lacks %q:\n%s", text, page)
		}
	}
}

func TestPagesOfAHistory(t *testing.T) { inVirtualTime(t, checkPagesOfAHistory) }

func checkPagesOfAHistory(t *testing.T) {
	v := enter(t, newConsole(&api{id: "<h>"}, keyRing(), 1), "boss")
	_, page := v.page("group?name=history")
	expectOnPage(t, page, "reaches back only 3 h instead of 7 d", `action="/console/group/copy"`, "&lt;h&gt;")

	for address, former := range map[string]string{"declaration?history": "", "declaration?name=history": "7d"} {
		_, page = v.page(address)
		expectOnPage(t, page, `name="history" value="7d"`, `name="former_history" value="`+former+`"`, `name="max_bytes"`)
		if strings.Contains(page, `name="overflow"`) {
			t.Errorf("%s has the settings of other groups", address)
		}
	}

	form := url.Values{
		"name": {"<h>"}, "topic": {"<h>"}, "mountpoint": {"<h>"}, "from": {Path + "group?name=history"},
		"to": {"billing"}, "since": {"3d"}, "message_topic": {"a/#"},
	}
	_, page = v.post("group/copy", form)
	expectOnPage(t, page, "2 messages would be copied", "do not include n2", `value="3d"`)
	expectOnPage(t, v.confirm("group/copy", page), "2 messages were copied", "incomplete on n2", "To billing a/# 72h0m0s")
	form.Set("since", "1999-01-09 11:58:46")
	_, page = v.post("group/copy", form)
	expectOnPage(t, page, "from 1999-01-09 11:58:46 UTC to")
}
