package session

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
	"github.com/mqadmin/mqadmin/internal/mqtt/topic"
	"github.com/mqadmin/mqadmin/internal/observe/loss"
	"github.com/mqadmin/mqadmin/internal/observe/tap"
)

// Request is a login and one message from a client without a connection, such as a publish over HTTP.
type Request struct {
	// Register describes the client. Its Connection must not be nil.
	Register *hook.Register
	// LoginChain authenticates the client. Config.Chain authorizes the message.
	LoginChain *hook.Chain
	Publish    *packet.Publish
}

// Errors of PublishRequest, beside those of routing, of a delay, and topic.ErrLevels.
var (
	// ErrStopping also occurs when a node restarts by itself, to fetch what it has missed.
	ErrStopping        = errors.New("the node is stopping, and may or may not have stored the message; publish it again, with the same key if it has one")
	ErrLoginRefused    = errors.New("the client's login was refused")
	ErrPublishRefused  = errors.New("the client is not allowed to publish to this topic")
	ErrMessageTooLarge = errors.New("topic, properties and payload exceed max_message_size")
	ErrRateExceeded    = errors.New("rate limit exceeded")
)

// PublishRequest applies the rules of a CONNECT and a PUBLISH, and returns when every destination has the
// message. It opens no session, so a connected client with the same id is not disturbed. Where a connection
// would be slowed down, a request is refused, because its sender can simply make more requests at once.
func (m *Manager) PublishRequest(ctx context.Context, r Request) (Receipt, error) {
	client, settings := &r.Register.Client, m.cfg.Settings()
	if res := m.admitRequestClient(ctx, r, settings); !res.Allowed() {
		m.clientLog.write(newRequestIncident(clientRefused, client, cmp.Or(res.Cause, res.Reason.String())))
		return Receipt{}, ErrLoginRefused
	}
	settings = settings.withModifiers(r.Register.Modifiers)
	err := checkRequestMessage(r.Publish, settings)
	if err == nil {
		err = m.countRequest(client, settings)
	}
	if err != nil {
		m.tracePublish(client, r.Publish, tap.Refused, err.Error())
		return Receipt{}, err
	}
	m.awaitPublishPause(ctx, settings)
	if ctx.Err() != nil {
		return Receipt{}, ctx.Err()
	}
	p := r.Publish
	name, due, err := m.readDelay(p.Topic)
	if err != nil {
		m.reportDeniedPublish(newRequestIncident(publishDenied, client, err.Error()), p.Topic)
		m.tracePublish(client, p, tap.Denied, err.Error())
		return Receipt{}, err
	}
	h := &hook.Publish{Client: *client, Mountpoint: client.ID.Mountpoint, Topic: name, Payload: p.Payload, QoS: p.QoS, Retain: p.Retain, Properties: p.Properties}
	res := deny(packet.NotAuthorized, "%s", explainReserved(name))
	if !topic.IsReserved(name) {
		res = m.cfg.Chain.AuthOnPublish(ctx, h)
	}
	if h.Throttle > 0 {
		defer cadence.Pause(ctx, h.Throttle)
	}
	if res.Verdict == hook.Consume {
		m.tracePublish(client, p, tap.Consumed, "")
		reportUntracked(m.cfg.Chain, h, true)
		return Receipt{}, nil
	}
	if res.Verdict != hook.OK {
		m.reportDeniedPublish(newRequestIncident(publishDenied, client, res.Cause), h.Topic)
		m.tracePublish(client, p, tap.Denied, res.Cause)
		return Receipt{}, ErrPublishRefused
	}
	receipt, err := m.routeRequest(ctx, h, due, settings)
	if err != nil {
		return Receipt{}, err
	}
	reportUntracked(m.cfg.Chain, h, false)
	return receipt, nil
}

func newRequestIncident(event string, c *hook.Client, reason string) incident {
	return incident{event: event, level: slog.LevelInfo, id: c.ID, user: c.Username, peer: c.Connection.Peer, reason: reason}
}

// admitRequestClient has the steps of onConnect that decide whether a client may connect.
func (m *Manager) admitRequestClient(ctx context.Context, r Request, s *Settings) hook.Result {
	c := &r.Register.Client
	checkBan := func() hook.Result { return m.checkBan(c.ID, c.Username, c.Connection.Peer.Addr()) }
	for _, step := range []func() hook.Result{
		m.checkAvailable,
		func() hook.Result { return s.checkClientIDSize(c.ID.ClientID) },
		checkBan,
		func() hook.Result { return r.LoginChain.AuthOnRegister(ctx, r.Register, s.AllowAnonymous) },
		func() hook.Result { return checkReservedID(c.ID) },
		checkBan, // plugins may have changed the client's id or user
	} {
		if res := step(); !res.Allowed() {
			return res
		}
	}
	return hook.Allow()
}

// checkRequestMessage applies the limits that the decoder of a connection has.
func checkRequestMessage(p *packet.Publish, s *Settings) error {
	if err := topic.ValidateName(p.Topic, s.TopicMaxDepth); err != nil {
		return err
	}
	if limit := packetLimit(s.MaxMessageSize); limit > 0 {
		if _, fits := packet.AppendLimit(nil, packet.V5, p, limit, true); !fits {
			return ErrMessageTooLarge
		}
	}
	return nil
}

// routeRequest routes an authorized message and waits for the result.
func (m *Manager) routeRequest(ctx context.Context, h *hook.Publish, due ticket.Time, s *Settings) (Receipt, error) {
	msg := &message.Message{
		Mountpoint: h.Mountpoint, Topic: h.Topic, Payload: h.Payload, QoS: h.QoS, Retain: h.Retain,
		Publisher: h.Client.ID.ClientID, Properties: h.Properties,
	}
	m.addOrigin(msg, h.Client.Username)
	if h.HasExpiry {
		m.setExpiry(msg, h.Expiry)
		m.postponeExpiry(msg, due)
	}
	if err := m.checkMemory(msg, describeSender(&h.Client)); err != nil {
		return Receipt{}, err
	}
	done := make(chan error, 1)
	o := PublishOptions{AllowNetsplit: m.mayPublishAlone(s), SharePolicy: s.SharePolicy, MustRetain: h.QoS > 0, Due: due, Sender: describeSender(&h.Client)}
	o.Receipt = &Receipt{}
	m.routeAtReadersPace(ctx, h.Client.ID, msg, o, func(err error) { done <- err })
	m.cfg.Chain.OnPublish(h)
	select {
	case err := <-done:
		if errors.Is(err, queue.ErrClosed) {
			return Receipt{}, ErrStopping
		}
		return *o.Receipt, err
	case <-ctx.Done():
		return Receipt{}, ctx.Err()
	}
}

// PublishAs publishes a message for an administrator, without a login and without authorization. It returns
// when every destination has the message. With dryRun it only checks the limits of the message.
func (m *Manager) PublishAs(ctx context.Context, id message.SessionID, p *packet.Publish, dryRun bool) (Receipt, error) {
	settings := m.cfg.Settings()
	name, due, err := m.readDelay(p.Topic)
	switch {
	case err != nil:
		return Receipt{}, err
	case strings.HasPrefix(name, DelayPrefix):
		return Receipt{}, ErrDelayOff
	case due != 0 && topic.IsReserved(name):
		return Receipt{}, fmt.Errorf("%w: %s", ErrDelayInvalid, topic.ReservedText)
	}
	if err := checkRequestMessage(p, settings); err != nil || dryRun {
		return Receipt{}, err
	}
	if err := m.requireAvailable(); err != nil {
		return Receipt{}, err
	}
	m.awaitPublishPause(ctx, settings)
	if ctx.Err() != nil {
		return Receipt{}, ctx.Err()
	}
	return m.routeRequest(ctx, &hook.Publish{
		Client:     hook.Client{ID: id, Version: packet.V311, Connection: &hook.Connection{}},
		Mountpoint: id.Mountpoint, Topic: name, Payload: p.Payload, QoS: p.QoS, Retain: p.Retain,
		Properties: p.Properties, Expiry: p.Expiry, HasExpiry: p.HasExpiry,
	}, due, settings)
}

// Publish routes a message of a plugin or of the broker without authorization. done is called once, when every
// destination has stored the message. With always, a node without quorum routes it regardless of
// allow_publish_during_netsplit.
func (m *Manager) Publish(msg *message.Message, always bool, done func(error)) {
	own := *msg
	o := PublishOptions{AllowNetsplit: always || m.cfg.Settings().AllowPublish}
	m.publishFor(message.SessionID{Mountpoint: msg.Mountpoint, ClientID: msg.Publisher}, &own, o, done)
}

// publishFor gives a message an id and routes it. No client repeats the message, so the loss is
// counted if it cannot be routed; the router counts those of QoS 0. id is the session that the loss
// belongs to.
func (m *Manager) publishFor(id message.SessionID, msg *message.Message, o PublishOptions, done func(error)) {
	msg.ID = m.nextID()
	m.cfg.Router.Publish(msg, o, func(r PublishResult) {
		if r.Err != nil && msg.QoS > 0 && !IsLackOfRoom(r.Err) {
			m.cfg.Losses.Add(loss.Loss{Reason: loss.PublishFailed, Client: id, Topic: msg.Topic})
		}
		done(r.Err)
	})
}

// routeAtReadersPace is Router.Publish for a publisher without a connection. It waits only for clean sessions that are behind.
func (m *Manager) routeAtReadersPace(ctx context.Context, id message.SessionID, msg *message.Message, o PublishOptions, done func(error)) {
	var full *FullError
	o.Full = &full
	for pause := firstRoomPoll; ; pause = min(2*pause, maxRoomPoll) {
		full = nil
		m.publishFor(id, msg, o, done)
		if full == nil {
			return
		}
		if !full.IsBehind || !cadence.Pause(ctx, pause) {
			m.clientLog.troubles.addFull(full)
			o.Full = nil
		}
	}
}
