package accesscmd

import (
	"context"

	"github.com/spf13/cobra"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cli/command"
	"github.com/mqadmin/mqadmin/internal/cli/kv"
)

// NewCookie returns the command "cookie".
func NewCookie(f *command.Factory) *cobra.Command {
	return command.NewGroup("cookie", "Change the secret that the nodes share",
		"The cookie is the setting distributed_cookie. Nodes accept each other only if they have the same one.",
		"  mqadmin cookie rotate",
		newCookieRotate(f))
}

func newCookieRotate(f *command.Factory) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "rotate",
		Short: "Switch all nodes to the cookie in their files, without a restart",
		Long: "Makes all nodes use the distributed_cookie that is now in their configuration, and refuse the\n" +
			"previous one. Clients and the links between the nodes stay connected. Console users must log in again.\n\n" +
			"First write the same new cookie into the file of every node, for example the output of\n" +
			"\"openssl rand -hex 32\". Then run this command once. It changes nothing unless all nodes are running,\n" +
			"and all files have the same cookie of at least 16 characters. If it is interrupted, run it again.\n\n" +
			"The command also reconnects a node that was restarted with another cookie. Correct the files, and\n" +
			"run the command on a node whose file you have changed since its start.",
		Example: "  mqadmin cookie rotate --dry-run\n  mqadmin cookie rotate",
		Args:    kv.NoWords,
		RunE:    func(cmd *cobra.Command, _ []string) error { return rotateCookie(cmd.Context(), f) },
	}
	command.MarkChanging(cmd)
	command.MarkHTTP(cmd)
	return cmd
}

func rotateCookie(ctx context.Context, f *command.Factory) error {
	resp, err := command.Ask(ctx, f, pb.NewCookieServiceClient, pb.CookieServiceClient.RotateCookie, &pb.RotateCookieRequest{})
	if err == nil && !resp.GetEffect().GetChanged() {
		return f.Unchanged("The cookie is unchanged", "all nodes already use the cookie in their configuration ("+resp.GetSource()+
			"); write a new one there on every node, then repeat the command")
	}
	return f.PrintEffect("All nodes use the new cookie, and refuse the previous one", resp.GetEffect(), err)
}
