package broker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/mqadmin/mqadmin/internal/admin/readiness"
	"github.com/mqadmin/mqadmin/internal/cluster/meta"
	"github.com/mqadmin/mqadmin/internal/cluster/peer"
	"github.com/mqadmin/mqadmin/internal/config"
	"github.com/mqadmin/mqadmin/internal/engine/listener"
	"github.com/mqadmin/mqadmin/internal/storage/atomicfile"
)

const notRejoining = "it would not rejoin the cluster"

// errConnection marks the failure of a trial connection to another member.
var errConnection = errors.New("a new connection")

// restartCheck finds out whether a restart of this node is safe.
type restartCheck struct {
	cfg     *config.Config
	live    *config.Live
	reread  func() (*config.Config, error)
	sys     *System
	id      *identity
	name    string
	port    *peer.Port
	meta    *meta.Store
	started time.Time
}

// run returns why this node could not start again with its present files, or could not rejoin its cluster.
func (c *restartCheck) run(ctx context.Context) (r readiness.Restart) {
	others := listOtherMembers(c.meta, c.id.node)
	switch {
	case len(others) == 0 && wasRemoved(c.sys.Disk.FS(), c.cfg.String("data_dir")):
		return readiness.Restart{Standing: readiness.Removed}
	case c.isDismantled(ctx, others):
		return readiness.Restart{Standing: readiness.Dismantled, Lasting: []string{"DNS does not have the name of any node of its cluster"}}
	case c.reread == nil:
		return r
	}
	next, err := c.reread()
	if err == nil {
		err = CheckConfig(next)
	}
	if err == nil && c.sys.Watch { // otherwise the directories and addresses are not those of this machine
		err = errors.Join(append(checkWritable(next), c.checkNewAddresses(next)...)...)
	}
	if err != nil {
		return readiness.Restart{Lasting: describeErrors("it would not start again", err)}
	}
	isMissing := func(err error) bool { return errors.Is(err, fs.ErrNotExist) } // many installations have never had a password file
	r.Lasting = describeErrors("a plugin would not work after the start", slices.DeleteFunc(CheckPlugins(next), isMissing)...)
	if len(others) == 0 {
		return r
	}
	portErr := c.checkNextPort(ctx, next, others)
	if errors.Is(portErr, errConnection) && !errors.Is(portErr, peer.ErrCertificate) {
		r.Passing, portErr = describeErrors(notRejoining, portErr), nil
	}
	r.Lasting = append(r.Lasting, describeErrors(notRejoining,
		c.checkNextCookie(next), c.checkNextDirectory(next), c.checkNextRole(next), c.checkNextName(next, others), portErr)...)
	return r
}

// describeErrors returns one line for all errors, or nil if there is none.
func describeErrors(outcome string, errs ...error) []string {
	err := errors.Join(errs...)
	if err == nil {
		return nil
	}
	return []string{outcome + ": " + strings.Join(strings.Fields(err.Error()), " ")}
}

// checkNewAddresses leaves out the addresses that this process has bound without an interface, as the system may allow.
func (c *restartCheck) checkNewAddresses(next *config.Config) []error {
	bound := checkOwnAddresses(c.cfg)
	return slices.DeleteFunc(checkOwnAddresses(next), func(err error) bool {
		return slices.ContainsFunc(bound, func(known error) bool { return known.Error() == err.Error() })
	})
}

func (c *restartCheck) checkNextCookie(next *config.Config) error {
	if next.String(config.CookieKey) == c.live.Config().String(config.CookieKey) {
		return nil
	}
	return fmt.Errorf("its distributed_cookie (%s) is not the cookie in use; restore it, or write it on all nodes and run: mqadmin cookie rotate",
		next.CookieSource())
}

// checkNextDirectory fails if the node would start without its id.
func (c *restartCheck) checkNextDirectory(next *config.Config) error {
	dir := next.String("data_dir")
	id, err := atomicfile.Read(c.sys.Disk.FS(), filepath.Join(dir, metaDir, "node.id"))
	if err == nil && strings.TrimSpace(string(id)) == c.id.node.String() {
		return nil
	}
	return fmt.Errorf("data_dir = %s does not have the data of this node; to move the data, change the setting after the stop", dir)
}

func (c *restartCheck) checkNextRole(next *config.Config) error {
	if next.IsWitness() == c.cfg.IsWitness() {
		return nil
	}
	return fmt.Errorf("a member cannot change its role; restore cluster.role = %s", c.cfg.Enum("cluster.role"))
}

func (c *restartCheck) checkNextName(next *config.Config, others []peer.Member) error {
	name := next.String("nodename")
	if name != c.name && slices.ContainsFunc(others, func(m peer.Member) bool { return m.Name == name }) {
		return fmt.Errorf("nodename = %s is the name of another member; restore %s", name, c.name)
	}
	return nil
}

// checkNextPort fails if the other members could not connect to the next cluster port, or would refuse its certificates. Open links
// do not show that, because they outlive a certificate.
func (c *restartCheck) checkNextPort(ctx context.Context, next *config.Config, others []peer.Member) error {
	isReachable := func(l config.Listener) bool { return l.Cluster() && !l.Loopback() }
	if slices.ContainsFunc(c.cfg.Listeners(), isReachable) && !slices.ContainsFunc(next.Listeners(), isReachable) {
		return errors.New("its cluster port would be on loopback; restore listener.vmq.clustering or listener.vmqs.clustering")
	}
	certs, err := readPeerTLS(next)
	if err != nil {
		return err
	}
	// The port gives a trial as much time as any handshake, which takes several round trips to a distant member.
	errs := make([]error, len(others))
	var trials sync.WaitGroup
	for i, m := range others {
		if !c.port.IsUp(m.ID) {
			continue
		}
		trials.Go(func() {
			if err := c.port.TryCertificates(ctx, m.ID, certs); err != nil {
				errs[i] = fmt.Errorf("%w to %s fails: %w", errConnection, m.Name, err)
			}
		})
	}
	trials.Wait()
	return cmp.Or(errs...)
}

// readPeerTLS reads and checks the certificates of the cluster port. It returns nil if the port has none.
func readPeerTLS(cfg *config.Config) (certs *peer.TLS, err error) {
	for _, l := range cfg.Listeners() {
		if !l.Cluster() || l.TLS == nil {
			continue
		}
		secrets, err := listener.OpenSecrets("listener."+l.Type+"."+l.Name, peerFiles(l), os.ReadFile)
		if err != nil {
			return nil, err
		}
		certs = newPeerTLS(secrets)
		if err := certs.CheckOwn(); err != nil {
			return nil, fmt.Errorf("%s: %w; renew the certificate", l.TLS.CertFile, err)
		}
	}
	return certs, nil
}

const (
	// nameCacheTime exceeds the 30 seconds for which the DNS of Kubernetes remembers that a name did not exist.
	nameCacheTime = 35 * time.Second
	lookupTimeout = 2 * time.Second
)

// isDismantled reports whether DNS no longer has the name of any member, as after "helm uninstall". A process that has just started
// cannot tell, because a cache may not have its name yet.
func (c *restartCheck) isDismantled(ctx context.Context, others []peer.Member) bool {
	if !c.sys.Watch || time.Since(c.started) < nameCacheTime {
		return false
	}
	addresses := []string{c.port.Identity().Address}
	for _, m := range others {
		addresses = append(addresses, m.Address)
	}
	return areNamesDeleted(ctx, net.DefaultResolver.LookupHost, addresses)
}

// areNamesDeleted reports whether DNS has answered for each host:port, and knows none of the hosts.
func areNamesDeleted(ctx context.Context, lookup func(context.Context, string) ([]string, error), addresses []string) bool {
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	for _, address := range addresses {
		host, _, err := net.SplitHostPort(address)
		if err == nil {
			_, err = lookup(ctx, host)
		}
		// After the search domains, the resolver asks for the short name itself. A server without an upstream fails that query.
		dns, isDNS := errors.AsType[*net.DNSError](err)
		if isUnknown := isDNS && (dns.IsNotFound || dns.Err == "server misbehaving"); !isUnknown {
			return false
		}
	}
	return true
}
