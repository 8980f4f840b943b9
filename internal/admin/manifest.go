package admin

import (
	"context"

	"google.golang.org/grpc"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
)

func (s *Server) findOwner(e state.Entry) string {
	if s.cfg.Provision == nil {
		return ""
	}
	return s.cfg.Provision.FindOwner(e)
}

type manifestService struct {
	pb.UnsafeManifestServiceServer // a new method must not compile until written
	s                              *Server
}

func (v manifestService) ExportManifest(ctx context.Context, req *pb.ExportManifestRequest) (*pb.ExportManifestResponse, error) {
	resp, err := v.s.cfg.Provision.ExportManifest(ctx, req)
	if err == nil && !v.s.cfg.Cluster.Show().GetHasQuorum() {
		resp.Warnings = append(resp.Warnings, "the other node is unreachable; the export lacks any ban or revocation that was made there in the meantime")
	}
	return resp, err
}

func (v manifestService) ApplyManifest(stream grpc.ClientStreamingServer[pb.ApplyManifestRequest, pb.ApplyManifestResponse]) error {
	req := &pb.ApplyManifestRequest{}
	memory := v.s.newUploadMemory(estimateManifest)
	defer memory.Release()
	if err := v.s.receiveUpload(stream, req, memory); err != nil {
		return err
	}
	resp, err := v.s.cfg.Provision.ApplyManifest(stream.Context(), req, callerName(stream.Context()))
	if err != nil {
		return err
	}
	if r := resp.GetReport(); !r.GetDryRun() && r.GetGroups().GetUpdated()+r.GetSinks().GetUpdated() > 0 {
		groupService{s: v.s}.forwardBacklogs(stream.Context())
	}
	resp.Report = v.s.warnInReport(resp.GetReport())
	return stream.SendAndClose(resp)
}
