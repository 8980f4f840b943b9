package brokercmd

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/status"

	"github.com/mqadmin/mqadmin/api/client"
	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/broker"
	"github.com/mqadmin/mqadmin/internal/broker/daemon"
)

// reloadTimeout bounds how long `reload` waits for the broker.
const reloadTimeout = time.Minute

// reloadOnSignal reloads the broker's files at each signal, until ctx ends.
func reloadOnSignal(ctx context.Context, signals <-chan os.Signal, b *broker.Broker, notify *daemon.Notifier) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-signals:
			done := notify.Reloading()
			b.Reload()
			done()
		}
	}
}

// reload makes the running broker reload its files, and fails if it cannot use one of them. Unlike mqadmin, it finds the
// admin socket in the configuration, so a service manager can run it wherever the socket is.
func (c *command) reload(cmd *cobra.Command) error {
	cfg, err := c.load()
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(cmd.Context(), reloadTimeout)
	defer cancel()
	conn, err := client.Dial(ctx, client.Config{Socket: cfg.String("admin.socket")})
	if err != nil {
		return fmt.Errorf("connecting to the broker: %w", err)
	}
	defer func() { _ = conn.Close() }()
	resp, err := pb.NewConfigServiceClient(conn).ReloadConfig(ctx, &pb.ReloadConfigRequest{})
	if err != nil {
		return errors.New("reloading the configuration: " + status.Convert(err).Message())
	}
	for _, d := range resp.GetPending() {
		switch d.GetNeeds() {
		case "restart":
			fmt.Fprintf(cmd.ErrOrStderr(), "warning: the broker must be restarted to apply %s\n", d.GetKey())
		case "cookie rotate":
			fmt.Fprintf(cmd.ErrOrStderr(), "warning: to apply %s, change it on all nodes and run: mqadmin cookie rotate\n", d.GetKey())
		}
	}
	if resp.GetFileError() != "" {
		return errors.New("some files could not be reloaded, so their previous contents stay in use: " + resp.GetFileError())
	}
	_, err = fmt.Fprintln(cmd.OutOrStdout(), "ok")
	return err
}
