package cli

import (
	"bytes"
	"encoding/json"
	"regexp"
	"slices"
	"strings"
	"testing"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cli/command"
	"github.com/mqadmin/mqadmin/internal/test/clitest"
)

// checkAPIFormat runs an example with --format api and expects one JSON object with keys in snake_case.
func checkAPIFormat(t *testing.T, f *command.Factory, words []string) {
	t.Helper()
	hasOwnOutput := func(w string) bool {
		return slices.Contains([]string{"help", "--help", "trace", "topic=plant/#", "--follow", "--jq", "--no-headers"}, w)
	}
	if slices.ContainsFunc(words, hasOwnOutput) {
		return
	}
	if err := f.SaveProfiles(&command.Profiles{Current: "prod", Contexts: map[string]command.Profile{"prod": {Socket: "/s"}}}); err != nil {
		t.Fatal(err)
	}
	streams := f.IO
	defer func() { f.IO = streams }()
	var out, notes bytes.Buffer
	f.Globals, f.IO.Out, f.IO.Err = command.Globals{}, &out, &notes
	code := execute(t.Context(), f, append(slices.Clone(words), "--format=api"))
	var result map[string]any
	if err := json.Unmarshal(out.Bytes(), &result); code != 0 || err != nil || result == nil {
		t.Errorf("%v --format api: exit %d, %v: %s%s", words, code, err, &out, &notes)
	}
	if key := regexp.MustCompile(`[{,]"[^"]*[^"a-z0-9_][^"]*":`).Find(out.Bytes()); key != nil {
		t.Errorf("%v --format api: the key %s is not in snake_case", words, key)
	}
}

func TestAPIFormatJoinsPages(t *testing.T) {
	f, out, notes := clitest.Factory(t, &clitest.API{ShowSessionsFunc: func(req *pb.ShowSessionsRequest, send func(*pb.ShowSessionsResponse)) error {
		before := uint64(len(req.GetPageToken()))
		summary := &pb.ShowSessionsSummary{Shown: 1, Before: before, Total: 3, Skipped: 1}
		if before < 2 {
			summary.NextPageToken = req.GetPageToken() + "x"
		}
		row := &pb.SessionRow{ClientId: new("c" + req.GetPageToken()), OfflineSince: new(int64(1700000000250))}
		send(&pb.ShowSessionsResponse{Rows: []*pb.SessionRow{row}})
		send(&pb.ShowSessionsResponse{Summary: summary})
		return nil
	}})
	const query = `[[.rows[].client_id], .rows[0].offline_since, .truncated, (.summary | .before, .shown, .skipped, .next_page_token)]`
	for flags, want := range map[string]string{
		"--all":                `[["c","cx","cxx"],"2023-11-14T22:13:20.250Z",false,0,3,3,""]`,
		"--limit=2":            `[["c","cx"],"2023-11-14T22:13:20.250Z",true,0,2,2,"xx"]`,
		"--all --page-token=x": `[["cx","cxx"],"2023-11-14T22:13:20.250Z",false,1,2,2,""]`,
	} {
		out.Reset()
		code := execute(t.Context(), f, append([]string{"session", "show", "--jq", query}, strings.Fields(flags)...))
		if code != 0 || out.String() != want+"\n" {
			t.Errorf("%s: exit %d, got %swant %s\n%s", flags, code, out, want, notes)
		}
	}
}
