package admin

import pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"

type storageService struct {
	pb.UnsafeStorageServiceServer // a new method must not compile until written
	s                             *Server
}

func (v storageService) VerifyNode(req *pb.VerifyNodeRequest, stream pb.StorageService_VerifyNodeServer) error {
	result, err := v.s.cfg.Verify(req, func(p *pb.VerifyProgress) error {
		if err := stream.Context().Err(); err != nil {
			return err
		}
		return stream.Send(&pb.VerifyNodeResponse{Event: &pb.VerifyNodeResponse_Progress{Progress: p}})
	})
	if err != nil {
		return err
	}
	return stream.Send(&pb.VerifyNodeResponse{Event: &pb.VerifyNodeResponse_Result{Result: result}})
}
