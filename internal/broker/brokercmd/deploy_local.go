package brokercmd

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/status"

	"github.com/mqadmin/mqadmin/api/client"
	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/base/textfile"
	"github.com/mqadmin/mqadmin/internal/broker"
	"github.com/mqadmin/mqadmin/internal/broker/daemon"
	"github.com/mqadmin/mqadmin/internal/broker/setup"
	"github.com/mqadmin/mqadmin/internal/cluster/meta"
	"github.com/mqadmin/mqadmin/internal/config"
)

const (
	// serviceName is the name of the packages' systemd service, and of its group.
	serviceName = "mqadmin"
	// memberPollInterval is the pause between two questions for the members of a new cluster.
	memberPollInterval = 200 * time.Millisecond
)

// deployment installs the folder of a host on this machine.
type deployment struct {
	cmd    *cobra.Command
	broker *command // its configuration file is the installed one
	bundle setup.Bundle
	dir    string
	// isService: systemd runs the broker, as a user that needs the group of the files to read them.
	isService bool
}

func (c *command) deployLocally(cmd *cobra.Command, o deployOptions) error {
	target := *c
	target.config = cmp.Or(c.config, c.installed)
	if filepath.Base(target.config) != setup.ConfFile {
		return &usageError{fmt.Errorf("--config must name a file %s, because the folder is installed in its directory", setup.ConfFile)}
	}
	d := deployment{cmd: cmd, broker: &target, dir: filepath.Dir(target.config)}
	var err error
	if d.bundle, err = readBundle(o.local, cmd.InOrStdin()); err != nil {
		return err
	}
	if d.isService, err = target.isRunBySystemd(cmd.Context()); err != nil {
		return err
	}
	next, err := d.checkBundle()
	if err != nil {
		return err
	}
	_, noCookie := os.Stat(filepath.Join(d.dir, setup.CookieFile))
	if o.cookie && noCookie != nil {
		return fmt.Errorf("there is no cookie to replace: %w", noCookie)
	}
	if _, err := os.Stat(target.config); errors.Is(err, fs.ErrNotExist) {
		return d.installNode(next, o.wait)
	}
	former, err := target.load()
	if err != nil {
		return fmt.Errorf("the installed configuration is invalid; correct it, or move it away: %w", err)
	}
	switch isSameNode := noCookie == nil && former.String("nodename") == next.String("nodename"); {
	case isSameNode && o.cookie:
		return d.installFiles(d.bundle.Cookie(), "the cookie")
	case isSameNode && o.update:
		return d.updateNode(next)
	case isSameNode:
		return d.installCertificate(former)
	case acceptsOtherMachines(former):
		return fmt.Errorf("%s configures the node %s, which other machines may be using; to replace it, stop that broker and move the file away",
			target.config, former.String("nodename"))
	}
	return d.installNode(next, o.wait)
}

func readBundle(folder string, stdin io.Reader) (setup.Bundle, error) {
	if folder == "-" {
		return setup.DecodeBundle(stdin)
	}
	return setup.ReadBundle(folder)
}

func acceptsOtherMachines(cfg *config.Config) bool {
	return slices.ContainsFunc(cfg.Listeners(), func(l config.Listener) bool { return !l.Loopback() })
}

// isRunBySystemd reports whether the packages' service exists and reads the configuration file of c.
func (c *command) isRunBySystemd(ctx context.Context) (bool, error) {
	if c.config != c.installed {
		return false, nil
	}
	start, _ := exec.CommandContext(ctx, "systemctl", "show", "--property=ExecStart", "--value", serviceName).Output() // empty without systemd
	if len(bytes.TrimSpace(start)) == 0 {
		return false, nil
	}
	if !bytes.Contains(start, []byte(c.config)) {
		return false, fmt.Errorf("the service %s does not read %s; see: systemctl cat %[1]s", serviceName, c.config)
	}
	return true, nil
}

// checkBundle returns the configuration of the bundle, if a broker can start with it.
func (d deployment) checkBundle() (*config.Config, error) {
	staging, err := os.MkdirTemp("", "broker-deploy-")
	if err != nil {
		return nil, err
	}
	defer func() { _ = os.RemoveAll(staging) }()
	if _, err := d.bundle.Install(staging, setup.NoGroup); err != nil {
		return nil, err
	}
	staged := *d.broker
	staged.config = filepath.Join(staging, setup.ConfFile)
	cfg, err := staged.load()
	if err == nil {
		err = broker.CheckConfig(cfg)
	}
	if err != nil {
		return nil, fmt.Errorf("nothing was installed, because the broker would not start with the new files: %w", err)
	}
	return cfg, nil
}

// checkAddresses refuses a configuration for an IP address that belongs to a router, as the public address of a cloud server does.
func checkAddresses(cfg *config.Config) error {
	for _, l := range cfg.Listeners() {
		address, err := netip.ParseAddrPort(l.Address)
		if err != nil {
			continue // a Unix socket or a host name
		}
		trial, err := net.Listen("tcp", netip.AddrPortFrom(address.Addr(), 0).String()) // the former broker may still use the port
		if err != nil {
			return fmt.Errorf("nothing was installed, because this host cannot listen on %s: %w; behind NAT, run \"broker init\" "+
				"with a host name, or with the host's own address and the public one in --name", address.Addr(), errors.Unwrap(err))
		}
		_ = trial.Close()
	}
	return nil
}

// installNode installs all files, and starts the broker with them.
func (d deployment) installNode(next *config.Config, wait time.Duration) error {
	if err := checkAddresses(next); err != nil {
		return err
	}
	if err := d.stopBackgroundBroker(); err != nil {
		return err
	}
	if err := d.installFiles(d.bundle, "the configuration"); err != nil {
		return err
	}
	if err := d.startBroker(); err != nil {
		return err
	}
	if wait == 0 {
		return nil
	}
	cfg, err := d.broker.load()
	if err != nil {
		return err
	}
	return d.awaitSeeds(cfg, wait)
}

// stopBackgroundBroker stops a broker of "broker start" while its configuration still says where it is.
func (d deployment) stopBackgroundBroker() error {
	if _, err := os.Stat(d.broker.config); d.isService || err != nil {
		return nil //nolint:nilerr // no broker runs with that file
	}
	cfg, err := d.broker.load()
	if err != nil {
		return err
	}
	err = daemon.Stop(d.cmd.Context(), pidFile(cfg), readStopTimeout(cfg))
	if err != nil && !errors.Is(err, daemon.ErrNotRunning) {
		return fmt.Errorf("stopping the former broker: %w", err)
	}
	return nil
}

func (d deployment) startBroker() error {
	if !d.isService {
		return d.broker.start(d.cmd)
	}
	if out, err := exec.CommandContext(d.cmd.Context(), "systemctl", "restart", serviceName).CombinedOutput(); err != nil {
		return fmt.Errorf("the files are installed, but the service has not started; \"journalctl -u %s\" has the cause; systemctl ended with %w: %s",
			serviceName, err, bytes.TrimSpace(out))
	}
	d.report("restarted the service %s", serviceName)
	return nil
}

// updateNode does not restart the broker, because all hosts are updated at the same time.
func (d deployment) updateNode(next *config.Config) error {
	if err := checkAddresses(next); err != nil {
		return err
	}
	if err := d.installFiles(d.bundle.WithoutCookie(), "the configuration"); err != nil {
		return err
	}
	d.cmd.SetErr(d.cmd.OutOrStdout()) // over ssh, only the standard output of a success is shown
	if err := d.broker.reload(d.cmd); err != nil {
		return fmt.Errorf("the files are installed, but the broker has not loaded them; start it if it is stopped: %w", err)
	}
	return nil
}

// installCertificate leaves the configuration and the cookie alone, because they may have been changed on this host.
func (d deployment) installCertificate(cfg *config.Config) error {
	if err := d.installFiles(d.bundle.KeyPair(), "the certificate"); err != nil {
		return err
	}
	if kept := d.bundle.ListChanged(d.dir); len(kept) > 0 {
		d.report("did not replace files that differ on this host: %s", strings.Join(kept, ", "))
		d.report("to install them, add --update, or --cookie for the cookie")
	}
	ctx, cancel := context.WithTimeout(d.cmd.Context(), reloadTimeout)
	defer cancel()
	conn, err := client.Dial(ctx, client.Config{Socket: cfg.String("admin.socket")})
	if err != nil {
		return fmt.Errorf("the files are installed, but the broker does not answer; start it if it is stopped: %w", err)
	}
	defer func() { _ = conn.Close() }()
	resp, err := pb.NewTLSServiceClient(conn).ReloadCertificates(ctx, &pb.ReloadCertificatesRequest{})
	if err != nil {
		return errors.New("the files are installed, but the broker has not reloaded them; start it if it is stopped: " + status.Convert(err).Message())
	}
	if failures := resp.GetFailures(); len(failures) > 0 {
		return fmt.Errorf("the broker keeps its former certificate: %s: %s", failures[0].GetFile(), failures[0].GetMessage())
	}
	d.report("the broker has loaded the certificate")
	return nil
}

func (d deployment) installFiles(files setup.Bundle, what string) error {
	group, err := d.findServiceGroup()
	if err != nil {
		return err
	}
	if len(files.ListChanged(d.dir)) == 0 {
		d.report("%s is already installed", what)
		return nil
	}
	archive, err := files.Install(d.dir, group)
	if errors.Is(err, fs.ErrPermission) {
		return fmt.Errorf("%w; run this command as root", err)
	} else if err != nil {
		return err
	}
	d.report("installed %s in %s", what, d.dir)
	if archive != "" {
		d.report("the former files are in %s", archive)
	}
	return nil
}

func (d deployment) findServiceGroup() (int, error) {
	if !d.isService {
		return setup.NoGroup, nil
	}
	g, err := user.LookupGroup(serviceName)
	if err != nil {
		return 0, fmt.Errorf("the service could not read its files: %w", err)
	}
	return strconv.Atoi(g.Gid)
}

// awaitSeeds waits until the cluster has as many full members as this node has seeds.
func (d deployment) awaitSeeds(cfg *config.Config, limit time.Duration) error {
	ctx, cancel := context.WithTimeout(d.cmd.Context(), limit)
	defer cancel()
	conn, err := client.Dial(ctx, client.Config{Socket: cfg.String("admin.socket")})
	if err != nil {
		return fmt.Errorf("connecting to the broker: %w", err)
	}
	defer func() { _ = conn.Close() }()
	want, found := len(textfile.SplitList(cfg.String("cluster.seeds"))), 0
	for {
		if resp, err := pb.NewClusterServiceClient(conn).ShowCluster(ctx, &pb.ShowClusterRequest{}); err == nil {
			found = countFullMembers(resp)
		}
		if found >= want {
			d.report("the cluster has formed; running nodes: %d", found)
			return nil
		}
		if !cadence.Sleep(ctx, memberPollInterval) {
			return fmt.Errorf("after %s, the cluster has %d of %d nodes; the broker keeps running, and %s names the reason if it is still waiting; "+
				"check that all hosts are deployed with one cookie, and that port 44053 is open between them; "+
				"brokers that already had data need \"mqadmin cluster join\"",
				limit, found, want, cfg.String("log.console.file"))
		}
	}
}

// countFullMembers returns the number of running members. Those without a vote count only when no further member can get one.
func countFullMembers(cluster *pb.ShowClusterResponse) int {
	running, voting := 0, 0
	for _, m := range cluster.GetMembers() {
		if !m.GetRunning() {
			continue
		}
		running++
		if m.GetRole() != pb.MemberRole_MEMBER_ROLE_NON_VOTER {
			voting++
		}
	}
	if voting >= meta.MaxVoters {
		return running
	}
	return voting
}

func (d deployment) report(format string, args ...any) {
	fmt.Fprintf(d.cmd.OutOrStdout(), format+"\n", args...)
}
