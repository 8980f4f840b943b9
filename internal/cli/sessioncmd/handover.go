package sessioncmd

import (
	"github.com/spf13/cobra"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cli/command"
	"github.com/mqadmin/mqadmin/internal/cli/kv"
)

func newHandOver(f *command.Factory) *cobra.Command {
	req := &pb.HandOverSessionRequest{}
	cmd := &cobra.Command{
		Use:   "hand-over",
		Short: "Give a session and its messages to another user",
		Long: "Reserves a durable session for another user, and disconnects its client, which publishes its will.\n" +
			"Use this command when a device gets a new user name, and is refused because its session belongs to\n" +
			"the old one. When the new user connects, it gets the subscriptions and the messages that its\n" +
			"permissions allow. The command cannot check that the user exists, so repeat it after a typo.",
		Example: "  mqadmin session hand-over client-id=sensor-17 user=bob",
		RunE: func(cmd *cobra.Command, _ []string) error {
			return command.Do(cmd.Context(), f, "Done", pb.NewSessionServiceClient, pb.SessionServiceClient.HandOverSession, req)
		},
	}
	kv.Bind(cmd,
		kv.Arg{Key: "client-id", Usage: "MQTT client id", Value: &req.ClientId, Required: true, Bare: true, Search: ClientIDs(f)},
		kv.Arg{Key: "user", Usage: "name of the user who gets the session", Value: &req.User, Required: true})
	cmd.Flags().StringVarP(&req.Mountpoint, "mountpoint", "m", "", "mountpoint of the client")
	command.MarkDestructive(cmd)
	command.MarkHTTP(cmd, "client-id", "mountpoint", "user")
	return cmd
}
