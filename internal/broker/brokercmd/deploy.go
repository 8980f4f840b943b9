package brokercmd

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/mqadmin/mqadmin/internal/broker/setup"
)

// defaultClusterWait is how long a deployment over ssh waits for the nodes to find each other.
const defaultClusterWait = time.Minute

// deployOptions has the flags of "deploy".
type deployOptions struct {
	dir, user, local string
	wait             time.Duration
	cookie, update   bool
}

func (c *command) deployCommand() *cobra.Command {
	var o deployOptions
	cmd := &cobra.Command{
		Use:   "deploy {[HOST...] --dir DIR | --local FOLDER}",
		Short: "Install the folders of \"broker init\" on their hosts",
		Long: "Install the folder of each HOST, or of all hosts in DIR, in /etc/mqadmin. The\n" +
			"command uses ssh, and sudo without a password. Otherwise, copy a folder to its\n" +
			"host yourself, and run \"sudo broker deploy --local FOLDER\" there.\n\n" +
			"A new host gets all files, and its broker is restarted. The command then waits\n" +
			"until the nodes have found each other. A host that already has its configuration\n" +
			"gets only the certificate and its key, without a restart. The command refuses a\n" +
			"host with any other configuration that accepts connections from the network.\n\n" +
			"With --update, a configured host also gets an edited broker.conf and all other files\n" +
			"except the cookie. Its broker reloads them, and names the settings that need a restart.\n" +
			"With --cookie, a configured host gets only the cookie, for \"mqadmin cookie rotate\".\n" +
			"Replaced files are moved to /etc/mqadmin/previous-DATE.",
		Example: "  " + c.name + " deploy --dir cluster\n  " + c.name + " deploy --local cluster/10.0.0.1",
		RunE: func(cmd *cobra.Command, args []string) error {
			hosts, err := o.parse(args, c.config != "")
			if err != nil {
				return &usageError{err}
			}
			if o.local != "" {
				return c.deployLocally(cmd, o)
			}
			if !cmd.Flags().Changed("wait") {
				o.wait = defaultClusterWait
			}
			return o.deployRemotely(cmd, hosts)
		},
	}
	f := cmd.Flags()
	f.StringVar(&o.dir, "dir", "", "`directory` that \"broker init\" has written")
	f.StringVar(&o.user, "user", "", "`name` with which ssh logs in")
	f.StringVar(&o.local, "local", "", "install this `folder` on this machine")
	f.BoolVar(&o.cookie, "cookie", false, "install the cookie instead of the certificate")
	f.BoolVar(&o.update, "update", false, "also install a changed configuration")
	f.DurationVar(&o.wait, "wait", 0, "time for the cluster to form: 1m, or 0 with --local")
	return cmd
}

func (o deployOptions) parse(args []string, hasConfig bool) ([]setup.Host, error) {
	hasRemoteArguments := len(args) > 0 || o.dir != "" || o.user != ""
	switch {
	case o.local != "" && hasRemoteArguments:
		return nil, errors.New("--local cannot be combined with hosts, --dir or --user")
	case o.local == "" && o.dir == "":
		return nil, errors.New("--dir or --local is required, for example: deploy --dir cluster")
	case o.local == "" && hasConfig:
		return nil, errors.New("--config applies only with --local")
	case o.cookie && o.update:
		return nil, errors.New("--cookie and --update cannot be combined")
	case o.wait < 0:
		return nil, errors.New("--wait must not be negative")
	}
	return setup.ParseHosts(args)
}

// deployRemotely runs "deploy --local" on each host. It logs in to one host at a time, because ssh may ask questions, but
// does not wait for a broker to start before it continues, because a new node waits for the others.
func (o deployOptions) deployRemotely(cmd *cobra.Command, wanted []setup.Host) error {
	dir := setup.Dir(o.dir)
	hosts, err := dir.SelectHosts(wanted)
	if err != nil {
		return err
	}
	bundles := make([]setup.Bundle, len(hosts))
	for i, h := range hosts {
		if h.IsLoopback() {
			return fmt.Errorf("%s is on this machine and runs from its folder: broker start --config %s", h, dir.Path(string(h), setup.ConfFile))
		}
		if bundles[i], err = setup.ReadBundle(dir.Folder(h)); err != nil {
			return err
		}
	}
	out := &hostPrinter{out: cmd.OutOrStdout()}
	errs := make([]error, len(hosts))
	var running sync.WaitGroup
	for i, h := range hosts {
		loggedIn := make(chan struct{})
		reportLogin := sync.OnceFunc(func() { close(loggedIn) })
		running.Go(func() {
			defer reportLogin()
			errs[i] = o.sendBundle(cmd.Context(), h, bundles[i], func(line string) {
				out.printLine(h, line)
				reportLogin()
			})
		})
		<-loggedIn
	}
	running.Wait()
	return errors.Join(errs...)
}

// sendBundle passes the files on standard input, so that no secret is in an argument or in a temporary file of the ssh user.
func (o deployOptions) sendBundle(ctx context.Context, h setup.Host, bundle setup.Bundle, onLine func(string)) error {
	input, err := json.Marshal(bundle)
	if err != nil {
		return err
	}
	remote := "broker deploy --local - --wait " + o.wait.String()
	if o.cookie {
		remote += " --cookie"
	}
	if o.update {
		remote += " --update"
	}
	if o.user != "root" {
		remote = "sudo " + remote
	}
	ssh := exec.CommandContext(ctx, "ssh", append(o.listLoginArguments(h), remote)...)
	var diagnostics bytes.Buffer
	ssh.Stdin, ssh.Stderr = bytes.NewReader(input), &diagnostics
	output, err := ssh.StdoutPipe()
	if err == nil {
		err = ssh.Start()
	}
	if err != nil {
		return fmt.Errorf("%s: %w; you can also %s", h, err, o.describeManualWay(h))
	}
	for lines := bufio.NewScanner(output); lines.Scan(); {
		onLine(lines.Text())
	}
	_, _ = io.Copy(io.Discard, output) // after a line that is too long, ssh must still be able to end
	if err := ssh.Wait(); err != nil {
		return o.explainFailure(h, err, diagnostics.Bytes())
	}
	return nil
}

// explainFailure distinguishes an error of the remote broker, which says what to do, from one of ssh or sudo.
func (o deployOptions) explainFailure(h setup.Host, err error, diagnostics []byte) error {
	if _, remote, ok := bytes.Cut(append([]byte("\n"), diagnostics...), []byte("\nerror: ")); ok {
		return fmt.Errorf("%s: %s", h, bytes.TrimSpace(remote))
	}
	text := strings.TrimSuffix(strings.Join(strings.Fields(string(diagnostics)), " "), ".")
	switch {
	case isFailureOfSSH(err):
		return fmt.Errorf("%s: ssh has failed: %s; check that %q logs you in, or %s",
			h, cmp.Or(text, err.Error()), "ssh "+strings.Join(o.listLoginArguments(h), " "), o.describeManualWay(h))
	case reportsMissingProgram(text, "broker"):
		return fmt.Errorf("%s: the program broker was not found; install the package on that host, or copy the program to /usr/bin", h)
	case reportsMissingProgram(text, "sudo"):
		return fmt.Errorf("%s: sudo is not installed; install it, or log in with --user root", h)
	case strings.Contains(text, "sudo: a password is required"):
		return fmt.Errorf("%s: sudo asks for a password; log in with --user root, or %s", h, o.describeManualWay(h))
	}
	return fmt.Errorf("%s: ssh ended with %w: %s; you can also %s", h, err, text, o.describeManualWay(h))
}

// isFailureOfSSH recognizes the exit code that ssh uses for its own errors. All others are those of the remote command.
func isFailureOfSSH(err error) bool {
	var exit interface{ ExitCode() int }
	return errors.As(err, &exit) && exit.ExitCode() == 255
}

// reportsMissingProgram recognizes the messages of sudo, bash and dash.
func reportsMissingProgram(text, program string) bool {
	return strings.Contains(text, program+": command not found") || strings.Contains(text, program+": not found")
}

func (o deployOptions) listLoginArguments(h setup.Host) []string {
	if o.user == "" {
		return []string{string(h)}
	}
	return []string{"-l", o.user, string(h)}
}

func (o deployOptions) describeManualWay(h setup.Host) string {
	return fmt.Sprintf("copy %s to that host, and run there: sudo broker deploy --local %s", setup.Dir(o.dir).Folder(h), h)
}

// hostPrinter merges the output of several hosts.
type hostPrinter struct {
	mu  sync.Mutex // guards out
	out io.Writer
}

func (p *hostPrinter) printLine(h setup.Host, line string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	fmt.Fprintf(p.out, "%s: %s\n", h, line)
}
