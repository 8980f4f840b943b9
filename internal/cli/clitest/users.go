package clitest

import (
	"errors"
	"io"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/emptypb"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
)

// registerUsers serves the calls about users, rules and routine jobs with responses that report success. The tests of their
// effects use real brokers.
func (a *API) registerUsers(g *grpc.Server) {
	if a.OnUserCall == nil {
		return
	}
	for _, service := range []grpc.ServiceDesc{
		pb.UserService_ServiceDesc, pb.ManifestService_ServiceDesc, pb.BulkSessionService_ServiceDesc,
		pb.MaintenanceService_ServiceDesc, pb.ConfigService_ServiceDesc, pb.MessageService_ServiceDesc, pb.DoctorService_ServiceDesc,
		pb.IdentityService_ServiceDesc, pb.ReadinessService_ServiceDesc, pb.BackupService_ServiceDesc, pb.StorageService_ServiceDesc,
	} {
		fake := grpc.ServiceDesc{ServiceName: service.ServiceName}
		for _, m := range service.Methods {
			fake.Streams = append(fake.Streams, a.fakeUserCall(m.MethodName))
		}
		for _, s := range service.Streams {
			fake.Streams = append(fake.Streams, a.fakeUserCall(s.StreamName))
		}
		g.RegisterService(&fake, nil)
	}
}

// fakeUserCall reads all requests and sends one response. On the wire, that also fits a unary call.
func (a *API) fakeUserCall(method string) grpc.StreamDesc {
	return grpc.StreamDesc{StreamName: method, ClientStreams: true, Handler: func(_ any, stream grpc.ServerStream) error {
		a.OnUserCall(method)
		for {
			if err := stream.RecvMsg(&emptypb.Empty{}); errors.Is(err, io.EOF) {
				break
			} else if err != nil {
				return err
			}
		}
		switch method {
		case "CheckAccess":
			return stream.SendMsg(&pb.CheckAccessResponse{Allowed: true})
		case "WaitForCluster":
			return stream.SendMsg(&pb.WaitForClusterResponse{Healthy: true})
		case "CheckSafeToStop":
			return stream.SendMsg(&pb.CheckSafeToStopResponse{SafeToStop: true})
		case "RebalanceCluster":
			return stream.SendMsg(&pb.RebalanceClusterResponse{Event: &pb.RebalanceClusterResponse_Result{Result: &pb.RebalanceResult{Balanced: true}}})
		case "CreateBackup":
			return sendEmptyBackup(stream)
		case "WatchMessages":
			return stream.SendMsg(&pb.WatchMessagesResponse{Messages: []*pb.ReceivedMessage{{Topic: "plant/oven"}}})
		}
		return stream.SendMsg(&emptypb.Empty{})
	}}
}
