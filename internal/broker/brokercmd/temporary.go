package brokercmd

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/spf13/cobra"

	"github.com/mqadmin/mqadmin/internal/broker"
	"github.com/mqadmin/mqadmin/internal/config"
)

// This file runs a node for the tests of other programs: console --temporary.

// The listeners of a temporary node.
const (
	mqttListener    = "listener.tcp.default"
	httpListener    = "listener.http.default"
	clusterListener = "listener.vmq.clustering"
)

func (c *command) consoleCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use: "console", Short: "Run the broker in the foreground", Args: noArgs,
		Long: "Run the broker in the foreground, until it gets SIGINT or SIGTERM.\n\n" +
			"With --temporary, the broker listens on free ports of 127.0.0.1, reads no configuration file, and\n" +
			"deletes its data when it stops. When it is ready, it prints its addresses as one line of JSON.\n" +
			"Several such brokers can run at once.",
		Example: "  " + c.name + " console --config broker.conf\n  " + c.name + " console --temporary",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if c.isTemporary {
				return c.runTemporary(cmd)
			}
			return c.console(cmd)
		},
	}
	cmd.Flags().BoolVar(&c.isTemporary, "temporary", false, "run a node for a test, and print its addresses as JSON")
	return cmd
}

func (c *command) runTemporary(cmd *cobra.Command) (err error) {
	// A file could name the seeds of a real cluster, and a directory could hold data that is still needed.
	if cmp.Or(c.config, c.dataDir, c.runDir, c.logDir) != "" {
		return &usageError{errors.New("--temporary cannot be combined with --config, --data-dir, --run-dir or --log-dir; " +
			"give settings as environment variables, such as BROKER_MAX_INFLIGHT_MESSAGES=100")}
	}
	dir, err := os.MkdirTemp("", "broker-")
	if err != nil {
		return fmt.Errorf("creating the directory of the temporary node: %w", err)
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	c.dataDir, c.runDir, c.logDir = dir, dir, dir
	return c.console(cmd)
}

// chooseFreePorts adds the listeners of a temporary node to the settings of the command line.
func chooseFreePorts(flags map[string]string) {
	for _, key := range []string{mqttListener, httpListener, clusterListener} {
		flags[key] = "127.0.0.1:0"
	}
}

// printAddresses writes the line from which a test learns where its node is. A reader that has gone does not need it.
func printAddresses(w io.Writer, cfg *config.Config, b *broker.Broker) {
	_ = json.NewEncoder(w).Encode(struct {
		MQTT    string `json:"mqtt"`
		HTTP    string `json:"http"`
		Socket  string `json:"socket"`
		DataDir string `json:"data_dir"`
	}{b.Listeners().FindAddress(mqttListener), b.Listeners().FindAddress(httpListener), cfg.String("admin.socket"), cfg.String("data_dir")})
}
