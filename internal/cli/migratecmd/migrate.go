// Package migratecmd imports the data of a running VerneMQ: retained messages, which it receives as an
// MQTT client, and durable sessions with their subscriptions from VerneMQ's HTTP API.
package migratecmd

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/url"
	"strings"

	"github.com/spf13/cobra"

	"github.com/mqadmin/mqadmin/internal/cli/command"
	"github.com/mqadmin/mqadmin/internal/cli/kv"
	"github.com/mqadmin/mqadmin/internal/mqtt/topic"
)

// Values of --only.
const (
	onlyRetained = "retained"
	onlySessions = "sessions"
)

// apiPort is the default port of VerneMQ's HTTP API.
const apiPort = "8888"

type options struct {
	vernemq, api, only   string
	mountpoint, clientID string
	topics               []string
	credentials, ca      string
}

// New returns the command "migrate".
func New(f *command.Factory) *cobra.Command { return newMigrate(f, nil) }

func newMigrate(f *command.Factory, runF func(context.Context, *options) error) *cobra.Command {
	o := &options{}
	cmd := &cobra.Command{
		Use:   "migrate",
		Short: "Import retained messages and sessions from a running VerneMQ",
		Long: "Copies the retained messages and the durable sessions, including their subscriptions, from a running\n" +
			"VerneMQ broker. After the import, this cluster queues messages for the clients that are still using\n" +
			"VerneMQ. Nothing is deleted from VerneMQ. Messages that are queued in VerneMQ cannot be imported.\n" +
			"The summary reports how many queued messages were left in VerneMQ.\n\n" +
			"You can run the command more than once. A repeated run imports the data that has changed in VerneMQ\n" +
			"since the last run. The import never overwrites changes that clients have made in this cluster.\n\n" +
			"With --only=retained, the source can also be mosquitto. The command holds all of its retained messages\n" +
			"in memory, and compares their number with mosquitto's count in $SYS/#, which can take 25 seconds.\n\n" +
			"Give the credentials in a file (--credentials) with lines such as \"username = admin\", or in these\n" +
			"environment variables:\n" +
			"  " + usernameEnv + ", " + passwordEnv + "  an MQTT user who may subscribe to all topics\n  " + apiKeyEnv +
			"  an API key, from \"vmq-admin api-key create scope=mgmt\"",
		Example: "  mqadmin migrate vernemq=192.168.100.123:1883 --dry-run\n" +
			"  mqadmin migrate vernemq=192.168.100.123:1883 api=http://192.168.100.123:8888 --credentials=old.conf\n" +
			"  mqadmin migrate vernemq=192.168.100.123:1883 --only=retained --topic=sensors/#",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := o.check(); err != nil {
				return err
			}
			if runF != nil {
				return runF(cmd.Context(), o)
			}
			return run(cmd.Context(), f, o)
		},
	}
	kv.Bind(cmd,
		kv.Arg{Key: "vernemq", Usage: "host:port of an MQTT listener of VerneMQ, or mqtts://host:port for TLS", Value: &o.vernemq, Required: true},
		kv.Arg{Key: "api", Usage: "URL of VerneMQ's HTTP API (default http://host:" + apiPort + ")", Value: &o.api},
		kv.Arg{Key: "client-id", Usage: "client id for connecting to VerneMQ (default: a random id)", Value: &o.clientID})
	fs := cmd.Flags()
	fs.StringVar(&o.only, "only", "", "import only this kind of data {"+onlyRetained+"|"+onlySessions+"}")
	fs.StringArrayVarP(&o.topics, "topic", "t", []string{"#"}, "import only retained messages that match this topic filter; can be repeated")
	fs.StringVarP(&o.mountpoint, "mountpoint", "m", "", "mountpoint of the VerneMQ listener; retained messages are imported into it")
	fs.StringVar(&o.credentials, "credentials", "", "file that contains username, password and api-key")
	fs.StringVar(&o.ca, "vernemq-cacert", "", "CA certificate file for verifying VerneMQ (default: the system's CAs)")
	kv.CompleteFlag(cmd, "only", cobra.FixedCompletions([]string{onlyRetained, onlySessions}, cobra.ShellCompDirectiveNoFileComp))
	kv.CompleteFlag(cmd, "topic", cobra.NoFileCompletions)
	kv.CompleteFlag(cmd, "mountpoint", cobra.NoFileCompletions)
	command.MarkChanging(cmd)
	return cmd
}

// check returns an error for contradictory options, before any connection is made.
func (o *options) check() error {
	if o.only != "" && o.only != onlyRetained && o.only != onlySessions {
		return command.Usage("--only %q: valid values are {%s|%s}", o.only, onlyRetained, onlySessions)
	}
	host, err := o.host()
	if err != nil {
		return err
	}
	for _, t := range o.topics {
		if err := topic.ValidateFilter(t, 0); err != nil {
			return command.Usage("--topic %q: %v", t, err)
		}
	}
	if o.api == "" {
		o.api = "http://" + net.JoinHostPort(host, apiPort)
	}
	u, err := url.Parse(o.api)
	if err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https" {
		return command.Usage("api=%s is not a URL such as http://192.168.100.123:%s", o.api, apiPort)
	}
	if u.User != nil {
		return command.Usage("api= must not contain the key, because it would be visible in the process list; use %s or --credentials", apiKeyEnv)
	}
	o.api = strings.TrimSuffix(o.api, "/")
	return nil
}

// host is that of VerneMQ's MQTT listener.
func (o *options) host() (string, error) {
	address, _ := o.listener()
	host, port, err := net.SplitHostPort(address)
	if err != nil || host == "" || port == "" {
		return "", command.Usage("vernemq=%s is not host:port", o.vernemq)
	}
	return host, nil
}

// listener is VerneMQ's address, and whether it speaks TLS.
func (o *options) listener() (address string, tls bool) {
	scheme, rest, ok := strings.Cut(o.vernemq, "://")
	if !ok {
		return o.vernemq, false
	}
	switch scheme {
	case "mqtt", "tcp":
		return rest, false
	case "mqtts", "ssl", "tls":
		return rest, true
	}
	return "", false
}

// run reads sessions first: VerneMQ answers that at once or not at all.
func run(ctx context.Context, f *command.Factory, o *options) error {
	ctx, cancel := f.LongContext(ctx)
	defer cancel()
	in, err := newImporter(ctx, f)
	if err != nil {
		return err
	}
	src, err := newSource(f, o)
	if err != nil {
		return err
	}
	progress := f.Progress()
	defer progress.Close()
	in.progress = progress
	var sessions []*session
	if o.only != onlyRetained {
		progress.Report("reading the sessions of " + o.api)
		if sessions, err = src.sessions(ctx); err != nil {
			return err
		}
		if sessions, err = in.dropOwnBridges(ctx, sessions); err != nil {
			return err
		}
	}
	if o.only != onlySessions {
		progress.Report("reading the retained messages of " + o.vernemq)
		if err := in.importRetained(ctx, src); err != nil {
			return err
		}
	}
	if err := in.sessions(ctx, sessions); err != nil {
		return err
	}
	progress.Close()
	return in.summarize(sessions)
}

// unreachable returns the error for a VerneMQ that did not answer.
func unreachable(what string, err error, hint string) error {
	if errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded) {
		return err
	}
	return &command.Failure{Code: command.ExitUnreachable, Reason: "UNREACHABLE", Message: fmt.Sprintf("%s: %v", what, err), Hint: hint}
}

// newCausedFailure is unreachable for a cause that callers test with errors.Is.
func newCausedFailure(cause error, what, hint string) error {
	return &causedFailure{error: unreachable(what, cause, hint), cause: cause}
}

// causedFailure adds a cause to a command.Failure, which has none.
type causedFailure struct {
	error
	cause error
}

// Unwrap returns the failure and its cause.
func (f *causedFailure) Unwrap() []error { return []error{f.error, f.cause} }

// refused returns the error for credentials that VerneMQ rejected.
func refused(what, hint string) error {
	return &command.Failure{Code: command.ExitNotAllowed, Reason: "NOT_ALLOWED", Message: what, Hint: hint}
}
