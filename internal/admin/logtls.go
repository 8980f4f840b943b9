package admin

import (
	"context"
	"time"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
)

// Logs are the loggers of this node.
type Logs interface {
	List(ctx context.Context) ([]*pb.LogHandler, error)
	// SetLevel reports whether the logger had another level.
	SetLevel(ctx context.Context, logger, level string, dryRun bool) (changed bool, err error)
}

type logService struct {
	pb.UnsafeLogServiceServer // a new method must not compile until written
	s                         *Server
}

func (v logService) ShowLoggers(ctx context.Context, _ *pb.ShowLoggersRequest) (*pb.ShowLoggersResponse, error) {
	list, err := v.s.cfg.Logs.List(ctx)
	return &pb.ShowLoggersResponse{Loggers: list}, err
}

func (v logService) SetLogLevel(ctx context.Context, req *pb.SetLogLevelRequest) (*pb.SetLogLevelResponse, error) {
	switch {
	case req.GetLogger() == "":
		return nil, missing("logger", "the logger name is missing")
	case req.GetLevel() == "":
		return nil, missing("level", "the log level is missing")
	}
	changed, err := v.s.cfg.Logs.SetLevel(ctx, req.GetLogger(), req.GetLevel(), req.GetDryRun())
	return &pb.SetLogLevelResponse{Effect: newEffect(req, counts{"log_levels_changed": oneIf(changed)})}, err
}

// Certificates are the configured ones of this node.
type Certificates interface {
	// List returns the certificates in use, and the reasons why the files could not be reloaded now.
	List(ctx context.Context) ([]*pb.Certificate, []*pb.FileFailure, error)
	// ListRevocations returns the revocation lists in use.
	ListRevocations() []*pb.RevocationList
	// Reload makes every listener read its files again.
	// It returns the number of files.
	Reload(ctx context.Context, dryRun bool) (int, []*pb.FileFailure, error)
}

type tlsService struct {
	pb.UnsafeTLSServiceServer // a new method must not compile until written
	s                         *Server
}

func (v tlsService) ShowCertificates(ctx context.Context, _ *pb.ShowCertificatesRequest) (*pb.ShowCertificatesResponse, error) {
	list, failures, err := v.s.cfg.Certificates.List(ctx)
	return &pb.ShowCertificatesResponse{
		Certificates: list, RevocationLists: v.s.cfg.Certificates.ListRevocations(), Failures: failures, Now: timestamp(time.Now()),
	}, err
}

func (v tlsService) ReloadCertificates(ctx context.Context, req *pb.ReloadCertificatesRequest) (*pb.ReloadCertificatesResponse, error) {
	files, failures, err := v.s.cfg.Certificates.Reload(ctx, req.GetDryRun())
	return &pb.ReloadCertificatesResponse{Failures: failures, Effect: newEffect(req, counts{"files_reloaded": files - len(failures)})}, err
}
