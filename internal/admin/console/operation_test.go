package console

import (
	"net/url"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/base/cadence"
)

// slowCopy copies one of 20 messages in a minute.
type slowCopy struct {
	*api
	copied atomic.Uint64
	// forgets: the nodes have no record of the messages that were copied.
	forgets atomic.Bool
	// lacksNode: a node does not answer. readsSecondCopy: another node reads its part.
	lacksNode, readsSecondCopy atomic.Bool
}

func (a *slowCopy) CopyHistory(req *pb.CopyHistoryRequest, stream grpc.ServerStreamingServer[pb.CopyHistoryResponse]) error {
	const total = 20
	rest := total - a.copied.Load()
	for !req.GetDryRun() && a.copied.Load() < total {
		if !cadence.Pause(stream.Context(), time.Minute) {
			return stream.Context().Err()
		}
		stream.Send(&pb.CopyHistoryResponse{Event: &pb.CopyHistoryResponse_Progress{Progress: &pb.CopyHistoryProgress{Done: a.copied.Add(1), Total: total}}})
	}
	result := &pb.CopyHistoryResult{Effect: &pb.Effect{Counts: map[string]uint64{"messages_copied": rest}, DryRun: req.GetDryRun()}}
	if !a.forgets.Load() && !req.GetRestart() {
		result.CopiedBefore = total - rest
	}
	if a.lacksNode.Load() {
		result.Failures = []*pb.NodeFailure{{Node: "n2", Message: "down"}}
	}
	if a.readsSecondCopy.Load() {
		result.TakenOverNodes = []string{"n2"}
	}
	return stream.Send(&pb.CopyHistoryResponse{Event: &pb.CopyHistoryResponse_Result{Result: result}})
}

// inSlowCopy runs a test after 12 of the messages were copied. id names the operation.
func inSlowCopy(t *testing.T, test func(t *testing.T, c *Console, a *slowCopy, id url.Values)) {
	t.Helper()
	inVirtualTime(t, func(t *testing.T) {
		a := &slowCopy{api: &api{id: "h"}}
		c := newConsole(a, keyRing(), 1)
		defer c.Operations.Close()
		c.Operations.node = "n2" // which the fake reports as down
		v := enter(t, c, "boss")
		_, page := v.post("group/copy", url.Values{"name": {"history"}, "to": {"g"}, "restart": {"1"}, "from": {Path + "group?name=history"}})
		page = v.confirm("group/copy", page)
		expectOnPage(t, page, "continues if you leave this page")
		time.Sleep(12 * time.Minute)
		test(t, c, a, url.Values{"id": regexp.MustCompile(`id="operation-(\w+)"`).FindStringSubmatch(page)[1:]})
	})
}

func TestLongActionOutlivesItsPage(t *testing.T) {
	inSlowCopy(t, func(t *testing.T, c *Console, _ *slowCopy, id url.Values) {
		guest, boss := enter(t, c, "guest"), enter(t, c, "boss")
		for path, isShown := range map[string]bool{"": true, "group?name=history": true, "group?name=other": false, "nodes": false} {
			if _, page := guest.page(path); strings.Contains(page, "12 of 20") != isShown {
				t.Errorf("%q should show the progress: %v", path, isShown)
			}
		}
		guest.post("operations/stop", id)
		boss.post("operations/dismiss", id)
		time.Sleep(10 * time.Minute)
		_, page := boss.post("operations/stop", id) // too late
		expectOnPage(t, page, "20 messages were copied.")
		if _, page = boss.post("operations/dismiss", id); strings.Contains(page, "were copied") {
			t.Error("the result was not dismissed")
		}
	})
}

func TestStoppedActionSaysWhatIsLeft(t *testing.T) {
	inSlowCopy(t, func(t *testing.T, c *Console, a *slowCopy, id url.Values) {
		v := enter(t, c, "boss")
		v.post("operations/stop", id)
		time.Sleep(10 * time.Minute)
		_, page := v.page("")
		if expectOnPage(t, page, "The action was stopped", " UTC, 8 messages would be copied if you repeated it"); a.copied.Load() != 12 {
			t.Errorf("%d messages were copied", a.copied.Load())
		}
	})
}

func TestLongActionEndsWithItsNode(t *testing.T) {
	inSlowCopy(t, func(t *testing.T, c *Console, a *slowCopy, _ url.Values) {
		if c.Operations.Close(); a.copied.Load() != 12 {
			t.Errorf("Close has waited for %d messages", a.copied.Load())
		}
	})
}
