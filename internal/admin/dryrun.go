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

// twoNames registers each service under its own name and under the name for dry runs, which older nodes do not serve.
type twoNames struct{ grpc.ServiceRegistrar }

// RegisterService implements grpc.ServiceRegistrar.
func (r twoNames) RegisterService(desc *grpc.ServiceDesc, service any) {
	second := *desc
	second.ServiceName = client.DryRunPrefix + desc.ServiceName
	r.ServiceRegistrar.RegisterService(desc, service)
	r.ServiceRegistrar.RegisterService(&second, service)
}

// ownName returns the name under which a method has its role and its entries in the audit log.
func ownName(method string) string {
	if rest, ok := strings.CutPrefix(method, "/"+client.DryRunPrefix); ok {
		return "/" + rest
	}
	return method
}

// describedServices hides the second names from reflection, because they have no descriptors.
type describedServices struct{ *grpc.Server }

// GetServiceInfo implements reflection.ServiceInfoProvider.
func (s describedServices) GetServiceInfo() map[string]grpc.ServiceInfo {
	services := s.Server.GetServiceInfo()
	for name := range services {
		if strings.HasPrefix(name, client.DryRunPrefix) {
			delete(services, name)
		}
	}
	return services
}

// guardedPeers makes sure that an older node refuses a dry run instead of making the change.
type guardedPeers struct{ Peers }

// Conn implements Peers.
func (p guardedPeers) Conn(ctx context.Context, name string) (grpc.ClientConnInterface, error) {
	conn, err := p.Peers.Conn(ctx, name)
	if err != nil {
		return nil, err
	}
	return client.GuardDryRuns(conn), nil
}
