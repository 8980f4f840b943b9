package accesscmd

import (
	"context"
	"time"

	"github.com/spf13/cobra"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cli/command"
	"github.com/mqadmin/mqadmin/internal/cli/kv"
	"github.com/mqadmin/mqadmin/internal/cli/output"
)

// NewConsole returns the command "console".
func NewConsole(f *command.Factory) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "console",
		Short: "Print a link that logs you in to the web console",
		Long: "Prints a link that logs one browser in to the web console, with your name and role. Treat it like\n" +
			"a password. It works once, and expires after console.link_lifetime, which is five minutes by default.\n\n" +
			"The link and the login are valid only on the node that mqadmin is connected to, until that node\n" +
			"stops. With several addresses, that is the first node that answers. The console of any node shows\n" +
			"the whole cluster.\n\n" +
			"If you reach the node through a proxy, a tunnel or another port of a container, change the host and\n" +
			"port in the link, or set console.url on the node.",
		Example: "  mqadmin console",
		Args:    kv.NoWords,
		RunE:    func(cmd *cobra.Command, _ []string) error { return printConsoleLink(cmd.Context(), f) },
	}
	command.MarkChanging(cmd)
	command.MarkAnyOneNode(cmd)
	return cmd
}

func printConsoleLink(ctx context.Context, f *command.Factory) error {
	resp, err := command.Ask(ctx, f, pb.NewConsoleServiceClient, pb.ConsoleServiceClient.CreateConsoleLink, &pb.CreateConsoleLinkRequest{})
	if err != nil || f.DryRun {
		return f.PrintEffect("", resp.GetEffect(), err)
	}
	f.SetChanged(true)
	f.Note("note: the link works once, until %s", resp.GetExpiresAt().AsTime().Format(time.RFC3339))
	if f.OutputFormat() == output.CSV { // which omits messages
		return f.Summary("", command.Figure{Name: "url", Value: resp.GetUrl()})
	}
	return f.Done(resp.GetUrl())
}
