package admin

import (
	"context"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
)

var errNotWritten = status.Error(codes.Unimplemented, "this version does not have the call")

func (groupService) MoveJobs(context.Context, *pb.MoveJobsRequest) (*pb.MoveJobsResponse, error) {
	return nil, errNotWritten
}

func (groupService) ReleaseJobs(context.Context, *pb.ReleaseJobsRequest) (*pb.ReleaseJobsResponse, error) {
	return nil, errNotWritten
}

func (groupService) SearchDeadLetters(context.Context, *pb.SearchDeadLettersRequest) (*pb.SearchDeadLettersResponse, error) {
	return nil, errNotWritten
}
