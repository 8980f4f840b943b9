// Package listenercmd implements the commands that start, stop and list listeners.
package listenercmd

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cli/command"
	"github.com/mqadmin/mqadmin/internal/cli/kv"
)

// New returns the command "listener".
func New(f *command.Factory) *cobra.Command {
	return command.NewGroup("listener", "Start, stop and list listeners",
		"A listener is an address on which the broker accepts connections. Changes made with these commands\n"+
			"last until the broker stops. To make a change permanent, edit the configuration file.",
		"  mqadmin listener show",
		newShow(f), newStart(f), newStop(f), newRestart(f), newDelete(f))
}

// place identifies a listener by its address and port.
type place struct{ address, port string }

// args returns the keys that select an existing listener.
func (p *place) args(f *command.Factory) []kv.Arg {
	all := func(pick func(*pb.Listener) string) func(context.Context) []string {
		return func(ctx context.Context) []string {
			var out []string
			for _, l := range list(ctx, f) {
				if v := pick(l); !slices.Contains(out, v) {
					out = append(out, v)
				}
			}
			return out
		}
	}
	return []kv.Arg{
		{Key: "address", Usage: "IP address, or local:/path for a Unix socket", Value: &p.address, Required: true, Complete: all((*pb.Listener).GetAddress)},
		{Key: "port", Usage: "port number; omit it for a Unix socket", Value: &p.port, Complete: all(func(l *pb.Listener) string {
			return strconv.FormatUint(uint64(l.GetPort()), 10)
		})},
	}
}

// list asks for the listeners, for completion.
func list(ctx context.Context, f *command.Factory) []*pb.Listener {
	resp := command.Peek(ctx, f, pb.NewListenerServiceClient, pb.ListenerServiceClient.ShowListeners, &pb.ShowListenersRequest{})
	return resp.GetListeners()
}

// parse validates the address and port.
func (p *place) parse() (*pb.ListenerAddress, error) {
	unix := strings.HasPrefix(p.address, "local:/")
	if _, err := netip.ParseAddr(p.address); err != nil && !unix {
		return nil, command.Usage("address=%s is neither an IP address nor local:/path", p.address)
	}
	switch {
	case unix && p.port != "" && p.port != "0":
		return nil, command.Usage("a Unix socket has no port; omit port=")
	case unix:
		return &pb.ListenerAddress{Address: p.address}, nil
	case p.port == "":
		return nil, &kv.Error{Message: "port is missing"}
	}
	n, err := strconv.ParseUint(p.port, 10, 16)
	if err != nil || n == 0 {
		return nil, command.Usage("port=%s is not a number from 1 to 65535", p.port)
	}
	return &pb.ListenerAddress{Address: p.address, Port: uint32(n)}, nil
}

// on describes a command that acts on an existing listener.
type on struct {
	use, short, long, example, question string
	kill                                bool // has -k
	call                                func(context.Context, *command.Factory, options) error
}

// closeTimeout replaces the default of --timeout for a command that waits while clients finish their messages in flight.
const closeTimeout = 2 * time.Minute

// options are the arguments of such a command.
type options struct {
	at   *pb.ListenerAddress
	kill bool
}

func (c on) command(f *command.Factory) *cobra.Command {
	var p place
	var o options
	cmd := &cobra.Command{
		Use: c.use, Short: c.short, Long: c.long, Example: c.example,
		RunE: func(cmd *cobra.Command, _ []string) (err error) {
			if o.at, err = p.parse(); err != nil {
				return err
			}
			if c.question != "" && (o.kill || !c.kill) {
				if err := f.Confirm(fmt.Sprintf(c.question, p.address+":"+p.port)); err != nil {
					return err
				}
				if !f.TimeoutSet {
					f.Timeout = closeTimeout
				}
			}
			return c.call(cmd.Context(), f, o)
		},
	}
	kv.Bind(cmd, p.args(f)...)
	if c.kill {
		cmd.Flags().BoolVarP(&o.kill, "kill_sessions", "k", false, "also disconnect the listener's clients")
		command.MarkHTTP(cmd, "kill_sessions")
	}
	command.MarkPerDataNode(cmd)
	if c.question != "" {
		command.MarkDestructive(cmd)
	}
	command.MarkChanging(cmd)
	command.MarkHTTP(cmd, "address", "port")
	return cmd
}

func newStop(f *command.Factory) *cobra.Command {
	return on{
		use: "stop", short: "Stop accepting new connections on a listener",
		long: "Suspends a listener, so that it accepts no new connections. Existing connections stay open. With -k,\n" +
			"the command also stops the listener, and disconnects each client when it has finished its messages\n" +
			"in flight. Use \"listener restart\" to resume the listener.",
		example:  "  mqadmin listener stop address=127.0.0.1 port=1883\n  mqadmin listener stop address=127.0.0.1 port=1883 -k",
		question: "All connections of the listener on %s will be closed. Continue?", kill: true,
		call: func(ctx context.Context, f *command.Factory, o options) error {
			return command.Do(ctx, f, "Done", pb.NewListenerServiceClient, pb.ListenerServiceClient.StopListener,
				&pb.StopListenerRequest{Address: o.at, KillSessions: o.kill})
		},
	}.command(f)
}

func newRestart(f *command.Factory) *cobra.Command {
	return on{
		use: "restart", short: "Resume a suspended or stopped listener",
		long: "Resumes a suspended or stopped listener with its previous options. The command has no effect on a\n" +
			"listener that is already running.",
		example: "  mqadmin listener restart address=127.0.0.1 port=1883",
		call: func(ctx context.Context, f *command.Factory, o options) error {
			return command.Do(ctx, f, "Done", pb.NewListenerServiceClient, pb.ListenerServiceClient.RestartListener, &pb.RestartListenerRequest{Address: o.at})
		},
	}.command(f)
}

func newDelete(f *command.Factory) *cobra.Command {
	return on{
		use: "delete", short: "Stop and remove a listener",
		long: "Closes a listener and its connections, as \"listener stop -k\" does, and removes the listener. You can\n" +
			"then start another listener on the same address. A listener that is defined in the configuration\n" +
			"file comes back when the broker restarts.",
		example:  "  mqadmin listener delete address=127.0.0.1 port=1883",
		question: "The listener on %s and all its connections will be closed. Continue?",
		call: func(ctx context.Context, f *command.Factory, o options) error {
			return command.Do(ctx, f, "Done", pb.NewListenerServiceClient, pb.ListenerServiceClient.DeleteListener, &pb.DeleteListenerRequest{Address: o.at})
		},
	}.command(f)
}
