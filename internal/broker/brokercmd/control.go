package brokercmd

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"github.com/spf13/cobra"

	"github.com/mqadmin/mqadmin/internal/broker/daemon"
	"github.com/mqadmin/mqadmin/internal/config"
)

func pidFile(cfg *config.Config) string {
	return filepath.Join(cfg.String("run_dir"), "broker.pid")
}

// startTimeout bounds how long `start` waits.
const startTimeout = 30 * time.Second

func (c *command) start(cmd *cobra.Command) error {
	cfg, err := c.load()
	if err != nil {
		return err
	}
	if pid, err := daemon.Ping(pidFile(cfg)); err == nil {
		return fmt.Errorf("the broker is already running (pid %d)", pid)
	}
	if daemon.HasService() {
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
	if err != nil {
		return err
	}
	timeout := cfg.Duration("shutdown_timeout") + 10*time.Second
	if daemon.HasService() {
		ctx, cancel := context.WithTimeout(cmd.Context(), timeout)
		defer cancel()
		err = daemon.StopService(ctx)
	} else {
		err = daemon.Stop(cmd.Context(), pidFile(cfg), timeout)
	}
	if err != nil {
		return err
	}
	_, err = fmt.Fprintln(cmd.OutOrStdout(), "ok")
	return err
}

func (c *command) restart(cmd *cobra.Command) error {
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
