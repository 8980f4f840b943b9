package admin

import (
	"context"
	"maps"
	"slices"

	"google.golang.org/protobuf/types/known/timestamppb"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
	"github.com/mqadmin/mqadmin/internal/plugin/bridge"
)

// BridgeService shows, starts and stops the bridges in this node's settings.
type BridgeService struct {
	pb.UnsafeBridgeServiceServer // a new method must not compile until written

	// Name and IsWitness describe this node.
	Name      string
	IsWitness bool
	// Find returns the bridges of the settings, or an empty set while the plugin is off.
	Find func() *bridge.Set
	// ListRemoved returns the bridges of which only a queue is left.
	ListRemoved func() []bridge.Status
}

// ShowBridges implements pb.BridgeServiceServer.
func (v BridgeService) ShowBridges(context.Context, *pb.ShowBridgesRequest) (*pb.ShowBridgesResponse, error) {
	if v.IsWitness {
		return &pb.ShowBridgesResponse{Witness: new(true)}, nil
	}
	resp := &pb.ShowBridgesResponse{}
	for _, s := range append(v.Find().List(), v.ListRemoved()...) {
		one := &pb.Bridge{
			Name: s.Config.Name, Endpoint: s.Config.Address, State: string(s.State), Since: timestamppb.New(s.Since), Node: s.Node,
			Error: s.Error, Waiting: uint64(s.Waiting), MaxWaiting: uint64(max(s.Config.MaxWaiting, 0)),
			SetAside: uint64(s.SetAside), Mountpoint: s.Config.Mountpoint,
		}
		for _, reason := range slices.Sorted(maps.Keys(s.Lost)) {
			one.Dropped += s.Lost[reason]
			one.Losses = append(one.Losses, &pb.BridgeLoss{Reason: reason, Messages: s.Lost[reason]})
		}
		for _, m := range s.Missing {
			one.MissingSubscriptions = append(one.MissingSubscriptions, &pb.BridgeSubscription{Filter: m.Filter, Error: m.Error})
		}
		if s.Error != "" {
			one.ErrorTime = timestamppb.New(s.ErrorAt)
		}
		if one.Node == "" && s.State != bridge.Stopped {
			one.Node = v.Name
		}
		resp.Bridges = append(resp.Bridges, one)
	}
	return resp, nil
}

// StartBridge reconnects a bridge, or all of them if the name is empty.
func (v BridgeService) StartBridge(_ context.Context, req *pb.StartBridgeRequest) (*pb.StartBridgeResponse, error) {
	list, err := v.selectBridges(req.GetName())
	if err == nil && !req.GetDryRun() {
		err = v.Find().Start(req.GetName())
	}
	return &pb.StartBridgeResponse{Effect: newEffect(req, counts{"bridges_started": len(list)})}, err
}

// StopBridge implements pb.BridgeServiceServer.
func (v BridgeService) StopBridge(_ context.Context, req *pb.StopBridgeRequest) (*pb.StopBridgeResponse, error) {
	if req.GetName() == "" {
		return nil, missing("name", "the bridge name is missing")
	}
	list, err := v.selectBridges(req.GetName())
	running := slices.DeleteFunc(list, func(s bridge.Status) bool { return s.State == bridge.Stopped })
	if err == nil && !req.GetDryRun() {
		err = v.Find().Stop(req.GetName())
	}
	return &pb.StopBridgeResponse{Effect: newEffect(req, counts{"bridges_stopped": len(running)})}, err
}

// selectBridges returns the bridge with that name, or all of them if the name is empty.
func (v BridgeService) selectBridges(name string) ([]bridge.Status, error) {
	list := slices.DeleteFunc(v.Find().List(), func(s bridge.Status) bool { return name != "" && s.Config.Name != name })
	if name != "" && len(list) == 0 {
		return nil, apierror.New(pb.ErrorReason_ERROR_REASON_BRIDGE_UNKNOWN, "there is no bridge "+name+" in this node's configuration", "name", name)
	}
	return list, nil
}
