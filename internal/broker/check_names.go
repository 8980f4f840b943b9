package broker

import (
	"context"
	"errors"
	"net"
	"time"

	"github.com/mqadmin/mqadmin/internal/cluster/peer"
)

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
