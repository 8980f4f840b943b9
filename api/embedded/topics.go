package embedded

import (
	"slices"

	mqtt "github.com/mochi-mqtt/server/v2"
	"github.com/mochi-mqtt/server/v2/packets"

	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

// This file implements hook.TopicInterceptor.

func (p *plugin) MayAccess(c *hook.Client, topic string, isWrite bool) bool {
	return p.hooks.OnACLCheck(findConnection(c).client, topic, isWrite)
}

func needsRewriting(filter string) bool { return readFilter(filter) != filter }

func (p *plugin) ChangeSubscribe(s *hook.Subscribe) []message.Subscription {
	if !p.hooks.has(mqtt.OnSubscribe) && !slices.ContainsFunc(hook.Filters(s.Subscriptions), needsRewriting) {
		return nil
	}
	filters := p.hooks.OnSubscribe(findConnection(&s.Client).client, convertSubscribe(s)).Filters
	subs := make([]message.Subscription, len(filters))
	for i, f := range filters {
		subs[i] = readSubscription(f)
	}
	return subs
}

func (p *plugin) OnSubscribed(s *hook.Subscribe, reasons []packet.Reason) {
	c := findConnection(&s.Client)
	cl, pk := c.client, convertSubscribe(s)
	pk.Filters = pk.Filters[:len(reasons)]
	codes := make([]byte, len(reasons))
	for i, reason := range reasons {
		if reason == packet.NotAuthorized && p.s.Options.Capabilities.Compatibilities.ObscureNotAuthorized {
			reasons[i] = packet.UnspecifiedError
		}
		codes[i] = byte(reasons[i])
		if !reason.Failed() {
			cl.State.Subscriptions.Add(pk.Filters[i].Filter, pk.Filters[i])
		} else if s.Client.Version < packet.V5 {
			codes[i] = packets.ErrUnspecifiedError.Code
		}
	}
	p.hooks.OnSubscribed(cl, pk, codes)
	c.refuseLateChange()
}

func (p *plugin) ChangeUnsubscribe(u *hook.Unsubscribe) []string {
	if !p.hooks.has(mqtt.OnUnsubscribe) && !slices.ContainsFunc(u.Filters, needsRewriting) {
		return nil
	}
	changed := p.hooks.OnUnsubscribe(findConnection(&u.Client).client, convertUnsubscribe(u)).Filters
	filters := make([]string, len(changed))
	for i, f := range changed {
		filters[i] = readFilter(f.Filter)
	}
	return filters
}

func (p *plugin) OnUnsubscribed(u *hook.Unsubscribe) {
	c := findConnection(&u.Client)
	for _, filter := range u.Filters {
		c.client.State.Subscriptions.Delete(filter)
	}
	p.hooks.OnUnsubscribed(c.client, convertUnsubscribe(u))
	c.refuseLateChange()
}
