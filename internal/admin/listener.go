package admin

import (
	"context"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
)

// Listeners are those of this node.
type Listeners interface {
	List(ctx context.Context) ([]*pb.Listener, error)
	// Start opens a new one, checked as lines of the file are.
	Start(ctx context.Context, l ListenerStart, dryRun bool) error
	Stop(ctx context.Context, at ListenerAddress, kill, dryRun bool) (ListenerChange, error)
	Restart(ctx context.Context, at ListenerAddress, dryRun bool) (ListenerChange, error)
	Delete(ctx context.Context, at ListenerAddress, dryRun bool) (ListenerChange, error)
}

// ListenerChange is the result of a change to an existing listener.
type ListenerChange struct {
	// IsChanged is false if the listener already had the requested state.
	IsChanged bool
	// Closed is the number of connections that were closed.
	Closed int
}

// ListenerAddress is where a listener listens: an IP address and port, or
// local:/path and 0.
type ListenerAddress struct {
	Address string
	Port    int
}

// ListenerStart describes a new listener: Type and Options as in the file.
type ListenerStart struct {
	ListenerAddress
	Type    string
	Options map[string]string
}

type listenerService struct {
	pb.UnsafeListenerServiceServer // a new method must not compile until written
	s                              *Server
}

func addressOf(a *pb.ListenerAddress) (ListenerAddress, error) {
	switch {
	case a.GetAddress() == "":
		return ListenerAddress{}, missing("address", "the address is missing")
	case a.GetPort() > 65535:
		return ListenerAddress{}, apierror.New(pb.ErrorReason_ERROR_REASON_INVALID_ARGUMENT, "the port must be a number from 0 to 65535", "argument", "port")
	}
	return ListenerAddress{Address: a.GetAddress(), Port: int(a.GetPort())}, nil
}

func (v listenerService) ShowListeners(ctx context.Context, _ *pb.ShowListenersRequest) (*pb.ShowListenersResponse, error) {
	list, err := v.s.cfg.Listeners.List(ctx)
	return &pb.ShowListenersResponse{Listeners: list}, err
}

func (v listenerService) StartListener(ctx context.Context, req *pb.StartListenerRequest) (*pb.StartListenerResponse, error) {
	at, err := addressOf(req.GetAddress())
	if err != nil {
		return nil, err
	}
	l := ListenerStart{ListenerAddress: at, Type: req.GetType(), Options: map[string]string{}}
	for _, o := range req.GetOptions() {
		if _, twice := l.Options[o.GetName()]; twice {
			return nil, apierror.New(pb.ErrorReason_ERROR_REASON_INVALID_ARGUMENT, o.GetName()+" is given twice", "argument", o.GetName())
		}
		l.Options[o.GetName()] = o.GetValue()
	}
	if p := req.GetKeyPassword(); p != "" {
		l.Options["keypasswd"] = p
	}
	return &pb.StartListenerResponse{Effect: newEffect(req, counts{"listeners_started": 1})}, v.s.cfg.Listeners.Start(ctx, l, req.GetDryRun())
}

func (v listenerService) StopListener(ctx context.Context, req *pb.StopListenerRequest) (*pb.StopListenerResponse, error) {
	at, err := addressOf(req.GetAddress())
	if err != nil {
		return nil, err
	}
	c, err := v.s.cfg.Listeners.Stop(ctx, at, req.GetKillSessions(), req.GetDryRun())
	return &pb.StopListenerResponse{Effect: newEffect(req, counts{"listeners_stopped": oneIf(c.IsChanged), "connections_closed": c.Closed})}, err
}

func (v listenerService) RestartListener(ctx context.Context, req *pb.RestartListenerRequest) (*pb.RestartListenerResponse, error) {
	at, err := addressOf(req.GetAddress())
	if err != nil {
		return nil, err
	}
	c, err := v.s.cfg.Listeners.Restart(ctx, at, req.GetDryRun())
	return &pb.RestartListenerResponse{Effect: newEffect(req, counts{"listeners_started": oneIf(c.IsChanged)})}, err
}

func (v listenerService) DeleteListener(ctx context.Context, req *pb.DeleteListenerRequest) (*pb.DeleteListenerResponse, error) {
	at, err := addressOf(req.GetAddress())
	if err != nil {
		return nil, err
	}
	c, err := v.s.cfg.Listeners.Delete(ctx, at, req.GetDryRun())
	return &pb.DeleteListenerResponse{Effect: newEffect(req, counts{"listeners_deleted": 1, "connections_closed": c.Closed})}, err
}
