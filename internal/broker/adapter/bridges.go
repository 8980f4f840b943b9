package adapter

import (
	"maps"
	"slices"

	"google.golang.org/protobuf/types/known/timestamppb"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
	"github.com/mqadmin/mqadmin/internal/plugin/bridge"
)

// Bridges implements admin.Bridges.
type Bridges struct {
	Name string // of this node
	// Find returns the bridges of the settings; an empty set while the plugin is off.
	Find func() *bridge.Set
	// ListRemoved returns the bridges of which only a queue is left.
	ListRemoved func() []bridge.Status
}

// List implements admin.Bridges.
func (a Bridges) List() []*pb.Bridge {
	var out []*pb.Bridge
	for _, s := range append(a.Find().List(), a.ListRemoved()...) {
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
			one.Node = a.Name
		}
		out = append(out, one)
	}
	return out
}

// Start implements admin.Bridges.
func (a Bridges) Start(name string, dryRun bool) (int, error) {
	list, err := a.selectBridges(name)
	if err != nil || dryRun {
		return len(list), err
	}
	return len(list), a.Find().Start(name)
}

// Stop implements admin.Bridges.
func (a Bridges) Stop(name string, dryRun bool) (int, error) {
	list, err := a.selectBridges(name)
	list = slices.DeleteFunc(list, func(s bridge.Status) bool { return s.State == bridge.Stopped })
	if err != nil || dryRun {
		return len(list), err
	}
	return len(list), a.Find().Stop(name)
}

// selectBridges returns the bridge with that name, or all of them if the name is empty.
func (a Bridges) selectBridges(name string) ([]bridge.Status, error) {
	list := slices.DeleteFunc(a.Find().List(), func(s bridge.Status) bool { return name != "" && s.Config.Name != name })
	if name != "" && len(list) == 0 {
		return nil, apierror.New(pb.ErrorReason_ERROR_REASON_BRIDGE_UNKNOWN, "there is no bridge "+name+" in this node's configuration", "name", name)
	}
	return list, nil
}
