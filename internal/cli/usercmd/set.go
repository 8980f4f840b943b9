package usercmd

import (
	"context"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cli/command"
	"github.com/mqadmin/mqadmin/internal/cli/kv"
)

func clientIDArg(pattern *string, required bool) kv.Arg {
	return kv.Arg{Key: "client-id", Usage: "client ids that the user may use; * stands for any text", Value: pattern, Required: required}
}

func newSet(f *command.Factory) *cobra.Command {
	req := &pb.SetUserRequest{}
	cmd := &cobra.Command{
		Use:   "set",
		Short: "Limit the client ids of a user",
		Long: "Sets the client ids that a user may connect with. In the pattern, * stands for any text, so * alone\n" +
			"removes the limit. Clients that are already connected stay connected. The pattern does not keep\n" +
			"other users from these ids; for that, turn on the setting reserve_sessions.",
		Example: "  mqadmin user set name=ann 'client-id=ann-*'",
		RunE: func(cmd *cobra.Command, _ []string) error {
			return change(cmd.Context(), f, pb.UserServiceClient.SetUser, req)
		},
	}
	kv.Bind(cmd, nameArg(f, &req.Name, true), clientIDArg(&req.ClientId, true))
	command.MarkChanging(cmd)
	command.MarkHTTP(cmd, "client-id", "name")
	return cmd
}

// checkPatternSupport fails on an older node, which would add the user and ignore the pattern. Such a node lacks SetUser.
func checkPatternSupport(ctx context.Context, f *command.Factory, req *pb.AddUserRequest) error {
	probe := &pb.SetUserRequest{Name: req.GetName(), ClientId: req.GetClientId(), DryRun: true}
	_, err := command.Ask(command.Unrecorded(ctx), f, pb.NewUserServiceClient, pb.UserServiceClient.SetUser, probe)
	if status.Code(err) == codes.NotFound {
		return nil
	}
	return err
}
