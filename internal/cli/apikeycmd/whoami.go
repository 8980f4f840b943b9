package apikeycmd

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cli/command"
	"github.com/mqadmin/mqadmin/internal/cli/kv"
	"github.com/mqadmin/mqadmin/internal/cli/output"
)

// NewWhoami returns the command "whoami".
func NewWhoami(f *command.Factory) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "whoami",
		Short: "Show your name and role as the broker sees them",
		Long: "Prints your name and your role. The audit log records your commands under this name. If you use an\n" +
			"API key that expires, the command also prints the expiry time. The command exits with code 4 if the\n" +
			"broker rejects your credentials, or if you have no role.\n\n" +
			"The answer always comes from the node that mqadmin is connected to, because that node checks your\n" +
			"credentials. You cannot select a different node with --node.",
		Example: "  mqadmin whoami\n  mqadmin whoami --jq .caller_role",
		Args:    kv.NoWords,
		RunE:    func(cmd *cobra.Command, _ []string) error { return showIdentity(cmd.Context(), f) },
	}
	command.MarkReading(cmd)
	command.MarkHTTP(cmd)
	return cmd
}

func showIdentity(ctx context.Context, f *command.Factory) error {
	r, err := command.Ask(ctx, f, pb.NewIdentityServiceClient, pb.IdentityServiceClient.ShowIdentity, &pb.ShowIdentityRequest{})
	if err != nil {
		return err
	}
	text, expires := fmt.Sprintf("You are %s with the role %s on %s", r.GetCaller(), r.GetCallerRole(), r.GetNode()), r.GetKey().GetExpiresAt()
	if groups := r.GetKey().GetGroups(); len(groups) > 0 {
		text += "; the key may take the jobs of " + strings.Join(groups, ", ")
	}
	if topics := r.GetKey().GetTopics(); len(topics) > 0 {
		text += "; the key may publish jobs to " + strings.Join(topics, ", ")
	}
	if expires != nil {
		text += "; the key expires at " + utc(expires)
	}
	return f.Summary(text, command.Figure{Name: "caller", Value: r.GetCaller()}, command.Figure{Name: "role", Value: r.GetCallerRole()},
		command.Figure{Name: "node", Value: r.GetNode()}, command.Figure{Name: "expires_at", Value: output.Time(expires)})
}
