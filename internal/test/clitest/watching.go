package clitest

import pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"

// WatchingAPI answers the calls about losses, events and bans.
type WatchingAPI struct {
	ShowLossesFunc  func(*pb.ShowLossesRequest) (*pb.ShowLossesResponse, error)
	WatchEventsFunc func(*pb.WatchEventsRequest, func(*pb.WatchEventsResponse)) error
	AddBanFunc      func(*pb.AddBanRequest) (*pb.AddBanResponse, error)
	DeleteBanFunc   func(*pb.DeleteBanRequest) (*pb.DeleteBanResponse, error)
	ShowBansFunc    func(*pb.ShowBansRequest) (*pb.ShowBansResponse, error)
}
