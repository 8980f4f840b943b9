package brokercmd

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/status"

	"github.com/mqadmin/mqadmin/api/client"
	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/base/platform"
	"github.com/mqadmin/mqadmin/internal/base/version"
	"github.com/mqadmin/mqadmin/internal/broker"
	"github.com/mqadmin/mqadmin/internal/broker/daemon"
	"github.com/mqadmin/mqadmin/internal/config"
	"github.com/mqadmin/mqadmin/internal/observe/logging"
)

// console runs the broker in this process. A child of `start` comes here too.
func (c *command) console(cmd *cobra.Command) (err error) {
	notify, reloads := daemon.NewNotifier(), daemon.CatchReloads()
	defer func() {
		if err != nil {
			notify.Failed(err)
		}
	}()
	if daemon.IsService(cmd.Context()) {
		if err := c.enterConfigDir(); err != nil {
			return err
		}
	}
	cfg, err := c.load()
	if err != nil {
		return err
	}
	defer func() {
		err = explainDeniedPath(err, cfg.String("data_dir"), cfg.String("log_dir"), cfg.String("run_dir"))
	}()
	if err := broker.CheckStart(cfg); err != nil {
		return err
	}
	if err := createPrivateDirs(cfg); err != nil {
		return err
	}
	options, err := broker.LogOptions(cfg)
	if err != nil {
		return err
	}
	options.Stdout = cmd.ErrOrStderr() // standard output is for the line that says that it serves
	if !notify.Detached() {
		options.Console = onTerminal(options.Console)
	}
	log, err := logging.New(options)
	if err != nil {
		return err
	}
	defer func() { _ = log.Close() }()
	if err := log.CaptureFatalErrors(); err != nil {
		log.Warn("a crash of the broker will not be written to the crash log", "error", err)
	}
	for _, w := range cfg.Warnings() {
		log.Warn(fmt.Sprint(w))
	}
	if cfg.LocalOnly() {
		log.Info("anonymous clients on this machine may publish and subscribe to any topic, because there is no configuration file " +
			"and all MQTT listeners are on loopback")
	}
	raiseFileLimit(cfg, log)
	daemon.RelaxTimers()
	if err := os.MkdirAll(cfg.String("run_dir"), 0o755); err != nil {
		return fmt.Errorf("creating the run directory: %w", err)
	}
	pid, err := daemon.WritePIDFile(pidFile(cfg))
	if err != nil {
		return err
	}
	defer func() { _ = pid.Remove() }()
	if err := addDockerUsers(cfg, c.stdio.Environ); err != nil {
		log.Error("cannot add the users from the variables MQADMIN_USER_* and DOCKER_VERNEMQ_USER_* to the password file", "error", err)
	}
	if p := c.stdio.Program; p != nil {
		defer func() { err = errors.Join(err, p.Close()) }()
		if err := p.Open(log.Logger); err != nil {
			return err
		}
	}
	for {
		b, err := broker.New(broker.Options{
			Config: cfg, Logger: log, Reread: c.load, Commands: c.stdio.Commands, Waiting: notify.Waiting, Extension: c.stdio.Program,
		})
		if errors.Is(err, broker.ErrReopen) {
			log.Error("the broker cannot start yet", "error", err)
			continue
		} else if err != nil {
			return err
		}
		if err := c.run(cmd, cfg, log, b, notify, reloads); !errors.Is(err, broker.ErrReopen) {
			return err
		}
		log.Warn("the broker is restarting")
	}
}

// createPrivateDirs keeps other users of Windows out of the data and the logs. On Unix, the modes of the files do that.
// A directory that exists keeps its permissions.
func createPrivateDirs(cfg *config.Config) error {
	if runtime.GOOS != "windows" {
		return nil
	}
	for _, key := range []string{"data_dir", "log_dir"} {
		dir := filepath.Clean(cfg.String(key))
		if _, err := os.Stat(dir); err == nil {
			continue
		}
		err := os.MkdirAll(filepath.Dir(dir), 0o755)
		if err == nil {
			err = platform.MkdirPrivate(dir, 0o750)
		}
		if err != nil {
			return fmt.Errorf("creating %s: %w", key, err)
		}
	}
	return nil
}

// onTerminal adds standard output to where the console log goes.
func onTerminal(console string) string {
	switch console {
	case "file":
		return "both"
	case "off":
		return "console"
	}
	return console
}

// run serves until a signal or an error ends it.
func (c *command) run(
	cmd *cobra.Command, cfg *config.Config, log *logging.Logger, b *broker.Broker, notify *daemon.Notifier, reloads <-chan os.Signal,
) error {
	ctx, stop := context.WithCancel(cmd.Context())
	defer stop()
	reportStop := sync.OnceFunc(func() { notify.Stopping(readStopTimeout(cfg)) })
	b.SetLifecycle(broker.Lifecycle{OnStop: reportStop, Supervise: func(serve context.Context) {
		go notify.FollowStatus(serve, b.DescribeStatus, b.StallError)
		reloadOnSignal(serve, reloads, b, notify)
	}})
	signals := daemon.Catch()
	go signals.Run(ctx, func(s os.Signal) {
		log.Info("stopping", "signal", s.String())
		reportStop()
		stop()
	}, func(s os.Signal) {
		log.Error("received a second signal; exiting immediately", "signal", s.String())
		os.Exit(exitFailed)
	})
	go notify.Watchdog(ctx, b.StallError)
	ended := make(chan struct{})
	defer close(ended)
	go endAfterFailure(ended, cfg, log, b)
	err := b.Run(ctx, func(text string) {
		notes := b.DescribeConsole()
		if c.isTemporary {
			printAddresses(cmd.OutOrStdout(), cfg, b)
		} else {
			fmt.Fprintln(cmd.OutOrStdout(), strings.Join(append([]string{text}, notes...), "\n"))
		}
		log.Info(text, "version", version.String())
		for _, line := range notes {
			log.Info(line)
		}
		daemon.ReportReady(ctx)
		if err := notify.Ready(text, notes...); err != nil {
			log.Warn("cannot notify the parent process or service manager that the broker is ready", "error", err)
		}
	})
	if ctx.Err() != nil && errors.Is(err, broker.ErrReopen) {
		return nil // it was asked to stop
	}
	return err
}

// closeTimeout is how long a broker that cannot go on may take to close its files.
const closeTimeout = 10 * time.Second

// readStopTimeout returns the time that a broker has to disconnect its clients and close its files.
func readStopTimeout(cfg *config.Config) time.Duration {
	return cfg.Duration("shutdown_timeout") + closeTimeout
}

// endAfterFailure ends the process of a broker that cannot go on, should that not come to
// its end by itself: closing files waits for a disk that hangs.
func endAfterFailure(ended <-chan struct{}, cfg *config.Config, log *logging.Logger, b *broker.Broker) {
	select {
	case <-ended:
		return
	case <-b.Failed():
	}
	select {
	case <-ended:
		return
	case <-time.After(readStopTimeout(cfg)):
	}
	log.Error("the broker did not shut down in time; exiting immediately")
	os.Exit(exitFailed)
}

// raiseFileLimit makes room for as many connections as the listeners take;
// erlang.max_ports is VerneMQ's name for that.
func raiseFileLimit(cfg *config.Config, log *logging.Logger) {
	want := uint64(cfg.Int("erlang.max_ports"))
	got, err := daemon.RaiseFileLimit(want)
	if cfg.IsSet("erlang.max_ports") && (err != nil || got < want) {
		log.Warn("the open file limit is lower than erlang.max_ports, which reduces the number of clients that can connect", "asked", want, "limit", got,
			"error", err)
	}
}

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

// The code below runs a node for the tests of other programs: console --temporary.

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
