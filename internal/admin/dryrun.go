package admin

import (
	"context"
	"strings"

	"google.golang.org/grpc"

	"github.com/mqadmin/mqadmin/api/client"
	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
)

// counts are the numbers of an Effect, by keys such as listeners_stopped.
type counts map[string]int

// newEffect reports the changes of a call. It leaves out the counts that are 0.
func newEffect(req interface{ GetDryRun() bool }, c counts) *pb.Effect {
	e := &pb.Effect{DryRun: req.GetDryRun(), Counts: map[string]uint64{}}
	for key, n := range c {
		if n > 0 {
			e.Changed, e.Counts[key] = true, uint64(n)
		}
	}
	return e
}

// oneIf returns the count of a change to a single thing.
func oneIf(changed bool) int {
	if changed {
		return 1
	}
	return 0
}

// guardPrefixes precede the names of services that older nodes do not serve.
var guardPrefixes = []string{client.DryRunPrefix, client.RevisionPrefix, client.Revision3Prefix, client.Revision4Prefix, client.Revision5Prefix}

// guardedNames registers each service under its own name and with each of guardPrefixes.
type guardedNames struct{ grpc.ServiceRegistrar }

// RegisterService implements grpc.ServiceRegistrar.
func (r guardedNames) RegisterService(desc *grpc.ServiceDesc, service any) {
	r.ServiceRegistrar.RegisterService(desc, service)
	for _, prefix := range guardPrefixes {
		guarded := *desc
		guarded.ServiceName = prefix + desc.ServiceName
		r.ServiceRegistrar.RegisterService(&guarded, service)
	}
}

// ownName returns the name under which a method has its role and its entries in the audit log.
func ownName(method string) string {
	for _, prefix := range guardPrefixes {
		if rest, ok := strings.CutPrefix(method, "/"+prefix); ok {
			return "/" + rest
		}
	}
	return method
}

// describedServices hides the guarded names from reflection, because they have no descriptors.
type describedServices struct{ *grpc.Server }

// GetServiceInfo implements reflection.ServiceInfoProvider.
func (s describedServices) GetServiceInfo() map[string]grpc.ServiceInfo {
	services := s.Server.GetServiceInfo()
	for name := range services {
		if ownName("/"+name) != "/"+name {
			delete(services, name)
		}
	}
	return services
}

// guardedPeers makes sure that an older node refuses a request with a guarded field instead of ignoring that field.
type guardedPeers struct{ Peers }

// Conn implements Peers.
func (p guardedPeers) Conn(ctx context.Context, name string) (grpc.ClientConnInterface, error) {
	conn, err := p.Peers.Conn(ctx, name)
	if err != nil {
		return nil, err
	}
	return client.GuardDryRuns(conn), nil
}
