package brokercmd

import (
	"fmt"
	"path/filepath"
	"runtime"

	"github.com/spf13/cobra"

	"github.com/mqadmin/mqadmin/internal/broker/daemon"
)

// serviceCommands returns the commands that register the broker as a service of Windows. On other
// systems they name the equivalent.
func (c *command) serviceCommands() []*cobra.Command {
	hidden := runtime.GOOS != "windows"
	return []*cobra.Command{{
		Use: "install", Short: "Register the broker as a Windows service", Args: noArgs, Hidden: hidden,
		Long: "Register the broker as a service that starts with Windows and uses the flags given here. After that,\n" +
			"\"broker start\" and \"broker stop\" control the service. Run this command as an administrator.",
		Example: "  " + c.name + " install --config broker.conf",
		RunE: func(cmd *cobra.Command, _ []string) error {
			cfg, err := c.load()
			if err != nil {
				return err
			}
			args, err := c.serviceArgs()
			if err != nil {
				return err
			}
			if err := daemon.Install(args, cfg.Duration("shutdown_timeout")+closeTimeout); err != nil {
				return err
			}
			_, err = fmt.Fprintf(cmd.OutOrStdout(), "the service %s is installed; start it with: %s start\n", daemon.ServiceName, c.name)
			return err
		},
	}, {
		Use: "uninstall", Short: "Stop and remove the Windows service", Args: noArgs, Hidden: hidden,
		Long:    "Stop and remove the service that \"broker install\" registered. The configuration and the data are kept.",
		Example: "  " + c.name + " uninstall",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := daemon.Uninstall(cmd.Context()); err != nil {
				return err
			}
			_, err := fmt.Fprintf(cmd.OutOrStdout(), "the service %s was removed\n", daemon.ServiceName)
			return err
		},
	}}
}

// serviceArgs are those of a process that Windows starts in a directory of its own: every path
// is absolute, and a broker without a configuration file keeps the data of this directory.
func (c *command) serviceArgs() ([]string, error) {
	config := c.configFile()
	data := c.dataDir
	if config == "" && data == "" {
		data = "data"
	}
	args := []string{"console"}
	for _, f := range []struct{ flag, path string }{{"--config", config}, {"--data-dir", data}, {"--run-dir", c.runDir}, {"--log-dir", c.logDir}} {
		if f.path == "" {
			continue
		}
		path, err := filepath.Abs(f.path)
		if err != nil {
			return nil, err
		}
		args = append(args, f.flag, path)
	}
	return args, nil
}
