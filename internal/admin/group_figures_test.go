package admin

import (
	"context"
	"fmt"
	"slices"
	"testing"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/groupspec"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
)

func TestBatchReadsEachGroupAboutOnce(t *testing.T) {
	const count = 2500
	var keys []groupinfo.Key
	for i := range count {
		keys = append(keys, groupinfo.Key{Name: fmt.Sprintf("g%04d", i), Filter: "#"})
	}
	backward := slices.Clone(keys)
	slices.Reverse(backward)
	for name, tc := range map[string]struct {
		asked             []groupinfo.Key
		maxCalls, maxRows int
	}{
		"a few":    {backward[:3], 3, 3},
		"in order": {keys, singleQuestions + 3, singleQuestions + count},
		"backward": {backward, singleQuestions + 3, singleQuestions + count},
	} {
		calls, rows := 0, 0
		list := func(_ context.Context, req *pb.ShowGroupsRequest) (*pb.ShowGroupsResponse, error) {
			resp := &pb.ShowGroupsResponse{Failures: []*pb.NodeFailure{{Node: "down"}}}
			from, err := parseGroupToken(req.GetPageToken())
			for _, k := range keys {
				if !groupspec.Selects(groupspec.KeyOf(req), k) || k.Compare(from) < 0 {
					continue
				}
				if len(resp.GetGroups()) == groupPageSize(req.GetLimit()) {
					resp.NextPageToken = formatGroupToken(k)
					break
				}
				resp.Groups = append(resp.Groups, &pb.Group{Name: k.Name, Topic: k.Filter})
			}
			calls, rows = calls+1, rows+len(resp.GetGroups())
			return resp, err
		}
		b := groupService{}.BeginBatch().(groupService).batch
		for _, k := range tc.asked {
			if g, failures, err := b.readFigures(t.Context(), k, list); err != nil || g.GetName() != k.Name || len(failures) != 1 {
				t.Fatalf("%s: for %v got %v, %v, %v", name, k, g, failures, err)
			}
		}
		if calls > tc.maxCalls || rows > tc.maxRows {
			t.Errorf("%s: %d calls have returned %d groups", name, calls, rows)
		}
		if g, _, err := b.readFigures(t.Context(), groupinfo.Key{Name: "unknown", Filter: "#"}, list); g != nil || err != nil {
			t.Errorf("%s: for an unknown group got %v, %v", name, g, err)
		}
	}
}
