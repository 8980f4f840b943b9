package session

import (
	"errors"
	"slices"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/monotonic"
	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

// openSession makes this node the owner of the session and attaches c to the queue. present is the value for CONNACK. If the client is
// refused, finish ends what was begun.
func (c *conn) openSession(r *hook.Register, p *packet.Connect) (present, staysOpen bool) {
	if res := c.claimSession(r); !res.Allowed() {
		return false, c.refuse(res)
	}
	unlock, err := c.m.lockSession(c.ctx, c.client.ID, c)
	if err != nil {
		return false, c.refuse(deny(packet.ServerUnavailable, "%v", err))
	}
	defer unlock()
	present, res := c.registerSession(r, p)
	if res.Allowed() {
		res = c.checkBan() // plugins may have changed the client's id or user, and a ban may be new
	}
	if !res.Allowed() {
		return false, c.refuse(res) // before another CONNECT can share the session with c
	}
	if c.isIntercepted() {
		c.listener.Chain.OnSessionOpened(&c.client, c.m.cfg.Router.Subscriptions(c.client.ID))
	}
	return present, true
}

// registerSession is openSession for a client that has locked its slot.
func (c *conn) registerSession(r *hook.Register, p *packet.Connect) (present bool, res hook.Result) {
	c.startedAt = time.Now().UnixNano()
	if c.m.cfg.Verifier != nil && !c.listener.IsTrusted {
		c.trustedAt = monotonic.Now()
	}
	check := r.Modifiers != nil && r.Modifiers.CheckSubscriptions
	if res := c.checkLocalReservation(); !res.Allowed() { // a client that shares a session is not registered
		return false, res
	}
	other, ok := c.joinSession()
	switch {
	case !ok:
		return false, deny(packet.ServerUnavailable, "the client closed the connection")
	case other != nil && !c.canShareWith(other, check):
		return false, deny(packet.NotAuthorized, "other connections share this session, and this client is not authorized for their subscriptions")
	}
	var dropped []string // filters deleted by a clean start
	if r.CleanStart && c.listener.Chain.Has(hook.PointOnTopicUnsubscribed) {
		dropped = hook.Filters(c.m.cfg.Router.Subscriptions(c.client.ID))
	}
	var former []*conn
	registration, err := c.openQueue(r, p, other, func() { former = append(former, c.endFormer()...) })
	if errors.Is(err, ErrReserved) {
		return false, refuseOtherUser(c.client.ID)
	}
	if errors.Is(err, ErrQuota) {
		return false, refuseForQuota(err)
	}
	if errors.Is(err, errBusy) || errors.Is(err, ErrNoMemory) {
		return false, deny(packet.ServerBusy, "%v", err)
	}
	if err != nil {
		return false, deny(packet.ServerUnavailable, "the session could not be registered: %v", err)
	}
	present = registration.Present && !registration.ReportAsNew && !r.CleanStart
	if len(former) > 0 {
		// The former connection may have ended a durable session with its DISCONNECT. A clean
		// session may have been followed by another one, perhaps on another node, so the registry
		// decides.
		present = present && (former[0].expiry > 0 || !former[0].durable)
		if former[0].expiry == 0 {
			dropped = nil // reported at the end of the former connection
		}
	}
	isNew, res := c.attachToQueue(&registration, check)
	if res.Allowed() {
		res = c.enforceRank(&registration)
	}
	if registration.Present && res.Allowed() {
		c.expandStoredQueues()
	}
	if len(dropped) > 0 { // in another goroutine, so that the session is not locked meanwhile
		c.spawn(func() { c.listener.Chain.OnTopicUnsubscribed(c.client.ID, dropped) })
	}
	return present && !isNew, res
}

// endFormer ends the connections that the session has on this node, and returns them, the newest first. Their end
// must not delete the subscriptions of c, nor messages in its queue.
func (c *conn) endFormer() []*conn {
	list := c.m.connsOf(c.client.ID)
	for _, former := range list {
		former.Close(packet.SessionTakenOver)
	}
	for _, former := range list {
		<-former.finished.Done()
	}
	return list
}

// openQueue registers the session and opens its queue. If c shares the session with other, the registration of
// other applies.
func (c *conn) openQueue(r *hook.Register, p *packet.Connect, other *conn, onOwned func()) (Registration, error) {
	o := c.settings.Options
	o.Mode = c.mode
	if c.version == packet.V5 {
		o.MaxInflight, o.RetryInterval = int(p.ReceiveMaximum), 0
		o.LimitSource = queue.LimitClient
		if !c.listener.IsTrusted { // a built-in client may widen its window later, and keeps no places for retired messages
			o.ReceiveMaximum = p.ReceiveMaximum
		}
		if n := c.settings.ReceiveMaxClient; n > 0 && n < o.MaxInflight {
			o.MaxInflight, o.LimitSource = n, queue.LimitReceiveMax
		}
	}
	if other != nil {
		return c.shareSession(other, o)
	}
	if c.hasQuotas() {
		if err := c.m.cfg.Quotas.AdmitClient(c.ctx, c.client.ID, c.client.Username, c.durable); err != nil {
			return Registration{}, err
		}
	}
	release, err := c.awaitAdmission()
	if err != nil {
		return Registration{}, err
	}
	defer release()
	began := time.Now()
	defer func() { c.m.admission.adaptLimit(time.Since(began), c.isGone) }()
	registration, err := c.m.cfg.Registrar.Register(c.ctx, RegisterRequest{
		ID: c.client.ID, CleanStart: r.CleanStart, Expiry: c.expiry, Durable: c.durable, Will: c.will, AllowNetsplit: c.settings.AllowRegister,
		User: c.user(), Proof: c.proof, IfSameUser: c.isBoundByReservations(), IsAnnounced: c.isAnnounced(), Options: o, IsGone: c.isGone,
		OnOwned: func() {
			release() // fetching the queue from a slow node must not delay other clients
			onOwned()
		},
	})
	if err == nil {
		c.previousIncomplete, c.handoverWait = registration.PreviousIncomplete, registration.HandoverWait
		c.onResetSeen = registration.OnResetSeen
		c.startedAt = time.Now().UnixNano() // not before the end of the connection that this one replaces
		c.stamp = registration.Stamp
		c.expectsInbound = registration.ExpectsInbound
		c.m.addRegistered(c, registration.Epoch)
	}
	return registration, err
}

// attachToQueue attaches c to the queue of its session, and returns when the will is on disk. isNew: CONNACK must
// have session present = 0.
func (c *conn) attachToQueue(registration *Registration, checkSubscriptions bool) (isNew bool, res hook.Result) {
	c.prepareDeliveryCheck(registration)
	if registration.Present {
		isNew, res = c.authorizeResumed(registration, checkSubscriptions)
		if !res.Allowed() {
			registration.Queue.SetOfflineSince(c.m.cfg.Clock.Now())
			return false, res
		}
	}
	c.FitRoundsToQueue(c.settings.MaxOnline)
	att, err := c.listener.attach(c, registration.Queue)
	if err == nil {
		c.attachment, c.queue = att, registration.Queue
		if registration.WithoutQuorum || registration.PreviousIncomplete {
			att.MarkInboundMaybeReleased()
		}
		c.startRestriction()
		err = c.storeWill(registration.Epoch)
	}
	if err != nil {
		if !c.closed.Load() {
			c.m.log.Error("a connecting client could not be given access to its message queue", "client", c.client.ID.String(), "error", err)
		}
		return false, deny(packet.ServerUnavailable, "the queue of the session could not be opened: %v", err)
	}
	return isNew, hook.Allow()
}

// With allow_multiple_sessions, several connections can use one session.

// joinSession waits until the closed connections of the session have detached from it: if the last one ended the
// session, the Registrar must have that first. If c may share the session with the open ones, it becomes one of them,
// and other is the newest. ok is false if c is closed before.
func (c *conn) joinSession() (other *conn, ok bool) {
	for {
		closed, other := c.m.addSharing(c)
		if closed == nil {
			return other, true
		}
		select {
		case <-closed.finished.Done():
		case <-c.ctx.Done():
			return nil, false
		}
	}
}

// addSharing adds c to the connections of its session if it may share the session and there are others, of which
// it returns the newest. If one of them is closed, it returns only that one.
func (m *Manager) addSharing(c *conn) (closed, other *conn) {
	m.mu.Lock()
	defer m.mu.Unlock()
	s := m.slots[c.client.ID]
	if i := slices.IndexFunc(s.conns, func(o *conn) bool { return o.closed.Load() }); i >= 0 {
		return s.conns[i], nil
	}
	if c.mode == queue.Exclusive || len(s.conns) == 0 || s.conns[0].mode != c.mode { // a plugin may choose the mode for each connection
		return nil, nil
	}
	other = s.conns[0]
	c.epoch.Store(other.epoch.Load())
	c.stamp = other.stamp
	s.conns = slices.Insert(s.conns, 0, c)
	return nil, other
}

// canShareWith reports whether the client may share the session with a connection of another user. It must be
// allowed all subscriptions, because it receives the same messages.
func (c *conn) canShareWith(other *conn, checkSubscriptions bool) bool {
	isSame := other.user() == c.user()
	return isSame && !checkSubscriptions || !slices.ContainsFunc(c.m.cfg.Router.Subscriptions(c.client.ID), func(s message.Subscription) bool {
		d := authorizeSubscription(c.ctx, c.listener.Chain, c.client, s)
		return !d.isGranted || !isSame && d.subscription.Filter != s.Filter
	})
}

// shareSession opens another queue of the session that c shares with other.
func (c *conn) shareSession(other *conn, o queue.Options) (Registration, error) {
	if err := c.m.cfg.Registrar.CheckQuorum(c.settings.AllowRegister); err != nil {
		return Registration{}, err
	}
	q, err := other.queue.Join(c.expiry, o)
	isRestricted := other.isNarrowed() || other.user() != c.user()
	return Registration{Present: true, Epoch: *other.epoch.Load(), Queue: q, SubscriptionsRemoved: isRestricted}, err
}
