package broker

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync/atomic"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin"
	"github.com/mqadmin/mqadmin/internal/cluster"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
	"github.com/mqadmin/mqadmin/internal/cluster/meta"
	"github.com/mqadmin/mqadmin/internal/config"
	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/engine/session"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/observe/logging"
	"github.com/mqadmin/mqadmin/internal/plugin/bridge"
)

// localDialer connects the MQTT clients within the process: bridges, built-in workers, mqadmin sub, and the program that embeds the broker.
type localDialer struct {
	cfg      *config.Config
	log      *logging.Logger
	name     string
	meta     *meta.Store
	sessions *session.Manager
	cluster  *cluster.Cluster
	cordon   *cordon
}

// dial opens an MQTT connection within this process, to which no plugin applies. onClosed is called when it has ended.
func (d *localDialer) dial(l *session.Listener, onClosed func()) net.Conn {
	hooks := hook.New(hook.Options{Logger: d.log.With("part", "hook")})
	_ = hooks.Attach(l.Type, hook.Permit{}) // it has hooks, and is the first
	near, far := bridge.Pipe()
	go d.sessions.Serve(far, &session.ListenerInfo{Listener: l, Chain: hooks.Default()}, onClosed) // ends with the connection
	return near
}

// checkReady implements worker.Host.CheckReady. A node that leaves its cluster waits for the end of all connections.
func (d *localDialer) checkReady() error {
	if d.cfg.IsWitness() {
		return newWitnessError(d.name)
	}
	if d.isCatchingUp() {
		return errors.New("the node is catching up with its cluster")
	}
	return d.cordon.checkNotSuspended()
}

// isCatchingUp reports whether the node waits for current metadata. During a netsplit none is on its way, and
// allow_register_during_netsplit decides whether a client runs.
func (d *localDialer) isCatchingUp() bool {
	s := d.meta.Status()
	return s.Provisional && s.NetsplitSince.IsZero() || !d.cluster.Failover.Phase().ServesClients()
}

// adminClientID is the client id of messages that the admin API publishes, and begins those of its subscriptions.
const adminClientID = "$mqadmin"

// adminMessages implements admin.Messages.
type adminMessages struct {
	cfg      *config.Config
	name     string
	queues   *queue.Manager
	sessions *session.Manager
	local    *localDialer
}

// Publish implements admin.Messages.
func (a adminMessages) Publish(ctx context.Context, mountpoint string, p *packet.Publish, dryRun bool) (session.Receipt, error) {
	if a.cfg.IsWitness() {
		return session.Receipt{}, newWitnessError(a.name)
	}
	return a.sessions.PublishAs(ctx, message.SessionID{Mountpoint: mountpoint, ClientID: adminClientID}, p, dryRun)
}

// Watch implements admin.Messages. It connects an MQTT client within the process, so its messages take the same path as any other.
func (a adminMessages) Watch(ctx context.Context, mountpoint, filter string, fn func(*packet.Publish, uint64) error) (uint64, error) {
	if a.cfg.IsWitness() {
		return 0, newWitnessError(a.name)
	}
	near := a.local.dial(&session.Listener{
		Name: "sub", Type: admin.WatchListener, Mountpoint: mountpoint, AllowedVersions: []byte{packet.V5},
		Traits: session.Traits{IsTrusted: true, IsObserver: true, IsUnlogged: strings.HasPrefix(filter, admin.ProbePrefix)},
	}, func() {})
	c := newLocalClient(near)
	defer near.Close()
	id := message.SessionID{Mountpoint: mountpoint, ClientID: adminClientID + "/" + rand.Text()}
	var isSending atomic.Bool
	skippedAtEnd := make(chan uint64, 1)
	stop := context.AfterFunc(ctx, func() {
		info, _ := a.queues.Info(id)
		if isSending.Load() { // the caller is behind, and gets only the current message of its backlog
			info.Dropped += uint64(info.Pending + max(info.Inflight-1, 0))
		}
		skippedAtEnd <- info.Dropped
		near.Close()
	})
	var skipped uint64
	err := c.subscribe(id.ClientID, filter, func(p *packet.Publish) error {
		info, _ := a.queues.Info(id)
		skipped = max(skipped, info.Dropped)
		isSending.Store(true)
		defer isSending.Store(false)
		return fn(p, skipped)
	})
	if !stop() {
		skipped = max(skipped, <-skippedAtEnd)
	}
	_ = c.Send(&packet.Disconnect{}) // the connection ends either way
	return skipped, cmp.Or(ctx.Err(), err)
}

// localClient is the connection of a subscriber within the process.
type localClient struct{ *packet.ClientConn }

func newLocalClient(nc net.Conn) localClient {
	return localClient{packet.NewClientConn(nc, packet.V5, 32<<10)}
}

// receive returns the next packet. The end of the connection and every refusal by the node are errors.
func (c localClient) receive() (packet.Packet, error) {
	p, err := c.Receive()
	if err != nil {
		return nil, newSubscriptionError("closed", err.Error())
	}
	switch p := p.(type) {
	case *packet.Connack:
		if p.Reason.Failed() {
			return nil, newSubscriptionError("refused", cmp.Or(p.ReasonString, p.Reason.String()))
		}
	case *packet.Suback:
		if p.Reasons[0].Failed() {
			return nil, newSubscriptionError("refused", cmp.Or(p.ReasonString, p.Reasons[0].String()))
		}
	case *packet.Disconnect:
		return nil, newSubscriptionError("closed", cmp.Or(p.ReasonString, p.Reason.String()))
	}
	return p, nil
}

func newSubscriptionError(action, reason string) error {
	return apierror.New(pb.ErrorReason_ERROR_REASON_NOT_READY, fmt.Sprintf("the node %s the subscription: %s", action, reason))
}

// subscribe runs the client until fn or the connection fails.
func (c localClient) subscribe(clientID, filter string, fn func(*packet.Publish) error) error {
	err := c.Send(&packet.Connect{Version: packet.V5, ClientID: clientID, CleanStart: true})
	for err == nil {
		var p packet.Packet
		if p, err = c.receive(); err != nil {
			break
		}
		switch p := p.(type) {
		case *packet.Connack:
			err = c.Send(&packet.Subscribe{PacketID: 1, Subscriptions: []message.Subscription{{Filter: filter, QoS: 1}}})
		case *packet.Suback:
			err = fn(nil)
		case *packet.Publish:
			if err = fn(p); err == nil && p.QoS > 0 {
				err = c.Send(&packet.Ack{Kind: packet.TypePuback, PacketID: p.PacketID})
			}
		}
	}
	return err
}
