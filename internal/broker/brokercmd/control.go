package brokercmd

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"runtime"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/status"

	"github.com/mqadmin/mqadmin/api/client"
	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/broker/daemon"
	"github.com/mqadmin/mqadmin/internal/config"
)

func pidFile(cfg *config.Config) string {
	return filepath.Join(cfg.String("run_dir"), "broker.pid")
}

// startTimeout bounds how long `start` waits.
const startTimeout = 30 * time.Second

// startUnlessRunning succeeds for a running broker, so that a script can be repeated. "vernemq start" fails as in VerneMQ.
func (c *command) startUnlessRunning(cmd *cobra.Command) error {
	err := c.start(cmd)
	if errors.Is(err, errStarted) && c.name != "vernemq" {
		_, err = fmt.Fprintln(cmd.OutOrStdout(), err)
	}
	return err
}

var errStarted = errors.New("the broker is already running")

func (c *command) start(cmd *cobra.Command) error {
	cfg, err := c.load()
	if err != nil {
		return err
	}
	if pid, err := daemon.Ping(pidFile(cfg)); err == nil {
		return fmt.Errorf("%w (pid %d)", errStarted, pid)
	}
	if c.isForService {
		return startService(cmd)
	}
	_, message, err := daemon.Start(cmd.Context(), daemon.StartOptions{Args: c.childArgs(), Env: c.childEnv(), Timeout: startTimeout})
	if err != nil {
		return err
	}
	_, err = fmt.Fprintln(cmd.OutOrStdout(), message)
	return err
}

// startService starts the service of Windows.
func startService(cmd *cobra.Command) error {
	ctx, cancel := context.WithTimeout(cmd.Context(), startTimeout)
	defer cancel()
	if err := daemon.StartService(ctx); err != nil {
		return err
	}
	_, err := fmt.Fprintf(cmd.OutOrStdout(), "the service %s is running\n", daemon.ServiceName)
	return err
}

// childArgs repeats this invocation's flags for the process in the background.
func (c *command) childArgs() []string {
	args := []string{"console"}
	for flag, v := range map[string]string{"--config": c.configFile(), "--data-dir": c.dataDir, "--run-dir": c.runDir, "--log-dir": c.logDir} {
		if v != "" {
			args = append(args, flag, v)
		}
	}
	return args
}

func (c *command) childEnv() []string { return c.stdio.Environ }

func (c *command) stop(cmd *cobra.Command) error {
	cfg, err := c.load()
	if c.isForService {
		err = stopService(cmd.Context(), cfg)
	} else if err == nil {
		err = stopProcess(cmd.Context(), cfg)
	}
	if err != nil {
		return err
	}
	_, err = fmt.Fprintln(cmd.OutOrStdout(), "ok")
	return err
}

// defaultStopTimeout bounds how long `stop` waits if it cannot read shutdown_timeout.
const defaultStopTimeout = time.Minute

// stopService stops the service of Windows. cfg is nil if its configuration has a mistake.
func stopService(ctx context.Context, cfg *config.Config) error {
	timeout := defaultStopTimeout
	if cfg != nil {
		timeout = readStopTimeout(cfg)
	}
	limited, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	if err := daemon.StopService(limited); err != nil || cfg == nil {
		return err
	}
	if err := stopProcess(ctx, cfg); !errors.Is(err, daemon.ErrNotRunning) { // "broker console" may run in place of the service
		return err
	}
	return nil
}

// stopProcess stops the broker of the pid file. Windows has no signal for that, so there it uses the admin API.
func stopProcess(ctx context.Context, cfg *config.Config) error {
	timeout := readStopTimeout(cfg)
	if runtime.GOOS != "windows" {
		return daemon.Stop(ctx, pidFile(cfg), timeout)
	}
	return daemon.StopWith(ctx, pidFile(cfg), timeout, func(pid int) error {
		ctx, cancel := context.WithTimeout(ctx, timeout)
		defer cancel()
		conn, err := client.Dial(ctx, client.Config{Socket: cfg.String("admin.socket")})
		if err == nil {
			defer func() { _ = conn.Close() }()
			_, err = pb.NewNodeServiceClient(conn).StopNode(ctx, &pb.StopNodeRequest{})
		}
		if err != nil {
			return fmt.Errorf("could not ask process %d to stop: %s; press Ctrl+C in its console", pid, status.Convert(err).Message())
		}
		return nil
	})
}

func (c *command) restart(cmd *cobra.Command) error {
	if runtime.GOOS == "windows" && !c.isForService {
		return errors.New("on Windows, only the service can be restarted; use \"broker stop\" and \"broker console\"")
	}
	if err := c.stop(cmd); err != nil && !errors.Is(err, daemon.ErrNotRunning) {
		return err
	}
	return c.start(cmd)
}

func (c *command) ping(cmd *cobra.Command) error {
	cfg, err := c.load()
	if err != nil {
		return err
	}
	if _, err := daemon.Ping(pidFile(cfg)); err != nil {
		return fmt.Errorf("node %s does not respond to pings: %w", cfg.String("nodename"), err)
	}
	_, err = fmt.Fprintln(cmd.OutOrStdout(), "pong")
	return err
}
