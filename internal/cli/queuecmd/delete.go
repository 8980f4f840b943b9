package queuecmd

import (
	"fmt"
	"strconv"

	"github.com/spf13/cobra"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cli/command"
	"github.com/mqadmin/mqadmin/internal/cli/kv"
	"github.com/mqadmin/mqadmin/internal/cli/sessioncmd"
)

func newDelete(f *command.Factory) *cobra.Command {
	req := &pb.DeleteQueuedMessageRequest{}
	var position string
	cmd := &cobra.Command{
		Use:   "delete",
		Short: "Give up one message, even if it is in flight",
		Long: "Removes one message from a queue, for example one that crashes the client each time. The session is\n" +
			"kept. A job of a shared group becomes a dead letter, and any other message is counted in \"losses\n" +
			"show\". To find the message, use \"queue show client-id=<id> --position --state --payload\".",
		Example: "  mqadmin queue delete client-id=sensor-17 position=42",
		RunE: func(cmd *cobra.Command, _ []string) (err error) {
			if req.Position, err = strconv.ParseUint(position, 10, 64); err != nil {
				return command.Usage(`position must be a number from "queue show --position"`)
			}
			if err := f.Confirm(fmt.Sprintf("One message will be removed from the queue of %q. Continue?", req.GetClientId())); err != nil {
				return err
			}
			resp, err := command.Ask(cmd.Context(), f, pb.NewQueueServiceClient, pb.QueueServiceClient.DeleteQueuedMessage, req)
			if effect := resp.GetEffect(); err == nil && effect != nil && !effect.GetChanged() {
				return f.Unchanged("Done", fmt.Sprintf("the queue has no message at position %d; in JSON, read it from position_str", req.GetPosition()))
			}
			return f.PrintEffect("Done", resp.GetEffect(), err)
		},
	}
	kv.Bind(cmd,
		kv.Arg{Key: "client-id", Usage: "MQTT client id", Value: &req.ClientId, Required: true, Bare: true, Search: sessioncmd.ClientIDs(f)},
		kv.Arg{Key: "position", Usage: "position of the message in the queue", Value: &position, Required: true},
		kv.Arg{Key: "mountpoint", Usage: "mountpoint of the client", Value: &req.Mountpoint})
	command.MarkDestructive(cmd)
	command.MarkHTTP(cmd, "client-id", "mountpoint", "position")
	return cmd
}
