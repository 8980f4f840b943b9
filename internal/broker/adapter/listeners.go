package adapter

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
	"github.com/mqadmin/mqadmin/internal/admin"
	"github.com/mqadmin/mqadmin/internal/base/cipherlist"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
	"github.com/mqadmin/mqadmin/internal/config"
	"github.com/mqadmin/mqadmin/internal/engine/listener"
)

// Listeners implements admin.Listeners.
type Listeners struct {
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

// local begins the address of a unix socket.
const local = "local:"

// shownAddress is how an address is written on a command line.
func shownAddress(network, address string) string {
	if network == "unix" {
		return local + address
	}
	return address
}

// List implements admin.Listeners.
func (a Listeners) List(context.Context) ([]*pb.Listener, error) {
	var out []*pb.Listener
	for _, st := range a.Manager.List() {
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
	out = append(out, a.clusterPorts()...)
	slices.SortFunc(out, func(x, y *pb.Listener) int {
		return cmp.Or(cmp.Compare(x.GetType(), y.GetType()), cmp.Compare(x.GetAddress(), y.GetAddress()), cmp.Compare(x.GetPort(), y.GetPort()))
	})
	return out, nil
}

func (a Listeners) clusterPorts() []*pb.Listener {
	var out []*pb.Listener
	for _, p := range a.ClusterPorts {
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

// Start implements admin.Listeners.
func (a Listeners) Start(_ context.Context, r admin.ListenerStart, dryRun bool) error {
	address := r.Address + ":" + strconv.Itoa(r.Port)
	if slices.Contains([]string{"vmq", "vmqs"}, r.Type) {
		return badListener("the cluster port can only be set in the configuration file", address)
	}
	c, err := a.Configure(r.Type, address, r.Options)
	if old, unknown := a.find(r.ListenerAddress); unknown == nil {
		exists := apierror.New(pb.ErrorReason_ERROR_REASON_LISTENER_EXISTS, fmt.Sprintf("%s is already listening on %s", old.Config.Key, address), "address", address)
		if err == nil && old.State == listener.Running && old.Config.HasSameOptions(c) {
			return exists.MarkGoalReached()
		}
		return exists
	}
	if err != nil {
		return badListener(err.Error(), address)
	}
	if dryRun {
		return listenerError(a.Manager.Check(c), address)
	}
	if err := a.Manager.Start(c); err != nil {
		return listenerError(err, address)
	}
	a.Log.Info("a listener was started", "listener", c.Key.String(), "address", address)
	if c.TLS != nil {
		selection, _ := cipherlist.Select(c.TLS.Ciphers) // Start has accepted the list
		for _, text := range selection.Warnings {
			a.Log.Warn("check the option ciphers", "listener", c.Key.String(), "reason", text)
		}
	}
	a.OnChange()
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
func (a Listeners) find(at admin.ListenerAddress) (listener.Status, *apierror.Error) {
	address := at.Address + ":" + strconv.Itoa(at.Port)
	if key, ok := a.Manager.Find(strings.TrimPrefix(at.Address, local), at.Port); ok {
		for _, st := range a.Manager.List() {
			if st.Config.Key == key {
				return st, nil
			}
		}
	}
	for _, l := range a.clusterPorts() {
		if l.GetAddress() == at.Address && int(l.GetPort()) == at.Port {
			return listener.Status{}, badListener(address+" is the cluster port; to close it, stop the node: mqadmin node stop", address)
		}
	}
	return listener.Status{}, apierror.New(pb.ErrorReason_ERROR_REASON_LISTENER_UNKNOWN, "there is no listener on "+address, "address", address)
}

// change applies an operation to the listener at an address. plan describes the change from the listener's state before it.
func (a Listeners) change(
	at admin.ListenerAddress, dryRun bool, plan func(listener.Status) admin.ListenerChange, apply func(listener.Key) error,
) (admin.ListenerChange, error) {
	st, unknown := a.find(at)
	switch {
	case unknown != nil:
		return admin.ListenerChange{}, unknown
	case dryRun:
		return plan(st), nil
	}
	return plan(st), listenerError(apply(st.Config.Key), at.Address+":"+strconv.Itoa(at.Port))
}

// Stop implements admin.Listeners.
func (a Listeners) Stop(_ context.Context, at admin.ListenerAddress, kill, dryRun bool) (admin.ListenerChange, error) {
	return a.change(at, dryRun, func(st listener.Status) admin.ListenerChange {
		if kill {
			return admin.ListenerChange{IsChanged: st.State != listener.Stopped, Closed: countConnections(st)}
		}
		return admin.ListenerChange{IsChanged: st.State == listener.Running}
	}, func(k listener.Key) error { return a.Manager.Stop(k, kill) })
}

// Restart implements admin.Listeners.
func (a Listeners) Restart(_ context.Context, at admin.ListenerAddress, dryRun bool) (admin.ListenerChange, error) {
	return a.change(at, dryRun, func(st listener.Status) admin.ListenerChange {
		return admin.ListenerChange{IsChanged: st.State != listener.Running}
	}, a.Manager.Resume)
}

// Delete implements admin.Listeners.
func (a Listeners) Delete(_ context.Context, at admin.ListenerAddress, dryRun bool) (admin.ListenerChange, error) {
	if _, err := a.find(at); err != nil && err.Reason == pb.ErrorReason_ERROR_REASON_LISTENER_UNKNOWN {
		return admin.ListenerChange{}, err.MarkGoalReached()
	}
	defer a.OnChange()
	return a.change(at, dryRun, func(st listener.Status) admin.ListenerChange {
		return admin.ListenerChange{IsChanged: true, Closed: countConnections(st)}
	}, a.Manager.Delete)
}

// countConnections returns the number of open connections. Those of a stopped listener are already closing.
func countConnections(st listener.Status) int {
	if st.State == listener.Stopped {
		return 0
	}
	return int(st.Active)
}
