package broker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/mqadmin/mqadmin/internal/admin/readiness"
	"github.com/mqadmin/mqadmin/internal/cluster/peer"
	"github.com/mqadmin/mqadmin/internal/config"
	"github.com/mqadmin/mqadmin/internal/engine/listener"
	"github.com/mqadmin/mqadmin/internal/storage/atomicfile"
)

const notRejoining = "it would not rejoin the cluster"

// errConnection marks the failure of a trial connection to another member.
var errConnection = errors.New("a new connection")

// checkRestart returns why this node could not start again with its present files, or could not rejoin its cluster.
func (b *Broker) checkRestart(ctx context.Context) (r readiness.Restart) {
	others := listOtherMembers(b.meta, b.id.node)
	switch {
	case len(others) == 0 && wasRemoved(b.sys.Disk.FS(), b.cfg.String("data_dir")):
		return readiness.Restart{Standing: readiness.Removed}
	case b.isDismantled(ctx, others):
		return readiness.Restart{Standing: readiness.Dismantled, Lasting: []string{"DNS does not have the name of any node of its cluster"}}
	case b.reread == nil:
		return r
	}
	next, err := b.reread()
	if err == nil {
		err = CheckConfig(next)
	}
	if err == nil && b.sys.Watch { // otherwise the directories and addresses are not those of this machine
		err = errors.Join(append(checkWritable(next), b.checkNewAddresses(next)...)...)
	}
	if err != nil {
		return readiness.Restart{Lasting: describeErrors("it would not start again", err)}
	}
	isMissing := func(err error) bool { return errors.Is(err, fs.ErrNotExist) } // many installations have never had a password file
	r.Lasting = describeErrors("a plugin would not work after the start", slices.DeleteFunc(CheckPlugins(next), isMissing)...)
	if len(others) == 0 {
		return r
	}
	portErr := b.checkNextPort(ctx, next, others)
	if errors.Is(portErr, errConnection) && !errors.Is(portErr, peer.ErrCertificate) {
		r.Passing, portErr = describeErrors(notRejoining, portErr), nil
	}
	r.Lasting = append(r.Lasting, describeErrors(notRejoining,
		b.checkNextCookie(next), b.checkNextDirectory(next), b.checkNextRole(next), b.checkNextName(next, others), portErr)...)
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
func (b *Broker) checkNewAddresses(next *config.Config) []error {
	bound := checkOwnAddresses(b.cfg)
	return slices.DeleteFunc(checkOwnAddresses(next), func(err error) bool {
		return slices.ContainsFunc(bound, func(known error) bool { return known.Error() == err.Error() })
	})
}

func (b *Broker) checkNextCookie(next *config.Config) error {
	if next.String(config.CookieKey) == b.live.Config().String(config.CookieKey) {
		return nil
	}
	return fmt.Errorf("its distributed_cookie (%s) is not the cookie in use; restore it, or write it on all nodes and run: mqadmin cookie rotate",
		next.CookieSource())
}

// checkNextDirectory fails if the node would start without its id.
func (b *Broker) checkNextDirectory(next *config.Config) error {
	dir := next.String("data_dir")
	id, err := atomicfile.Read(b.sys.Disk.FS(), filepath.Join(dir, metaDir, "node.id"))
	if err == nil && strings.TrimSpace(string(id)) == b.id.node.String() {
		return nil
	}
	return fmt.Errorf("data_dir = %s does not have the data of this node; to move the data, change the setting after the stop", dir)
}

func (b *Broker) checkNextRole(next *config.Config) error {
	if next.IsWitness() == b.cfg.IsWitness() {
		return nil
	}
	return fmt.Errorf("a member cannot change its role; restore cluster.role = %s", b.cfg.Enum("cluster.role"))
}

func (b *Broker) checkNextName(next *config.Config, others []peer.Member) error {
	name := next.String("nodename")
	if name != b.name && slices.ContainsFunc(others, func(m peer.Member) bool { return m.Name == name }) {
		return fmt.Errorf("nodename = %s is the name of another member; restore %s", name, b.name)
	}
	return nil
}

// checkNextPort fails if the other members could not connect to the next cluster port, or would refuse its certificates. Open links
// do not show that, because they outlive a certificate.
func (b *Broker) checkNextPort(ctx context.Context, next *config.Config, others []peer.Member) error {
	isReachable := func(l config.Listener) bool { return l.Cluster() && !l.Loopback() }
	if slices.ContainsFunc(b.cfg.Listeners(), isReachable) && !slices.ContainsFunc(next.Listeners(), isReachable) {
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
		if !b.port.IsUp(m.ID) {
			continue
		}
		trials.Go(func() {
			if err := b.port.TryCertificates(ctx, m.ID, certs); err != nil {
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
