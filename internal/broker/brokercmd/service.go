package brokercmd

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/mqadmin/mqadmin/internal/base/platform"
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
			args, err := c.serviceArgs()
			if err != nil {
				return err
			}
			if err := c.adoptService(args); err != nil {
				return err
			}
			cfg, err := c.load()
			if err != nil {
				return err
			}
			if err := daemon.Install(args, readStopTimeout(cfg)); err != nil {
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

// withService makes a command act on the Windows service if one is installed, unless a flag names another broker.
func (c *command) withService(run func(*cobra.Command) error) func(*cobra.Command) error {
	return func(cmd *cobra.Command) error {
		service, err := platform.QueryService()
		if errors.Is(err, platform.ErrNoService) {
			return run(cmd)
		}
		if err == nil && c.matchesService(service.Args) {
			err = c.adoptService(service.Args)
		}
		if err != nil {
			return err
		}
		return run(cmd)
	}
}

// matchesService reports whether each path that the user gave is also in the arguments of the service.
func (c *command) matchesService(args []string) bool {
	var service command
	if service.parseFlags(args) != nil {
		return true // adoptService reports it
	}
	config := c.configFile()
	if c.config == "" && config == c.installed {
		config = ""
	}
	for _, p := range [][2]string{{config, service.config}, {c.dataDir, service.dataDir}, {c.runDir, service.runDir}, {c.logDir, service.logDir}} {
		if given, own := p[0], p[1]; given != "" && !isSamePath(given, own) {
			return false
		}
	}
	return true
}

// isSamePath also compares paths that do not exist yet, as Windows would.
func isSamePath(given, absolute string) bool {
	a, errA := os.Stat(given)
	b, errB := os.Stat(absolute)
	if errA == nil && errB == nil {
		return os.SameFile(a, b)
	}
	path, err := filepath.Abs(given)
	return err == nil && strings.EqualFold(path, absolute)
}

// adoptService makes this command see the same configuration as a service with these arguments.
func (c *command) adoptService(args []string) error {
	if err := c.parseFlags(args); err != nil {
		return fmt.Errorf("reading the arguments of the service %s: %w; register it again with \"broker install\"", daemon.ServiceName, err)
	}
	c.isForService = true
	return c.enterConfigDir()
}

func (c *command) parseFlags(args []string) error {
	flags := pflag.NewFlagSet("", pflag.ContinueOnError)
	c.bindFlags(flags)
	return flags.Parse(args)
}

// enterConfigDir makes the relative paths in the configuration file refer to its directory. Windows starts a service in System32.
func (c *command) enterConfigDir() error {
	if c.config == "" {
		return nil
	}
	if err := os.Chdir(filepath.Dir(c.config)); err != nil && !errors.Is(err, os.ErrNotExist) { // load names a missing file
		return fmt.Errorf("changing to the directory of the configuration file: %w", err)
	}
	return nil
}
