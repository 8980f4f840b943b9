package admin

import (
	"context"

	"google.golang.org/grpc"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/readiness"
	"github.com/mqadmin/mqadmin/internal/engine/session"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

// Jobs has the parts of the broker that routine jobs need. All fields are required.
type Jobs struct {
	Sessions SessionCloser
	Cordon   Cordon
	Held     HeldWork
	Remover  Remover
	Replacer Replacer
	Config   ConfigFile
	Messages Messages
	Cookie   CookieRotator
	Reserver *readiness.Reserver
	// BeginFinish begins a planned end of connections on this node.
	BeginFinish func(reason packet.Reason, serverReference string) *session.Finisher
	// CheckRestart returns why this node could not start again with its present files, or could not rejoin its cluster.
	CheckRestart func(context.Context) readiness.Restart
	// CheckCluster runs the checks of package doctor, which is itself a client of this API.
	CheckCluster func(context.Context) (*pb.CheckClusterResponse, error)
	// Verify checks the files of this node, until report returns an error.
	Verify func(req *pb.VerifyNodeRequest, report func(*pb.VerifyProgress) error) (*pb.VerifyResult, error)
}

func (s *Server) registerJobs(r grpc.ServiceRegistrar) {
	pb.RegisterBulkSessionServiceServer(r, bulkService{s: s})
	pb.RegisterMaintenanceServiceServer(r, maintenanceService{s: s})
	pb.RegisterStorageServiceServer(r, storageService{s: s})
	pb.RegisterConfigServiceServer(r, configService{s: s})
	pb.RegisterMessageServiceServer(r, messageService{s: s})
	pb.RegisterCookieServiceServer(r, cookieService{s: s})
	pb.RegisterDoctorServiceServer(r, doctorService{s: s})
}

type doctorService struct {
	pb.UnsafeDoctorServiceServer // a new method must not compile until written
	s                            *Server
}

func (d doctorService) CheckCluster(ctx context.Context, _ *pb.CheckClusterRequest) (*pb.CheckClusterResponse, error) {
	return d.s.cfg.Jobs.CheckCluster(ctx)
}
