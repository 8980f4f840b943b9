// Package migratecmd imports the data of a running VerneMQ or mosquitto: retained and queued messages, which it receives as an
// MQTT client, and durable sessions with their subscriptions, from VerneMQ's HTTP API or a file.
package migratecmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/url"
	"strings"

	"github.com/spf13/cobra"

	"github.com/mqadmin/mqadmin/internal/base/textfile"
	"github.com/mqadmin/mqadmin/internal/cli/command"
	"github.com/mqadmin/mqadmin/internal/cli/kv"
	"github.com/mqadmin/mqadmin/internal/mqtt/topic"
)

// Values of --only.
const (
	onlyRetained = "retained"
	onlySessions = "sessions"
)

// Values of --from.
const (
	fromVerneMQ   = "vernemq"
	fromMosquitto = "mosquitto"
)

// apiPort is the default port of VerneMQ's HTTP API.
const apiPort = "8888"

type options struct {
	vernemq, api, only    string
	mountpoint, clientID  string
	topics                []string
	credentials, ca       string
	from, clients         string
	stripPrefix           string
	queues, includeOnline bool
	isPartial             bool
}

// New returns the command "migrate".
func New(f *command.Factory) *cobra.Command {
	o := &options{}
	cmd := &cobra.Command{
		Use:   "migrate",
		Short: "Import messages and sessions from VerneMQ or mosquitto",
		Long: "Copies the retained messages and the durable sessions, including their subscriptions, from a running\n" +
			"VerneMQ broker. It skips a session while its client, or a member of its shared group, is online.\n\n" +
			"With --queues, the command also connects with each client's ID and moves its queued messages. This\n" +
			"empties the old queues, and the old sessions no longer expire. A message is acknowledged only after\n" +
			"this cluster has stored it, regardless of the limits of queues and groups. Keep the clients\n" +
			"disconnected from both brokers until the command has succeeded.\n\n" +
			"Each queue is read on its own node, so name a listener of every VerneMQ node. The command leaves a\n" +
			"queue alone if it cannot take it safely, and --dry-run makes the same checks. At the end, it counts\n" +
			"the messages that it found, that moved, that remain and that vanished. It exits with 3 if any remain\n" +
			"or have vanished, or if the old broker gives no total.\n\n" +
			"You can interrupt the command with Ctrl-C and repeat it; QoS 1 messages may then arrive twice.\n" +
			"VerneMQ can discard a queue if the network or this host fails while the queue is being read.\n" +
			"The import never overwrites changes that clients have made in this cluster.\n\n" +
			"--clients limits the sessions to those in the column client_id of a CSV file. mosquitto cannot list\n" +
			"its sessions, so its file also needs the columns topic and qos, and one row for each subscription.\n" +
			"The command holds all retained messages of mosquitto in memory, and compares their number with its\n" +
			"count in $SYS/#, which can take 25 seconds.\n\n" +
			"Give the credentials in a file (--credentials) with lines such as \"username = admin\", or in these\n" +
			"environment variables:\n" +
			"  " + usernameEnv + ", " + passwordEnv + "  an MQTT user who may subscribe to all topics\n  " + apiKeyEnv +
			"  an API key, from \"vmq-admin api-key create scope=mgmt\"",
		Example: "  mqadmin migrate vernemq=192.168.100.123:1883 --dry-run\n" +
			"  mqadmin migrate vernemq=192.168.100.123:1883 api=http://192.168.100.123:8888 --credentials=old.conf\n" +
			"  mqadmin migrate vernemq=192.168.100.123:1885,192.168.100.124:1885 --queues\n" +
			"  mqadmin migrate vernemq=192.168.100.123:1883 --only=retained --topic=sensors/#",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if cmd.Flags().Changed("strip-prefix") && o.stripPrefix == "" {
				return command.Usage("--strip-prefix has an empty value")
			}
			if err := o.check(); err != nil {
				return err
			}
			return run(cmd.Context(), f, o)
		},
	}
	kv.Bind(cmd,
		kv.Arg{
			Key: "vernemq", Value: &o.vernemq, Required: true,
			Usage: "host:port of an MQTT listener of the old broker, or mqtts://host:port for TLS; separate those of several nodes with commas",
		},
		kv.Arg{Key: "api", Usage: "URL of VerneMQ's HTTP API (default http://host:" + apiPort + ")", Value: &o.api},
		kv.Arg{Key: "client-id", Usage: "client id for connecting to VerneMQ (default: a random id)", Value: &o.clientID})
	fs := cmd.Flags()
	fs.StringVar(&o.only, "only", "", "import only this kind of data {"+onlyRetained+"|"+onlySessions+"}")
	fs.StringArrayVarP(&o.topics, "topic", "t", []string{"#"}, "import only retained messages that match this topic filter; can be repeated")
	fs.StringVarP(&o.mountpoint, "mountpoint", "m", "", "mountpoint of the VerneMQ listener; retained messages are imported into it")
	fs.StringVar(&o.credentials, "credentials", "", "file that contains username, password and api-key")
	fs.StringVar(&o.ca, "vernemq-cacert", "", "CA certificate file for verifying VerneMQ (default: the system's CAs)")
	fs.StringVar(&o.from, "from", fromVerneMQ, "kind of the old broker {"+fromVerneMQ+"|"+fromMosquitto+"}")
	fs.StringVar(&o.clients, "clients", "", "CSV file that names the clients whose sessions are imported")
	fs.BoolVar(&o.queues, "queues", false, "also move the queued messages, which empties the old queues")
	fs.BoolVar(&o.includeOnline, "include-online", false, "also copy the sessions of online clients; with a bridge, they later receive messages again")
	fs.BoolVar(&o.isPartial, "partial", false, "--clients names only some of mosquitto's clients, so messages may remain there")
	fs.StringVar(&o.stripPrefix, "strip-prefix", "", "remove this mount_point of mosquitto from the topics, and skip retained messages without it")
	kv.CompleteFlag(cmd, "strip-prefix", cobra.NoFileCompletions)
	kv.CompleteFlag(cmd, "from", cobra.FixedCompletions([]string{fromVerneMQ, fromMosquitto}, cobra.ShellCompDirectiveNoFileComp))
	kv.CompleteFlag(cmd, "only", cobra.FixedCompletions([]string{onlyRetained, onlySessions}, cobra.ShellCompDirectiveNoFileComp))
	kv.CompleteFlag(cmd, "topic", cobra.NoFileCompletions)
	kv.CompleteFlag(cmd, "mountpoint", cobra.NoFileCompletions)
	command.MarkChanging(cmd)
	return cmd
}

// check returns an error for contradictory options, before any connection is made.
func (o *options) check() error {
	switch {
	case o.only != "" && o.only != onlyRetained && o.only != onlySessions:
		return command.Usage("--only %q: valid values are {%s|%s}", o.only, onlyRetained, onlySessions)
	case o.from != fromVerneMQ && o.from != fromMosquitto:
		return command.Usage("--from %q: valid values are {%s|%s}", o.from, fromVerneMQ, fromMosquitto)
	case o.only == onlyRetained && (o.queues || o.clients != ""):
		return command.Usage("--only=retained cannot be combined with --queues or --clients")
	case o.queues && o.includeOnline:
		return command.Usage("--queues cannot be combined with --include-online, because it would disconnect those clients")
	case o.isPartial && (!o.queues || o.clients == ""):
		return command.Usage("--partial needs --queues and --clients")
	case o.from == fromMosquitto && len(o.listListeners()) > 1:
		return command.Usage("mosquitto has no cluster; name one listener")
	case o.from == fromMosquitto && o.only != onlyRetained && o.clients == "":
		return command.Usage("mosquitto cannot list its sessions; name them with --clients=FILE, or use --only=retained")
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

// host checks the addresses of all listeners, and returns the host of the first one.
func (o *options) host() (first string, _ error) {
	for _, listener := range o.listListeners() {
		address, _ := parseListener(listener)
		host, port, err := net.SplitHostPort(address)
		if err != nil || host == "" || port == "" {
			return "", command.Usage("vernemq=%s is not host:port", listener)
		}
		first = cmp.Or(first, host)
	}
	return first, nil
}

func (o *options) listListeners() []string { return textfile.SplitList(o.vernemq) }

// parseListener returns the address of a listener, and whether it uses TLS.
func parseListener(listener string) (address string, tls bool) {
	scheme, rest, ok := strings.Cut(listener, "://")
	if !ok {
		return listener, false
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
	named, err := readClients(o)
	if err != nil {
		return command.Usage("--clients: %v", err)
	}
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
	in.progress = f.Progress()
	defer func() { in.progress.Close() }()
	var sessions []*session
	if o.only != onlyRetained {
		if sessions, err = in.selectSessions(ctx, src, named); err != nil {
			return err
		}
	}
	var mover *queueMover
	if o.queues {
		if mover, err = in.prepareMove(ctx, src, sessions); err != nil {
			return err
		}
	}
	if o.only != onlySessions {
		in.progress.Report("reading the retained messages of " + src.listener)
		if err := in.importRetained(ctx, src); err != nil {
			return err
		}
	}
	if err := in.importSessions(ctx, sessions, o.queues); err != nil {
		return err
	}
	in.noteRefusedFilters(sessions)
	if !o.queues {
		in.noteWaiting(sessions)
	} else if err := mover.moveQueues(ctx, sessions); err != nil {
		return err
	}
	in.progress.Close()
	return in.summarize()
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
