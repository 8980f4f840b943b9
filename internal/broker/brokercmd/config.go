package brokercmd

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"github.com/mqadmin/mqadmin/internal/broker"
	"github.com/mqadmin/mqadmin/internal/config"
)

func (c *command) configCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use: "config", Short: "Show and explain settings", Example: "  " + c.name + " config describe max_inflight_messages", Args: noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	cmd.AddCommand(c.generateCommand(), &cobra.Command{
		Use: "effective", Short: "Print every setting with its value; secrets are hidden", Example: "  " + c.name + " config effective", Args: noArgs,
		Long: "Print the settings that a broker would start with, as read from the configuration file, the\n" +
			"environment and the defaults. Secrets are hidden.\n\n" +
			"The output does not include changes made with \"mqadmin set\". To see the values that a running\n" +
			"broker uses, run \"mqadmin config show\".",
		RunE: func(cmd *cobra.Command, _ []string) error {
			cfg, err := c.load()
			if err != nil {
				return err
			}
			return cfg.Effective(cmd.OutOrStdout())
		},
	}, &cobra.Command{
		Use: "describe KEY...", Short: "Show the description, default and value of settings", Example: "  " + c.name + " config describe max_inflight_messages",
		Args: func(_ *cobra.Command, args []string) error {
			if len(args) == 0 {
				return &usageError{errors.New("the name of a setting is required, for example: config describe max_inflight_messages")}
			}
			return nil
		},
		ValidArgsFunction: func(*cobra.Command, []string, string) ([]string, cobra.ShellCompDirective) {
			return config.Keys(), cobra.ShellCompDirectiveNoFileComp
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			cfg, err := c.load()
			if err != nil {
				return err
			}
			for _, key := range args {
				text, err := cfg.Describe(key)
				if err != nil {
					return err
				}
				fmt.Fprintln(cmd.OutOrStdout(), text)
			}
			return nil
		},
	})
	return cmd
}

// configFile is the file in use: --config, BROKER_CONFIG, VerneMQ's own when
// called as vernemq, or the installed broker's unless a directory says that
// another one is meant. "" means none.
func (c *command) configFile() string {
	if c.config != "" || c.isTemporary {
		return c.config
	}
	for _, kv := range c.stdio.Environ {
		if v, ok := strings.CutPrefix(kv, "BROKER_CONFIG="); ok && v != "" {
			return v
		}
	}
	if c.name == "vernemq" && !c.isInImage() && !c.keepsInstalledConfig() {
		return vernemqConfig
	}
	if c.dataDir != "" || c.runDir != "" {
		return ""
	}
	if _, err := os.Stat(c.installed); err != nil && !errors.Is(err, fs.ErrPermission) {
		return ""
	}
	return c.installed
}

// keepsInstalledConfig reports whether the package mqadmin-vernemq has found the installed configuration in use, and has marked it.
func (c *command) keepsInstalledConfig() bool {
	_, err := os.Stat(c.installed + ".in-use")
	return err == nil
}

// load reads the configuration; nothing else happens.
func (c *command) load() (*config.Config, error) {
	flags := map[string]string{}
	for key, v := range map[string]string{"data_dir": c.dataDir, "run_dir": c.runDir, "log_dir": c.logDir} {
		if v != "" {
			flags[key] = v
		}
	}
	if c.isTemporary {
		chooseFreePorts(flags)
	}
	var environ []string
	for _, kv := range c.stdio.Environ {
		if !strings.HasPrefix(kv, "BROKER_CONFIG=") {
			environ = append(environ, kv)
		}
	}
	o := config.Options{Environ: environ, Flags: flags}
	if file := c.configFile(); file != "" {
		return config.Load(file, o)
	}
	return config.Default(o)
}

func (c *command) chkconfig(cmd *cobra.Command) error {
	cfg, err := c.load()
	if err != nil {
		return err
	}
	for _, w := range cfg.Warnings() {
		fmt.Fprintf(cmd.ErrOrStderr(), "warning: %v\n", w)
	}
	if err := broker.CheckConfig(cfg); err != nil {
		return err
	}
	for _, err := range broker.CheckPlugins(cfg) {
		if errors.Is(err, config.ErrConfig) {
			return err
		}
		fmt.Fprintf(cmd.ErrOrStderr(), "warning: %v\n", err)
	}
	for _, text := range broker.ListPluginWarnings(cfg) {
		fmt.Fprintf(cmd.ErrOrStderr(), "warning: %s\n", text)
	}
	for _, err := range broker.CheckMachine(cfg) {
		fmt.Fprintf(cmd.ErrOrStderr(), "warning: the broker would fail to start as this user on this machine: %v\n", err)
	}
	_, err = fmt.Fprintln(cmd.OutOrStdout(), "config is OK")
	return err
}
