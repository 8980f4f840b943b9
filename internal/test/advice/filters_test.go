package advice

import (
	"crypto/tls"

	"github.com/mqadmin/mqadmin/internal/admin/finding"
	"github.com/mqadmin/mqadmin/internal/broker"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/test/kit/mqtttest"
)

// subscribe connects ann's durable client, and subscribes it to places/+.
func (h *host) subscribe() error {
	dialer := tls.Dialer{Config: &tls.Config{RootCAs: h.certificate.Pool(), ServerName: "localhost"}}
	conn, err := dialer.DialContext(h.t.Context(), "tcp", h.address)
	if err != nil {
		return err
	}
	defer conn.Close()
	c := mqtttest.New(conn, packet.V311)
	connect := &packet.Connect{Version: packet.V311, ClientID: "phone", Username: "ann", HasUsername: true, Password: []byte("secret"), HasPassword: true}
	if _, err := c.Connect(connect); err != nil {
		return err
	}
	return c.Subscribe("places/+", 1)
}

func listFilterRows() []row {
	return []row{
		{kind: finding.FilterWide, runReal: func(h *host) {
			h.check(h.subscribe())
			h.writeFile("acl", "topic places/bob\n")
			a := h.find()
			a.expectWords("places/+")
			a.runCommand()
			h.check(h.subscribe())
		}},
		{kind: finding.SubscriptionUnused, runReal: func(h *host) {
			closing := make(chan struct{})
			h.check(h.broker.Inline().Run(h.t.Context(), broker.InlineSubscription{
				InlineSession: broker.InlineSession{Name: "former", Closing: closing}, Filter: "orders/#", OnSubscribed: func() { close(closing) },
			}))
			a := h.find()
			a.expectWords("orders/#")
			a.runCommand()
		}},
		{kind: finding.HandlerFailed, runReal: func(h *host) {
			in, ending := h.broker.Inline(), make(chan struct{})
			refuse := func(broker.InlineMessage) broker.InlineOutcome { close(ending); return broker.InlineRefused }
			publish := func() { h.check(in.Publish(h.t.Context(), "shop", &packet.Publish{Topic: "orders/17", QoS: 1})) }
			h.check(in.Run(h.t.Context(), broker.InlineSubscription{
				InlineSession: broker.InlineSession{Name: "orders", Handle: refuse}, Filter: "orders/#", OnSubscribed: publish,
				Ending: ending, OnUnsubscribed: func() {},
			}))
			a := h.find()
			a.look("orders/17")
			a.do("delete their session", func() { h.run("mqadmin session delete 'client_id=~/failed$' --yes") })
		}},
		{kind: finding.FilterRefused, runReal: func(h *host) {
			h.check(h.subscribe())
			h.writeFile("acl", "topic other\n")
			h.find().do("Add a rule that allows it", func() { h.run("mqadmin acl add user=ann topic=places/+ access=read") })
			h.check(h.subscribe())
		}},
	}
}
