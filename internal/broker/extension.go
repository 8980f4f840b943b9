package broker

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"time"

	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/engine/listener"
	"github.com/mqadmin/mqadmin/internal/engine/session"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

// This file connects a Broker to the program that embeds it, through package embedded.

// extensionName is the name under which mqadmin plugin show lists an Extension.
const extensionName = "embedded"

// Extension is the part of a program that outlives each Broker, of which there is another one after ErrReopen.
type Extension interface {
	// Hooks returns the plugin of the program.
	Hooks() hook.Interceptor
	// OnServing is called when a Broker has opened its listeners. An error ends Run.
	OnServing(b *Broker) error
	// HasSubscriptions reports whether a planned stop has to call CloseSubscriptions, which returns when the handlers of the
	// program have stopped, or when ctx ends.
	HasSubscriptions() bool
	CloseSubscriptions(ctx context.Context)
	// OnStop is called when the connections have ended. It returns when the program does not use the Broker any more.
	OnStop()
}

// Program is an Extension for the command console.
type Program interface {
	Extension
	// Open is called before the first Broker, and Close after the last one or after an error of Open.
	Open(log *slog.Logger) error
	Close() error
}

// attachExtension makes the hooks of the program the first plugin.
func (b *Broker) attachExtension() error {
	if b.extension == nil {
		return nil
	}
	return b.hooks.Attach(extensionName, b.extension.Hooks())
}

// finishInline lets the subscriptions of the program outlast its clients, so that they get all acknowledged messages.
func (b *Broker) finishInline(ctx context.Context, limit time.Duration) {
	willReopen := b.runState.isDamaged.Load()
	if b.extension == nil || willReopen || !b.extension.HasSubscriptions() {
		return
	}
	finishing, cancel := context.WithTimeout(ctx, b.finishTimeout())
	defer cancel()
	b.sessions.Finish(finishing, session.ClientConns, shutdownReason, "")
	handling, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	b.extension.CloseSubscriptions(handling)
}

// RefreshExtension must be called when the hook.Interests of the Extension have changed.
func (b *Broker) RefreshExtension() { b.hooks.Refresh(extensionName) }

// ClusterAddress returns the address by which other nodes reach this one.
func (b *Broker) ClusterAddress() string { return b.address }

// ShutdownTimeout returns the setting shutdown_timeout.
func (b *Broker) ShutdownTimeout() time.Duration { return b.cfg.Duration("shutdown_timeout") }

// ErrAborted is the result of Run after Abort.
var ErrAborted = errors.New("the node was aborted")

// Abort closes the sockets of all clients, and makes Run return without the steps of a planned stop.
func (b *Broker) Abort() {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	_ = b.listeners.Close(ctx)  // Run waits for the connections
	b.runState.fail(ErrAborted) // only now, or the clients could get a DISCONNECT
}

// newTransport describes a connection for the hooks of the program.
func newTransport(conn net.Conn, info *listener.Info) *hook.Transport {
	if nc, source := listener.FindAdopted(conn); nc != nil {
		return &hook.Transport{Conn: nc, Listener: source, IsAdopted: true}
	}
	t := &hook.Transport{Listener: info.Key.String()}
	t.Conn = listener.Expose(conn, func() { t.Disconnect(packet.AdministrativeAction, "") })
	return t
}
