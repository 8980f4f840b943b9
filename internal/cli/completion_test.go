package cli

import (
	"bytes"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/test/clitest"
)

// TestNoCompletionOffersCommands calls the completion of every word and flag
// against a broker where everything has two names, and one of them is a command.
func TestNoCompletionOffersCommands(t *testing.T) {
	const evil, fine = "$(touch ran)", "fine"
	f, _, _ := clitest.Factory(t, &clitest.API{
		ShowClusterFunc: func(*pb.ShowClusterRequest) (*pb.ShowClusterResponse, error) {
			return &pb.ShowClusterResponse{Members: []*pb.Member{{Node: evil}, {Node: fine}}}, nil
		},
		ShowSessionsFunc: func(_ *pb.ShowSessionsRequest, send func(*pb.ShowSessionsResponse)) error {
			send(&pb.ShowSessionsResponse{Rows: []*pb.SessionRow{{ClientId: new(evil)}, {ClientId: new(fine)}}, Summary: &pb.ShowSessionsSummary{}})
			return nil
		},
		ShowRetainedFunc: func(_ *pb.ShowRetainedRequest, send func(*pb.ShowRetainedResponse)) error {
			send(&pb.ShowRetainedResponse{Rows: []*pb.RetainedRow{{Topic: new(evil)}, {Topic: new(fine)}}, Summary: &pb.ShowRetainedSummary{}})
			return nil
		},
		ShowAPIKeysFunc: func(*pb.ShowApiKeysRequest) (*pb.ShowApiKeysResponse, error) {
			return &pb.ShowApiKeysResponse{Keys: []*pb.ApiKey{{Id: evil}, {Id: fine}}}, nil
		},
		BrokerAPI: clitest.BrokerAPI{
			ShowSettingsFunc: func(*pb.ShowSettingsRequest) (*pb.ShowSettingsResponse, error) {
				return &pb.ShowSettingsResponse{Nodes: []*pb.NodeSettings{{Settings: []*pb.Setting{
					{Key: evil, Runtime: true, App: evil}, {Key: fine, Runtime: true, App: fine, Words: []string{evil, fine}},
				}}}}, nil
			},
			ShowListenersFunc: func(*pb.ShowListenersRequest) (*pb.ShowListenersResponse, error) {
				return &pb.ShowListenersResponse{Listeners: []*pb.Listener{{Address: evil}, {Address: fine}}}, nil
			},
			ShowPluginsFunc: func(*pb.ShowPluginsRequest) (*pb.ShowPluginsResponse, error) {
				return &pb.ShowPluginsResponse{Plugins: []*pb.Plugin{{Plugin: evil}, {Plugin: fine}}}, nil
			},
			ShowLoggersFunc: func(*pb.ShowLoggersRequest) (*pb.ShowLoggersResponse, error) {
				return &pb.ShowLoggersResponse{Loggers: []*pb.LogHandler{{Logger: evil, Level: "info"}, {Logger: fine, Level: "info"}}}, nil
			},
		},
	})
	offered := 0
	check := func(path string, complete cobra.CompletionFunc, c *cobra.Command, typed string) {
		c.SetContext(t.Context())
		got, _ := complete(c, nil, typed)
		if slices.ContainsFunc(got, func(s string) bool { return strings.Contains(s, "$") }) {
			t.Errorf("%s %s: %q", path, typed, got)
		}
		if slices.ContainsFunc(got, func(s string) bool { return strings.Contains(s, fine) }) {
			offered++
		}
	}
	walk(newRoot(f), func(c *cobra.Command) {
		c.LocalFlags().VisitAll(func(fl *pflag.Flag) {
			if complete, ok := c.GetFlagCompletionFunc(fl.Name); ok {
				check(c.CommandPath()+" --"+fl.Name, complete, c, "")
			}
			if c.ValidArgsFunction != nil {
				check(c.CommandPath(), c.ValidArgsFunction, c, fl.Name+"=")
			}
		})
		if c.ValidArgsFunction != nil {
			check(c.CommandPath(), c.ValidArgsFunction, c, "")
			check(c.CommandPath(), c.ValidArgsFunction, c, fine+"=")
		}
	})
	if offered < 30 {
		t.Errorf("only %d completions offered the name that is none", offered)
	}
}

// TestCompletionScriptsAreMended finds out when cobra's scripts change.
func TestCompletionScriptsAreMended(t *testing.T) {
	for shell, guard := range noCompletion {
		f, out, _ := clitest.Factory(t, &clitest.API{})
		if code := execute(t.Context(), f, []string{"completion", shell}); code != 0 {
			t.Fatalf("%s: exit %d", shell, code)
		}
		if !bytes.Contains(out.Bytes(), []byte(guard[1]+guard[0])) || bytes.Contains(out.Bytes(), []byte("'-.*='")) {
			t.Errorf("%s: the script of this cobra is another one", shell)
		}
	}
}
