package benchcmd

import (
	"cmp"
	"crypto/rand"
	"math"
	"net"
	"net/url"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"github.com/mqadmin/mqadmin/internal/base/human"
	"github.com/mqadmin/mqadmin/internal/base/outbound"
	"github.com/mqadmin/mqadmin/internal/base/textfile"
	"github.com/mqadmin/mqadmin/internal/cli/command"
	"github.com/mqadmin/mqadmin/internal/mqtt/loadgen"
)

// PasswordEnv is the environment variable with the password of the MQTT user.
const PasswordEnv = "MQADMIN_BENCH_PASSWORD"

const (
	topicRoot = "mqadmin-bench"

	defaultPatience = 30 * time.Second
	// keepAlive is the silence after which a client leaves a node.
	keepAlive   = 5 * time.Second
	connectTime = 10 * time.Second
	// sessionExpiry lets an MQTT 5 broker delete the sessions of a command that was killed.
	sessionExpiry = time.Hour

	// A publisher's unacknowledged jobs are limited in number and in size, so that a write ends within keepAlive.
	maxWindow, maxWindowBytes = 100, 512 << 10

	maxSize    = 1 << 20
	maxClients = 2000
	maxRate    = 10_000_000
)

type options struct {
	endpoints                                         []loadgen.Endpoint
	count, rate, qos, publishers, workers, maxBacklog int
	duration, jobTime                                 time.Duration
	size, user, passwordFile                          string
}

func (o *options) addFlags(fs *pflag.FlagSet) {
	fs.IntVar(&o.count, "count", 20_000, "number of jobs")
	fs.DurationVar(&o.duration, "for", 0, "publish for this time, instead of a number of jobs")
	fs.IntVar(&o.rate, "rate", 0, "jobs a second (default: as fast as the broker acknowledges them)")
	fs.StringVar(&o.size, "size", "1KB", "size of a job's JSON payload, from 64 bytes to 1MB")
	fs.IntVarP(&o.qos, "qos", "q", 2, "QoS of the jobs: 0, 1 or 2")
	fs.IntVar(&o.publishers, "publishers", 10, "number of publishers")
	fs.IntVar(&o.workers, "workers", 20, "number of workers")
	fs.DurationVar(&o.jobTime, "job-time", 0, "time that a worker spends on each job")
	fs.IntVar(&o.maxBacklog, "max-backlog", 100_000, "publishers wait while this many jobs have not reached a worker")
	fs.StringVar(&o.user, "user", "", "MQTT user name")
	fs.StringVar(&o.passwordFile, "password-file", "", "file that contains the user's password (or the password itself in "+PasswordEnv+")")
}

// parseEndpoints does not repeat an invalid argument in its error, because it may contain a password.
func (o *options) parseEndpoints(words []string) error {
	const form = "mqtt://HOST:PORT or mqtts://HOST:PORT"
	if len(words) == 0 {
		return command.Usage("give the address of at least one node, as %s", form)
	}
	defaultPorts := map[string]string{"mqtt": "1883", "mqtts": "8883"}
	for i, word := range words {
		if strings.Contains(word, "@") {
			return command.Usage("an address must not contain a login, which would be visible in the process list; use --user and --password-file")
		}
		u, err := url.Parse(word)
		if err != nil || defaultPorts[u.Scheme] == "" || u.Hostname() == "" || u.RequestURI() != "/" {
			return command.Usage("argument %d is not an address of the form %s", i+1, form)
		}
		address := net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), defaultPorts[u.Scheme]))
		o.endpoints = append(o.endpoints, loadgen.Endpoint{Address: address, HasTLS: u.Scheme == "mqtts"})
	}
	return nil
}

func (o *options) checkRanges(fs *pflag.FlagSet) error {
	for _, limit := range []struct {
		flag             string
		value, low, high int
	}{
		{"count", o.count, 1, math.MaxInt32},
		{"rate", o.rate, 1, maxRate},
		{"qos", o.qos, 0, 2},
		{"publishers", o.publishers, 1, maxClients},
		{"workers", o.workers, 1, maxClients},
		{"max-backlog", o.maxBacklog, o.publishers, math.MaxInt32},
	} {
		if fs.Changed(limit.flag) && (limit.value < limit.low || limit.value > limit.high) {
			return command.Usage("--%s %d: expected a number from %d to %d", limit.flag, limit.value, limit.low, limit.high)
		}
	}
	switch {
	case fs.Changed("for") && fs.Changed("count"):
		return command.Usage("give either --count or --for")
	case fs.Changed("for") && o.duration <= 0:
		return command.Usage("--for must be a positive duration, such as 5m")
	case o.jobTime < 0:
		return command.Usage("--job-time must not be negative")
	}
	return nil
}

func (o *options) buildConfig(f *command.Factory, fs *pflag.FlagSet) (cfg loadgen.Config, err error) {
	if err := o.checkRanges(fs); err != nil {
		return cfg, err
	}
	size, ok := human.ParseSize(o.size)
	if !ok || size < loadgen.MinPayload || size > maxSize {
		return cfg, command.Usage("--size %q: expected a size from 64 to 1MB, such as 256 or 16KB", o.size)
	}
	runID := strings.ToLower(rand.Text()[:8]) // client IDs stay within the 23 bytes that every broker accepts
	cfg = loadgen.Config{
		PublishAt: o.endpoints, SubscribeAt: o.endpoints, Name: "bench-" + runID, Topic: topicRoot + "/" + runID,
		Shape: loadgen.Shared, QoS: byte(o.qos), PayloadBytes: int(size), JobTime: o.jobTime,
		Publishers: o.publishers, Subscribers: o.workers, DurablePublishers: true, DurableSubscribers: true,
		Duration: o.duration, Rate: o.rate, Window: min(max(maxWindowBytes/int(size), 1), maxWindow), Backlog: o.maxBacklog / o.publishers,
		ToleratesFaults: true, Patience: defaultPatience,
	}
	if o.duration == 0 {
		cfg.Count = int64(o.count)
	}
	if f.TimeoutSet {
		cfg.Patience = f.Timeout
	}
	cfg.Login, err = o.buildLogin(f, cfg.Name)
	return cfg, err
}

func (o *options) buildLogin(f *command.Factory, id string) (l loadgen.Login, err error) {
	l = loadgen.Login{
		Dial: f.Reach, ID: id, User: o.user, Password: f.Getenv(PasswordEnv),
		KeepAlive: keepAlive, Patience: connectTime, SessionExpiry: sessionExpiry,
	}
	if o.passwordFile != "" {
		data, err := os.ReadFile(o.passwordFile)
		if err != nil {
			return l, command.Usage("--password-file: %v", err)
		}
		l.Password = strings.TrimRight(string(textfile.Decode(data)), "\r\n")
	}
	if l.Password != "" && l.User == "" {
		return l, command.Usage("a password from --password-file or %s needs --user", PasswordEnv)
	}
	options := outbound.TLS{CAFile: f.CACert, CertFile: f.Cert, KeyFile: f.Key, ServerName: f.ServerName}
	hasTLS := slices.ContainsFunc(o.endpoints, func(e loadgen.Endpoint) bool { return e.HasTLS })
	if !hasTLS && options != (outbound.TLS{}) { // the password would be sent in plain text
		return l, command.Usage("--cacert, --cert, --key and --server-name need an address with mqtts://")
	}
	if l.TLS, err = options.Config(); err != nil {
		return l, command.Usage("%v", err)
	}
	return l, nil
}
