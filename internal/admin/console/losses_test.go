package console

import (
	"context"
	"strings"
	"testing"

	"google.golang.org/protobuf/types/known/timestamppb"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
)

// lossAPI gives one answer about losses.
type lossAPI struct {
	*api
	answer *pb.ShowLossesResponse
}

func (a lossAPI) ShowLosses(context.Context, *pb.ShowLossesRequest) (*pb.ShowLossesResponse, error) {
	return a.answer, nil
}

func TestLossesAreDeniedOnlyIfAllAreCounted(t *testing.T) {
	const denial = "No messages were lost"
	for want, answer := range map[string]*pb.ShowLossesResponse{
		denial:                    {},
		"The disk of n2 was lost": {LostDisks: []*pb.LostDisk{{Node: "n2", Sessions: 1, Time: timestamppb.Now()}}},
		"n2 did not respond":      {MissingNodes: []string{"n2"}},
		"n2 runs a version":       {MissingNodes: []string{"n2"}, OutdatedNodes: []string{"n2"}},
	} {
		v := enter(t, newConsole(lossAPI{&api{}, answer}, keyRing(), 1), "guest")
		for by := range lossKeys {
			if _, text := v.page("losses?by=" + by); !strings.Contains(text, want) || strings.Contains(text, denial) != (want == denial) {
				t.Errorf("by %s, want %q: %s", by, want, text)
			}
		}
	}
}
