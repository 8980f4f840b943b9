package brokercmd

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"github.com/spf13/cobra"

	"github.com/mqadmin/mqadmin/internal/broker/daemon"
	"github.com/mqadmin/mqadmin/internal/config"
	"github.com/mqadmin/mqadmin/internal/plugin/authfile"
)

// imageCommand is the command of VerneMQ's container images.
const imageCommand = "start_vernemq"

// isInImage reports whether this is our container image, whose own file reads VerneMQ's.
func (c *command) isInImage() bool {
	target, _ := os.Readlink(filepath.Dir(vernemqConfig))
	_, err := os.Stat(c.installed)
	return target == "/vernemq/etc" && err == nil
}

// translate turns the command lines of VerneMQ's scripts and container images into
// those of this program: vmq-passwd is a program of its own there, start_vernemq is the
// command of the images, and console takes flags of the Erlang system.
func (c *command) translate(args []string) []string {
	if c.name == "vmq-passwd" {
		c.name = "broker"
		return append([]string{"passwd"}, args...)
	}
	if c.name == imageCommand {
		c.name, args = "broker", append([]string{"console"}, args...)
	} else if len(args) > 0 && filepath.Base(args[0]) == imageCommand {
		args = append([]string{"console"}, args[1:]...)
	}
	if !slices.Contains(args, "console") {
		return args
	}
	return slices.DeleteFunc(slices.Clone(args), func(a string) bool { return a == "-noshell" || a == "-noinput" })
}

func (c *command) getpid(cmd *cobra.Command) error {
	cfg, err := c.load()
	if err != nil {
		return err
	}
	pid, err := daemon.Ping(pidFile(cfg))
	if err != nil {
		return err
	}
	_, err = fmt.Fprintln(cmd.OutOrStdout(), pid)
	return err
}

// generateCommand is for scripts that search standard error for the word error before
// they start VerneMQ: warnings, which may name log.error.file, go to standard output.
func (c *command) generateCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use: "generate", Short: "Check the configuration, as chkconfig does", Args: noArgs,
		Long: "Check the configuration, like the command \"broker chkconfig\". In VerneMQ this command also generates\n" +
			"files for the Erlang runtime, which this broker does not need.",
		Example: "  " + c.name + " config generate",
		RunE: func(cmd *cobra.Command, _ []string) error {
			cmd.SetErr(cmd.OutOrStdout())
			return c.chkconfig(cmd)
		},
	}
	cmd.Flags().StringP("log-level", "l", "", "ignored; accepted for compatibility with VerneMQ")
	return cmd
}

// addDockerUsers writes the users from environment variables into the password file, as VerneMQ's images do at each start.
func addDockerUsers(cfg *config.Config, environ []string) error {
	users := config.DockerUsers(environ)
	if len(users) == 0 || cfg.LocalOnly() {
		return nil
	}
	if !cfg.Flag("plugins.vmq_passwd") {
		return errors.New("plugins.vmq_passwd is off; turn it on, or remove the variables")
	}
	path := cfg.String("vmq_passwd.password_file")
	file := authfile.NewPasswordFile(path)
	data, err := os.ReadFile(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		err = os.MkdirAll(filepath.Dir(path), 0o755)
	case err == nil:
		file, err = authfile.ParsePasswordFile(path, data)
	}
	if err != nil {
		return err
	}
	for _, name := range slices.Sorted(maps.Keys(users)) {
		if err := file.Set(name, []byte(users[name]), authfile.HashOptions{}); err != nil {
			return err
		}
	}
	return replaceFile(path, file.Bytes())
}
