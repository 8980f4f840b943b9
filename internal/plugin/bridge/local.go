package bridge

import (
	"context"
	"slices"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

// localRequestID is the packet identifier of SUBSCRIBE and UNSUBSCRIBE at this broker.
const localRequestID = 65535

// LocalOptions describe a connection of a bridge to this broker.
type LocalOptions struct {
	// Offline keeps the session on this node, and lets its queue behave as that of an offline client.
	Offline bool
	// ResetInFlight makes the messages in flight wait again, and forgets the identifiers of incoming ones.
	ResetInFlight bool
}

// openLocal connects to this broker, which keeps at most window messages in flight.
func (b *bridge) openLocal(ctx context.Context, o LocalOptions, window int) (*end, error) {
	ctx, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	e, err := open(ctx, b.broker.DialLocal(b.cfg, o), &packet.Connect{
		Version: packet.V5, ClientID: b.session().ClientID, SessionExpiry: message.NeverExpires, HasSessionExpiry: true,
		ReceiveMaximum: uint16(window), RequestProblem: true, Username: message.BridgePrefix, HasUsername: true,
	})
	if err != nil {
		return nil, localError{err}
	}
	return e, nil
}

// holdSession keeps the bridge's session on this node while there is no connection to the remote broker. The context
// ends when the session is taken.
func (b *bridge) holdSession(ctx context.Context) (owned context.Context, release func(), err error) {
	e, err := b.openLocal(ctx, LocalOptions{Offline: true}, 1)
	if err != nil {
		return nil, nil, err
	}
	owned, cancel := context.WithCancel(ctx)
	context.AfterFunc(owned, func() { e.nc.Close() })
	if err := b.subscribeHere(e); err != nil {
		cancel()
		return nil, nil, localError{err}
	}
	b.setSubscribed()
	go func() { // ends with the connection, on which nothing but DISCONNECT comes
		defer cancel()
		_, _ = e.next()
	}()
	return owned, func() { e.close(); cancel() }, nil
}

// subscribeHere makes the subscriptions of the session those of the rules.
func (b *bridge) subscribeHere(e *end) error {
	present, wanted := b.broker.Subscriptions(b.session()), b.cfg.localSubscriptions()
	var changed []message.Subscription
	for _, s := range wanted {
		s.RetainHandling = retainedDue
		if i := slices.IndexFunc(present, func(p message.Subscription) bool { return p.Filter == s.Filter }); i >= 0 {
			s.RetainHandling = present[i].RetainHandling
		}
		if !slices.Contains(present, s) {
			changed = append(changed, s)
		}
	}
	if err := e.subscribe(changed); err != nil { // first, so that no message falls between an old filter and its replacement
		return err
	}
	var obsolete []string
	for _, s := range present {
		if !hasFilter(wanted, s.Filter) {
			obsolete = append(obsolete, s.Filter)
		}
	}
	if len(obsolete) == 0 {
		return nil
	}
	return e.sendAndAwaitAck(&packet.Unsubscribe{PacketID: localRequestID, Filters: obsolete})
}

// subscribe sends one SUBSCRIBE to this broker for each subscription identifier, because a packet has only one.
func (e *end) subscribe(list []message.Subscription) error {
	for _, id := range []uint32{0, KeepsQoSID} {
		subs := slices.DeleteFunc(slices.Clone(list), func(s message.Subscription) bool { return s.Identifier != id })
		if len(subs) == 0 {
			continue
		}
		if err := e.sendAndAwaitAck(&packet.Subscribe{PacketID: localRequestID, Subscriptions: subs}); err != nil {
			return err
		}
	}
	return nil
}

// hasSubscriptions reports whether the session has those of the rules.
func (b *bridge) hasSubscriptions() bool {
	present := b.broker.Subscriptions(b.session())
	return !slices.ContainsFunc(b.cfg.localSubscriptions(), func(s message.Subscription) bool { return !hasFilter(present, s.Filter) })
}

func hasFilter(subs []message.Subscription, filter string) bool {
	return slices.ContainsFunc(subs, func(s message.Subscription) bool { return s.Filter == filter })
}

// setSubscribed closes subscribed. Only run calls it.
func (b *bridge) setSubscribed() {
	select {
	case <-b.subscribed:
	default:
		close(b.subscribed)
	}
}
