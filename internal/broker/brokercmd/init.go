package brokercmd

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/mqadmin/mqadmin/internal/base/human"
	"github.com/mqadmin/mqadmin/internal/broker/setup"
)

// Lifetimes of issued certificates, in days.
const (
	defaultCertificateDays = 365
	maxCertificateDays     = 3650
)

// initOptions has the flags of "init".
type initOptions struct {
	dir, cert, key  string
	witness         string
	names           []string
	days            int
	add, renew      bool
	newCookie       bool
	health, metrics bool
	rest            bool
}

func (c *command) initCommand() *cobra.Command {
	var o initOptions
	cmd := &cobra.Command{
		Use:   "init [--add | --renew | --new-cookie] HOST... --dir DIR",
		Short: "Write the configuration and certificates of a secure cluster",
		Long: "Write one folder for each host, with a configuration file, the cluster's cookie,\n" +
			"and a certificate for MQTT clients, the admin API and the web console. A HOST is\n" +
			"an IP address, or a name that all nodes and clients can resolve. With two hosts,\n" +
			"each node may serve clients alone. \"broker deploy\" installs the folders.\n\n" +
			"--witness names a further host that only votes. Two hosts and a witness survive\n" +
			"any one failure or network cut without repeating a QoS 2 message.\n\n" +
			"The certificates are signed by the CA in DIR/ca.crt and DIR/ca.key, which the\n" +
			"command creates unless you have put your own there. To use existing certificates\n" +
			"instead, give --cert and --key. In their paths, " + setup.HostPlaceholder + " stands for the host.\n\n" +
			"Keep DIR, because --add and --renew need it. The command never overwrites a\n" +
			"file: --renew moves the former certificates to DIR/previous-DATE. Without a\n" +
			"HOST, it renews those of all hosts. --new-cookie takes no HOST, and keeps the\n" +
			"former cookie in the same way. A repeated init or --add changes nothing.",
		Example: "  " + c.name + " init 10.0.0.1 10.0.0.2 --dir cluster\n" +
			"  " + c.name + " init 10.0.0.1 10.0.0.2 --witness 10.0.0.3 --dir cluster\n" +
			"  " + c.name + " init mq1 mq2 --dir cluster --cert '{host}.crt' --key '{host}.key'\n" +
			"  " + c.name + " init --add 10.0.0.3 --dir cluster\n" +
			"  " + c.name + " init --renew --dir cluster",
		RunE: func(cmd *cobra.Command, args []string) error {
			if o.newCookie {
				return o.changeCookie(cmd, args)
			}
			hosts, certificates, err := o.parse(args, cmd.Flags().Changed("days"))
			if err != nil {
				return &usageError{err}
			}
			return o.run(cmd.OutOrStdout(), hosts, certificates)
		},
	}
	f := cmd.Flags()
	f.StringVar(&o.dir, "dir", "", "`directory` for the files of the cluster")
	f.BoolVar(&o.add, "add", false, "add hosts to the cluster in the directory")
	f.StringVar(&o.witness, "witness", "", "a further `host` that votes, but has no clients")
	f.BoolVar(&o.renew, "renew", false, "give the hosts new keys and certificates")
	f.BoolVar(&o.newCookie, "new-cookie", false, "give all hosts a new cookie")
	f.BoolVar(&o.health, "health", false, "serve /health to load balancers on port 8887")
	f.BoolVar(&o.metrics, "metrics", false, "serve /metrics with TLS and an API key on port 8886")
	f.BoolVar(&o.rest, "rest", false, "serve the REST API with TLS and an API key on port 8885")
	f.StringSliceVar(&o.names, "name", nil, "another `name` that clients connect to")
	f.IntVar(&o.days, "days", defaultCertificateDays, "lifetime of new certificates")
	f.StringVar(&o.cert, "cert", "", "`file` with an existing certificate and its chain")
	f.StringVar(&o.key, "key", "", "`file` with the unencrypted key of that certificate")
	return cmd
}

// parse returns the witness as the last of the hosts.
func (o initOptions) parse(args []string, hasDays bool) (hosts []setup.Host, c setup.Certificates, err error) {
	if o.witness != "" {
		args = append(slices.Clone(args), o.witness)
	}
	switch {
	case o.renew && o.witness != "":
		return nil, c, errors.New("--witness does not apply to --renew; name the witness like any other host")
	case o.add && o.renew:
		return nil, c, errors.New("--add and --renew cannot be combined")
	case o.renew && o.listListeners() != nil:
		return nil, c, errors.New("--health, --metrics and --rest do not apply to --renew, which changes only certificates")
	case len(args) == 0 && !o.renew:
		return nil, c, errors.New("at least one host is required, for example: init 10.0.0.1 10.0.0.2 --dir cluster")
	case o.dir == "":
		return nil, c, errors.New("--dir is required: it names the directory for the files of the cluster")
	case (o.cert == "") != (o.key == ""):
		return nil, c, errors.New("--cert and --key must be given together")
	case o.cert != "" && hasDays:
		return nil, c, errors.New("--days does not apply to existing certificates")
	case o.days < 1 || o.days > maxCertificateDays:
		return nil, c, fmt.Errorf("--days must be from 1 to %d", maxCertificateDays)
	}
	c = setup.Certificates{CertFile: o.cert, KeyFile: o.key, Lifetime: time.Duration(o.days) * 24 * time.Hour}
	if c.Names, err = setup.ParseHosts(o.names); err != nil {
		return nil, c, fmt.Errorf("--name: %w", err)
	}
	hosts, err = setup.ParseHosts(args)
	return hosts, c, err
}

func (o initOptions) listListeners() (listeners []setup.Listener) {
	if o.health {
		listeners = append(listeners, setup.Health)
	}
	if o.metrics {
		listeners = append(listeners, setup.Metrics)
	}
	if o.rest {
		listeners = append(listeners, setup.REST)
	}
	return listeners
}

func (o initOptions) run(out io.Writer, hosts []setup.Host, certificates setup.Certificates) error {
	dir := setup.Dir(o.dir)
	var r setup.Result
	var err error
	options := setup.Options{Listeners: o.listListeners()}
	if o.witness != "" {
		options.Witnesses = hosts[len(hosts)-1:]
	}
	describe := describeCreation
	switch {
	case o.add:
		describe = describeAddition
		r, err = dir.Add(hosts, certificates, options)
	case o.renew:
		describe = describeRenewal
		r, err = dir.Renew(hosts, certificates)
	default:
		r, err = dir.Create(hosts, certificates, options)
	}
	if err != nil {
		return err
	}
	if len(r.Hosts) == 0 {
		_, err = fmt.Fprintf(out, "Nothing changed: %s already has the files of %s.\n", dir, setup.JoinHosts(hosts, ", "))
		return err
	}
	var text strings.Builder
	for _, h := range r.Hosts {
		fmt.Fprintf(&text, "Wrote %s\n", dir.Folder(h))
	}
	fmt.Fprintf(&text, "The certificates are valid until %s.\n", r.Expires.UTC().Format(time.DateOnly))
	if !certificates.AreSupplied() {
		fmt.Fprintf(&text, "Clients need %s. Keep %s secret.\n", dir.Path(setup.CAFile), dir.Path(setup.CAKeyFile))
	}
	if slices.Contains(r.Listeners, setup.Health) {
		text.WriteString("Load balancers can check http://HOST:8887/health.\n")
	}
	if slices.Contains(r.Listeners, setup.Metrics) {
		text.WriteString("Prometheus can read https://HOST:8886/metrics with a key from\n\"mqadmin api-key create scope=metrics\".\n")
	}
	if slices.Contains(r.Listeners, setup.REST) {
		text.WriteString("Programs can call https://HOST:8885/api/v3 with a key from\n\"mqadmin api-key create\".\n")
	}
	_, err = io.WriteString(out, text.String()+describe(dir, r))
	return err
}

func (o initOptions) changeCookie(cmd *cobra.Command, args []string) error {
	hasOtherFlag := slices.ContainsFunc([]string{"add", "renew", "name", "days", "cert", "key", "health", "metrics", "rest", "witness"}, cmd.Flags().Changed)
	if len(args) > 0 || hasOtherFlag || o.dir == "" {
		return &usageError{errors.New("--new-cookie applies to all hosts, and takes only --dir: init --new-cookie --dir cluster")}
	}
	dir := setup.Dir(o.dir)
	r, err := dir.ChangeCookie()
	if err != nil {
		return err
	}
	commands := []string{formatAdmin(dir, r.Hosts[0]) + " cookie rotate"}
	if !r.Hosts[0].IsLoopback() {
		commands = slices.Insert(commands, 0, "broker deploy --cookie --dir "+human.ShellQuote(o.dir))
	}
	_, err = fmt.Fprintf(cmd.OutOrStdout(), "Wrote a new cookie for %s.\nThe former one is in %s.\n%s", setup.JoinHosts(r.Hosts, ", "), r.Archive,
		formatStep("Next, switch the nodes to it, with mqadmin on any one host. Restart no node\nuntil that is done:", commands...))
	return err
}

// formatAdmin returns the command that reaches the broker on its host.
func formatAdmin(dir setup.Dir, h setup.Host) string {
	if h.IsLoopback() {
		return "mqadmin --socket " + human.ShellQuote(dir.Path(string(h), "run", "admin.sock"))
	}
	return "sudo mqadmin"
}

func describeCreation(dir setup.Dir, r setup.Result) string {
	admin := formatAdmin(dir, r.Hosts[0])
	return describeStart(dir, r) +
		formatStep("Then, on one host, add a user and log in to the console:",
			admin+" user add name=alice", admin+" acl add user=alice 'topic=#' access=readwrite", admin+" console")
}

func describeAddition(dir setup.Dir, r setup.Result) string {
	text := "If the cluster's cookie was changed without --new-cookie, copy the current one\ninto all folders first.\n" + describeStart(dir, r)
	admin := formatAdmin(dir, r.Hosts[0])
	switch formerSize := len(r.Cluster) - len(r.Hosts); {
	case len(r.Witnesses) > 0:
		text += "\nWhile the witness is a member, only a majority of the nodes serves clients.\nThe other hosts keep their files.\n"
	case len(r.Cluster) == setup.PairSize:
		text += formatStep("Then, on one host, let each node serve clients while the other is down:", formatNetsplitCommand(admin, "on"))
	case formerSize == setup.PairSize:
		text += formatStep("Then, on one host, let only a majority of the nodes serve clients:", formatNetsplitCommand(admin, "off"))
	}
	return text
}

func describeRenewal(dir setup.Dir, r setup.Result) string {
	text := fmt.Sprintf("The former certificates are in %s.\n", r.Archive)
	if r.Hosts[0].IsLoopback() {
		return text + "The brokers reload the certificates automatically.\n"
	}
	return text + formatStep("Next, install the certificates. Clients stay connected:", formatDeployCommand(dir, r.Hosts))
}

func describeStart(dir setup.Dir, r setup.Result) string {
	if !r.Hosts[0].IsLoopback() {
		return formatStep("Next, open TCP port 44053 between the hosts, and 8883 (MQTT) and 8443 (console)\n"+
			"for their users. Install the folders in /etc/mqadmin and start the brokers:", formatDeployCommand(dir, r.Hosts))
	}
	var commands []string
	for _, h := range r.Hosts {
		commands = append(commands, "broker start --config "+human.ShellQuote(dir.Path(string(h), setup.ConfFile))+" &")
	}
	return formatStep("Next, start the brokers:", append(commands, "wait")...)
}

func formatStep(text string, commands ...string) string {
	return "\n" + text + "\n\n  " + strings.Join(commands, "\n  ") + "\n"
}

func formatDeployCommand(dir setup.Dir, hosts []setup.Host) string {
	return "broker deploy " + setup.JoinHosts(hosts, " ") + " --dir " + human.ShellQuote(string(dir))
}

// formatNetsplitCommand returns a command whose effect outlasts restarts, and overrides the files of all nodes.
func formatNetsplitCommand(admin, value string) string {
	lines := []string{admin + " set --all"}
	for _, key := range setup.NetsplitSettings() {
		lines = append(lines, key+"="+value)
	}
	return strings.Join(lines, " \\\n    ")
}
