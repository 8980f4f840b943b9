package session

import (
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/mqtt/topic"
)

// A will is authorized again when it is due. By then the connection has ended, perhaps on another node, so only bans and ACL rules can
// be checked.

// newWillAuthor describes the client for a will that the plugins have allowed.
func (c *conn) newWillAuthor(topic string) *queue.WillAuthor {
	if c.listener.IsTrusted {
		return nil
	}
	chain := c.listener.Chain
	a := &queue.WillAuthor{User: c.user(), Plugins: chain.AuthzPlugins()}
	a.NeedsRule, _ = chain.HasWriteRule(a.Plugins, &c.client, topic) // without rules, another plugin has allowed the will
	return a
}

// reauthorizeWill reports whether a will may still be published, and logs a refusal. After an error the caller has to
// try again.
func (m *Manager) reauthorizeWill(id message.SessionID, w *queue.Will, topic string) (bool, error) {
	a := w.Author
	if a == nil {
		return true, nil
	}
	id.ClientID = w.Message.Publisher // the queue of a further connection has another name
	cause := m.checkBan(id, a.User.Name, netip.Addr{}).Cause
	client := &hook.Client{ID: id, Username: a.User.Name, HasUsername: a.User.Named}
	if cause == "" && m.cfg.Chain.IsPublishDenied(a.Plugins, client, topic) {
		cause = hook.DeniedCause
	}
	if cause == "" && a.NeedsRule {
		found, err := m.cfg.Chain.HasWriteRule(a.Plugins, client, topic)
		if err != nil {
			return false, err
		}
		if !found {
			cause = "no ACL rule allows publishing to the topic any more"
		}
	}
	if cause != "" {
		m.reportDeniedPublish(incident{event: publishDenied, id: id, user: a.User.Name, reason: "will: " + cause}, topic)
		m.traceDeniedWill(client, *w.Message, topic, cause)
	}
	return cause == "", nil
}

// authorizeWill authorizes the will and sets c.will.
func (c *conn) authorizeWill(w *packet.Will) hook.Result {
	if w == nil {
		return hook.Allow()
	}
	name, _, err := c.m.readDelay(w.Topic)
	if err != nil {
		return hook.Deny(packet.TopicNameInvalid, err.Error()).Because("will: " + err.Error())
	}
	delayPrefix := strings.TrimSuffix(w.Topic, name)
	p := &hook.Publish{
		Client: c.client, Mountpoint: c.client.ID.Mountpoint, Topic: name, Payload: w.Payload, QoS: w.QoS, Retain: w.Retain,
		Will: true, Expiry: w.Expiry, HasExpiry: w.HasExpiry, WillDelay: w.Delay, Properties: w.Properties,
	}
	if res := c.listener.Chain.AuthOnPublish(c.ctx, p); !res.Allowed() {
		c.m.count.publishAuthError[c.versionIndex()].Inc()
		return res
	}
	if topic.IsReserved(name) { // as with PUBLISH, the topic is not routed and the client stays connected
		c.reportDeniedPublish(w.Topic, "will: "+explainReserved(name))
		return hook.Allow()
	}
	delay := time.Duration(p.WillDelay) * time.Second
	if c.settings.MaxLastWillDelay >= 0 {
		delay = min(delay, c.settings.MaxLastWillDelay)
	}
	c.will = &queue.Will{
		Message: &message.Message{
			Mountpoint: p.Mountpoint, Topic: delayPrefix + p.Topic, Payload: slices.Clone(p.Payload), QoS: p.QoS, Retain: p.Retain,
			Publisher: c.client.ID.ClientID, Properties: p.Properties,
		},
		Delay: delay, Expiry: p.Expiry, HasExpiry: p.HasExpiry, AllowNetsplit: c.mayPublishAlone(), SharePolicy: c.settings.SharePolicy,
		Author: c.newWillAuthor(p.Topic),
	}
	return hook.Allow()
}

// storeWill returns when the will is on disk. Without a will it only requests the deletion of a
// former one.
func (c *conn) storeWill(epoch message.Epoch) error {
	if c.will == nil {
		c.attachment.ClearWill(nil)
		return nil
	}
	c.will.Epoch, c.will.Stamp = epoch, c.stamp
	stored := make(chan error, 1)
	c.attachment.SetWill(c.will, func(err error) { stored <- err })
	return <-stored
}

// isWillCancelledBy reports whether a connection that ends for a reason publishes no will.
func (c *conn) isWillCancelledBy(e *closeReason) bool {
	isSuppressed := e.isTakeover() && c.settings.SuppressWillOnTakeover
	return e.isRevoked || e.isNormal() || isSuppressed
}

// discardWill deletes the will of the connection wherever it is stored.
func (c *conn) discardWill() {
	if c.attachment != nil {
		c.attachment.ClearWill(c.will)
	}
	if c.will.Token != 0 {
		c.m.cfg.DiscardWill(c.client.ID, c.will)
	}
	c.will = nil
}

// PublishWill routes a will that is still allowed. After an error the caller may call it again. A message that was accepted keeps
// its id, and is not routed a second time.
func (m *Manager) PublishWill(id message.SessionID, w queue.Will, done func(error)) {
	isRepeated := !w.Message.ID.IsZero()
	topic, due := m.readWillDelay(w.Message.Topic)
	if !isRepeated {
		if isAllowed, err := m.reauthorizeWill(id, &w, topic); !isAllowed {
			done(err)
			return
		}
		w.Message.ID = m.nextID()
	}
	msg := *w.Message
	msg.Topic = topic
	if w.HasExpiry {
		m.setExpiry(&msg, w.Expiry)
		m.postponeExpiry(&msg, due)
	}
	o := PublishOptions{AllowNetsplit: w.AllowNetsplit, SharePolicy: w.SharePolicy, Stamp: w.Stamp, Due: due, IsRepeat: isRepeated, IsFinal: true, IsWill: true}
	if w.Author != nil {
		o.Sender.Username = w.Author.User.Name
	}
	m.addOrigin(&msg, o.Sender.Username)
	m.cfg.Router.Publish(&msg, o, func(r PublishResult) {
		if r.Err != nil && !r.IsAccepted {
			w.Message.ID = message.ID{}
		} else if !isRepeated {
			m.cfg.Notifier.WillPublished(id, o.Sender.Username, &msg)
		}
		done(r.Err)
	})
}
