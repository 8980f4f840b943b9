package accesscmd

import (
	"context"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/types/known/timestamppb"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cli/command"
	"github.com/mqadmin/mqadmin/internal/cli/kv"
	"github.com/mqadmin/mqadmin/internal/cli/output"
)

// NewBan returns the command "ban".
func NewBan(f *command.Factory) *cobra.Command {
	return command.NewGroup("ban", "Ban clients from connecting",
		"Bans clients by client id, user name or IP address. A ban applies on all nodes and survives\n"+
			"restarts. A ban lasts until it expires or you delete it.",
		"  mqadmin ban add client-id=alpha --for 2h\n  mqadmin ban show",
		newBanAdd(f), newBanDelete(f), newBanShow(f))
}

// banTarget names the clients of a ban.
type banTarget struct{ client, user, address, mountpoint string }

func (t *banTarget) args() []kv.Arg {
	return []kv.Arg{
		{Key: "client-id", Usage: "client id", Value: &t.client},
		{Key: "user", Usage: "user name", Value: &t.user},
		{Key: "address", Usage: "IP address, or a range such as 192.0.2.0/24", Value: &t.address},
		{Key: "mountpoint", Usage: "mountpoint of the client id or user", Value: &t.mountpoint},
	}
}

func (t *banTarget) check() error {
	given := 0
	for _, s := range []string{t.client, t.user, t.address} {
		if s != "" {
			given++
		}
	}
	switch {
	case given != 1:
		return command.Usage("give exactly one of client-id=, user= and address=")
	case t.address != "" && t.mountpoint != "":
		return command.Usage("mountpoint= cannot be used with address=")
	}
	return nil
}

type banOptions struct {
	banTarget
	reason   string
	duration time.Duration
}

func newBanAdd(f *command.Factory) *cobra.Command {
	var o banOptions
	cmd := &cobra.Command{
		Use:   "add",
		Short: "Ban clients and disconnect them",
		Long: "Disconnects the matching clients and refuses their connections until the ban expires or is deleted.\n" +
			"MQTT 5 clients get the reason code Banned, and MQTT 3 clients get Not authorized. If the client id,\n" +
			"user or address is already banned, the new ban replaces the old one.\n\n" +
			"The sessions and queued messages of banned clients are kept. To delete a session, use \"session\n" +
			"disconnect -c\". The wills of banned clients are not published.",
		Example: "  mqadmin ban add client-id=alpha --for 2h --reason=flood\n" +
			"  mqadmin ban add user=guest\n" +
			"  mqadmin ban add address=192.0.2.0/24 --for 24h",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := o.check(); err != nil {
				return err
			}
			if o.duration < 0 || o.duration == 0 && cmd.Flags().Changed("for") {
				return command.Usage("--for must be a positive duration, such as 2h")
			}
			return addBan(cmd.Context(), f, o)
		},
	}
	kv.Bind(cmd, append(o.args(), kv.Arg{Key: "reason", Usage: "a note for \"ban show\"; it is not sent to clients", Value: &o.reason})...)
	cmd.Flags().DurationVar(&o.duration, "for", 0, "duration of the ban (default: until it is deleted)")
	command.MarkDestructive(cmd)
	command.MarkHTTP(cmd, "address", "client-id", "for", "mountpoint", "reason", "user")
	return cmd
}

func addBan(ctx context.Context, f *command.Factory, o banOptions) error {
	if err := f.Confirm("Ban " + o.client + o.user + o.address + "? Matching clients will be disconnected."); err != nil {
		return err
	}
	req := &pb.AddBanRequest{ClientId: o.client, User: o.user, Address: o.address, Mountpoint: o.mountpoint, Reason: o.reason}
	if o.duration > 0 {
		req.ExpiresAt = timestamppb.New(time.Now().Add(o.duration))
	}
	resp, err := command.Ask(ctx, f, pb.NewBanServiceClient, pb.BanServiceClient.AddBan, req)
	if f.IO.ErrTTY || f.DryRun { // scripts rely on a silent success
		for _, w := range resp.GetWarnings() {
			f.Note("warning: %s", w)
		}
	}
	return f.PrintEffect("Done", resp.GetEffect(), err)
}

func newBanDelete(f *command.Factory) *cobra.Command {
	var t banTarget
	cmd := &cobra.Command{
		Use:     "delete",
		Short:   "Delete a ban",
		Long:    "Deletes a ban, so that the banned clients can connect again. Use the same arguments as for \"ban add\".",
		Example: "  mqadmin ban delete client-id=alpha\n  mqadmin ban delete address=192.0.2.0/24",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := t.check(); err != nil {
				return err
			}
			return command.Do(cmd.Context(), f, "Done", pb.NewBanServiceClient, pb.BanServiceClient.DeleteBan,
				&pb.DeleteBanRequest{ClientId: t.client, User: t.user, Address: t.address, Mountpoint: t.mountpoint})
		},
	}
	kv.Bind(cmd, t.args()...)
	command.MarkChanging(cmd)
	command.MarkHTTP(cmd, "address", "client-id", "mountpoint", "user")
	return cmd
}

func newBanShow(f *command.Factory) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "show",
		Short:   "List active bans",
		Long:    "Lists the bans of the whole cluster and their expiry times. Use --wide to see who added each ban.",
		Example: "  mqadmin ban show",
		Args:    kv.NoWords,
		RunE:    func(cmd *cobra.Command, _ []string) error { return showBans(cmd.Context(), f) },
	}
	command.MarkReading(cmd)
	command.MarkWide(cmd, "mountpoint", "created_at", "created_by", "owner")
	command.MarkHTTP(cmd)
	return cmd
}

func showBans(ctx context.Context, f *command.Factory) error {
	resp, err := command.Ask(ctx, f, pb.NewBanServiceClient, pb.BanServiceClient.ShowBans, &pb.ShowBansRequest{})
	if err != nil {
		return err
	}
	t := f.Table("client_id", "user", "address", "mountpoint", "reason", "expires_at", "created_at", "created_by", "owner")
	for _, b := range resp.GetBans() {
		if err := t.Row(output.OrNone(b.GetClientId()), output.OrNone(b.GetUser()), output.OrNone(b.GetAddress()), b.GetMountpoint(),
			output.OrNone(b.GetReason()), output.Time(b.GetExpiresAt()),
			output.Time(b.GetCreatedAt()), output.OrNone(b.GetCreatedBy()), output.OrNone(b.GetOwner())); err != nil {
			return err
		}
	}
	return f.CloseTable(t, "there are no bans")
}
