package sessioncmd

import (
	"strings"
	"testing"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cli/output"
	"github.com/mqadmin/mqadmin/internal/test/clitest"
)

func TestOnlyTheDefaultTableShortensPayloads(t *testing.T) {
	short, long := strings.Repeat("é", output.ShownPayload), strings.Repeat("x", 5000)
	api := &clitest.API{ShowQueueFunc: func(_ *pb.ShowQueueRequest, send func(*pb.ShowQueueResponse)) error {
		send(&pb.ShowQueueResponse{Rows: []*pb.QueueRow{{Payload: []byte(short)}, {Payload: []byte(long)}}, Summary: &pb.ShowQueueSummary{Shown: 2, Total: 2}})
		return nil
	}}
	for name, tc := range map[string]struct {
		format  output.Format
		flags   []string
		isWhole bool
	}{
		"default table":    {output.Human, nil, false},
		"selected payload": {output.Human, []string{"--payload"}, true},
		"JSON":             {output.JSON, nil, true},
	} {
		f, stdout, stderr := clitest.Factory(t, api)
		f.Format = string(tc.format)
		if err := clitest.Execute(t, newQueueShow(f), append(tc.flags, "client_id=a")...); err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		got, hasNote := stdout.String(), strings.Contains(stderr.String(), "add --format json, or --state --qos --topic --payload")
		isShortened := strings.Contains(got, " "+long[:output.ShownPayload]+"… ") && len(got) < 1000
		if !strings.Contains(got, short) || strings.Contains(got, long) != tc.isWhole || isShortened == tc.isWhole || hasNote == tc.isWhole {
			t.Errorf("%s: got %.500s\n%s", name, got, stderr)
		}
	}
}
