package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"strconv"
	"strings"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/base/cipherlist"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
	"github.com/mqadmin/mqadmin/internal/config"
	"github.com/mqadmin/mqadmin/internal/engine/listener"
)

// ListenerService shows and changes the listeners of this node.
type ListenerService struct {
	pb.UnsafeListenerServiceServer // a new method must not compile until written

	Manager *listener.Manager
	// Configure returns the configuration of a listener as lines of the file would describe it.
	Configure func(kind, address string, options map[string]string) (listener.Config, error)
	// OnChange is called when there are other listeners than before.
	OnChange func()
	// ClusterPorts are those of the settings, with the addresses that they are bound to.
	ClusterPorts []ClusterPort
	Log          *slog.Logger
}

// ClusterPort is a listener for the other nodes, which stays as long as the broker runs.
type ClusterPort struct {
	config.Listener
	Bound string
}

// socketPrefix begins the address of a unix socket, whose port is 0.
const socketPrefix = "local:"

// shownAddress is how an address is written on a command line.
func shownAddress(network, address string) string {
	if network == "unix" {
		return socketPrefix + address
	}
	return address
}

// ShowListeners implements pb.ListenerServiceServer.
func (v ListenerService) ShowListeners(context.Context, *pb.ShowListenersRequest) (*pb.ShowListenersResponse, error) {
	var out []*pb.Listener
	for _, st := range v.Manager.List() {
		c := st.Config
		l := &pb.Listener{
			Type: c.Type.Shown(), Status: string(st.State), Address: shownAddress(c.Network, st.Address), Port: uint32(st.Port),
			Mountpoint: c.Mountpoint, MaxConns: int64(c.MaxConnections), ActiveConns: &st.Active, AllConns: &st.All, Name: c.Key.String(),
		}
		if t := c.TLS; t != nil {
			l.Tls = &pb.ListenerTLS{
				TlsVersion: strings.Join(t.Versions, ","), Certfile: t.CertFile, Cafile: t.CAFile, Keyfile: t.KeyFile,
				RequireCertificate: t.RequireCertificate, UseIdentityAsUsername: t.UseIdentityAsUsername,
			}
		}
		if c.Type.MQTT() {
			l.AllowAnonymousOverride = c.AllowAnonymousOverride
			for _, v := range c.AllowedProtocols {
				l.AllowedProtocolVersions = append(l.AllowedProtocolVersions, uint32(v))
			}
		}
		out = append(out, l)
	}
	out = append(out, v.clusterPorts()...)
	slices.SortFunc(out, func(x, y *pb.Listener) int {
		return cmp.Or(cmp.Compare(x.GetType(), y.GetType()), cmp.Compare(x.GetAddress(), y.GetAddress()), cmp.Compare(x.GetPort(), y.GetPort()))
	})
	return &pb.ShowListenersResponse{Listeners: out}, nil
}

func (v ListenerService) clusterPorts() []*pb.Listener {
	var out []*pb.Listener
	for _, p := range v.ClusterPorts {
		host, port, _ := net.SplitHostPort(p.Bound)
		n, _ := strconv.ParseUint(port, 10, 16)
		l := &pb.Listener{
			Type: p.Type, Status: string(listener.Running), Address: host, Port: uint32(n), Mountpoint: p.Mountpoint,
			MaxConns: int64(max(p.MaxConnections, 0)), Name: "listener." + p.Type + "." + p.Name,
		}
		if t := p.TLS; t != nil {
			l.Tls = &pb.ListenerTLS{
				TlsVersion: strings.Join(t.Versions(), ","), Certfile: t.CertFile, Cafile: t.CAFile, Keyfile: t.KeyFile, RequireCertificate: true,
			}
		}
		out = append(out, l)
	}
	return out
}

func checkListenerAddress(at *pb.ListenerAddress) error {
	switch {
	case at.GetAddress() == "":
		return missing("address", "the address is missing")
	case at.GetPort() > 65535:
		return invalidArgument("port", "the port must be a number from 0 to 65535")
	}
	return nil
}

func formatListenerAddress(at *pb.ListenerAddress) string {
	return fmt.Sprintf("%s:%d", at.GetAddress(), at.GetPort())
}

// StartListener opens a new listener, whose options are checked like lines of the configuration file.
func (v ListenerService) StartListener(_ context.Context, req *pb.StartListenerRequest) (*pb.StartListenerResponse, error) {
	if err := checkListenerAddress(req.GetAddress()); err != nil {
		return nil, err
	}
	options := map[string]string{}
	for _, o := range req.GetOptions() {
		if _, twice := options[o.GetName()]; twice {
			return nil, invalidArgument(o.GetName(), o.GetName()+" is given twice")
		}
		options[o.GetName()] = o.GetValue()
	}
	if p := req.GetKeyPassword(); p != "" {
		options["keypasswd"] = p
	}
	return &pb.StartListenerResponse{Effect: newEffect(req, counts{"listeners_started": 1})}, v.start(req, options)
}

func (v ListenerService) start(req *pb.StartListenerRequest, options map[string]string) error {
	address := formatListenerAddress(req.GetAddress())
	if slices.Contains([]string{"vmq", "vmqs"}, req.GetType()) {
		return badListener("the cluster port can only be set in the configuration file", address)
	}
	c, err := v.Configure(req.GetType(), address, options)
	if old, unknown := v.find(req.GetAddress()); unknown == nil {
		exists := apierror.New(pb.ErrorReason_ERROR_REASON_LISTENER_EXISTS, fmt.Sprintf("%s is already listening on %s", old.Config.Key, address), "address", address)
		if err == nil && old.State == listener.Running && old.Config.HasSameOptions(c) {
			return exists.MarkGoalReached()
		}
		return exists
	}
	if err != nil {
		return badListener(err.Error(), address)
	}
	if req.GetDryRun() {
		return listenerError(v.Manager.Check(c), address)
	}
	if err := v.Manager.Start(c); err != nil {
		return listenerError(err, address)
	}
	v.Log.Info("a listener was started", "listener", c.Key.String(), "address", address)
	if c.TLS != nil {
		selection, _ := cipherlist.Select(c.TLS.Ciphers) // Start has accepted the list
		for _, text := range selection.Warnings {
			v.Log.Warn("check the option ciphers", "listener", c.Key.String(), "reason", text)
		}
	}
	v.OnChange()
	return nil
}

func badListener(text, address string) *apierror.Error {
	return apierror.New(pb.ErrorReason_ERROR_REASON_INVALID_ARGUMENT, text, "argument", "address", "value", address)
}

// listenerError gives an error of the listeners its reason.
func listenerError(err error, address string) error {
	reason := pb.ErrorReason_ERROR_REASON_LISTENER_FAILED
	switch {
	case err == nil:
		return nil
	case errors.Is(err, listener.ErrExists):
		reason = pb.ErrorReason_ERROR_REASON_LISTENER_EXISTS
	case errors.Is(err, listener.ErrUnknown):
		reason = pb.ErrorReason_ERROR_REASON_LISTENER_UNKNOWN
	case errors.Is(err, listener.ErrConfig):
		reason = pb.ErrorReason_ERROR_REASON_INVALID_ARGUMENT
	case errors.Is(err, listener.ErrStopping):
		reason = pb.ErrorReason_ERROR_REASON_OPERATION_RUNNING
	case errors.Is(err, listener.ErrClosed):
		reason = pb.ErrorReason_ERROR_REASON_SHUTTING_DOWN
	}
	return &apierror.Error{Reason: reason, Err: err, Metadata: map[string]string{"address": address}}
}

// find returns the listener at an address.
func (v ListenerService) find(at *pb.ListenerAddress) (listener.Status, error) {
	if err := checkListenerAddress(at); err != nil {
		return listener.Status{}, err
	}
	address := formatListenerAddress(at)
	if key, ok := v.Manager.Find(strings.TrimPrefix(at.GetAddress(), socketPrefix), int(at.GetPort())); ok {
		for _, st := range v.Manager.List() {
			if st.Config.Key == key {
				return st, nil
			}
		}
	}
	for _, l := range v.clusterPorts() {
		if l.GetAddress() == at.GetAddress() && l.GetPort() == at.GetPort() {
			return listener.Status{}, badListener(address+" is the cluster port; to close it, stop the node: mqadmin node stop", address)
		}
	}
	return listener.Status{}, apierror.New(pb.ErrorReason_ERROR_REASON_LISTENER_UNKNOWN, "there is no listener on "+address, "address", address)
}

// StopListener implements pb.ListenerServiceServer.
func (v ListenerService) StopListener(_ context.Context, req *pb.StopListenerRequest) (*pb.StopListenerResponse, error) {
	st, err := v.find(req.GetAddress())
	if err != nil {
		return nil, err
	}
	changes := counts{"listeners_stopped": oneIf(st.State == listener.Running)}
	if req.GetKillSessions() {
		changes = counts{"listeners_stopped": oneIf(st.State != listener.Stopped), "connections_closed": countConnections(st)}
	}
	if !req.GetDryRun() {
		err = v.Manager.Stop(st.Config.Key, req.GetKillSessions())
	}
	return &pb.StopListenerResponse{Effect: newEffect(req, changes)}, listenerError(err, formatListenerAddress(req.GetAddress()))
}

// RestartListener implements pb.ListenerServiceServer.
func (v ListenerService) RestartListener(_ context.Context, req *pb.RestartListenerRequest) (*pb.RestartListenerResponse, error) {
	st, err := v.find(req.GetAddress())
	if err != nil {
		return nil, err
	}
	if !req.GetDryRun() {
		err = v.Manager.Resume(st.Config.Key)
	}
	effect := newEffect(req, counts{"listeners_started": oneIf(st.State != listener.Running)})
	return &pb.RestartListenerResponse{Effect: effect}, listenerError(err, formatListenerAddress(req.GetAddress()))
}

// DeleteListener implements pb.ListenerServiceServer.
func (v ListenerService) DeleteListener(_ context.Context, req *pb.DeleteListenerRequest) (*pb.DeleteListenerResponse, error) {
	st, err := v.find(req.GetAddress())
	if e, ok := errors.AsType[*apierror.Error](err); ok && e.Reason == pb.ErrorReason_ERROR_REASON_LISTENER_UNKNOWN {
		return nil, e.MarkGoalReached()
	} else if err != nil {
		return nil, err
	}
	defer v.OnChange()
	if !req.GetDryRun() {
		err = v.Manager.Delete(st.Config.Key)
	}
	effect := newEffect(req, counts{"listeners_deleted": 1, "connections_closed": countConnections(st)})
	return &pb.DeleteListenerResponse{Effect: effect}, listenerError(err, formatListenerAddress(req.GetAddress()))
}

// countConnections returns the number of open connections. Those of a stopped listener are already closing.
func countConnections(st listener.Status) int {
	if st.State == listener.Stopped {
		return 0
	}
	return int(st.Active)
}
