package session

import (
	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

// authExchange is the state of enhanced authentication (MQTT 5.0 §4.12), for a CONNECT with an
// authentication method. Only the reader uses it.
type authExchange struct {
	method string
	// connect is the CONNECT until the first exchange succeeds, nil afterwards. assignedID is for
	// its CONNACK.
	connect    *packet.Connect
	assignedID string
	// step has the last AUTH of the current exchange; nil between exchanges.
	step       *hook.Auth
	rounds     int
	provedUser string // user name that the method has proved
}

// authenticate begins the exchange for CONNECT. mqtt_connect_timeout limits the whole exchange.
func (c *conn) authenticate(p *packet.Connect, assigned string) (staysOpen bool) {
	c.client = c.newRegisterHook(p).Client
	c.auth = &authExchange{method: p.AuthMethod, connect: p, assignedID: assigned}
	return c.beginAuth(p.AuthData, p.User, false)
}

func (c *conn) beginAuth(data []byte, user []message.UserProperty, again bool) (staysOpen bool) {
	x := c.auth
	x.rounds = 0
	x.step = &hook.Auth{Client: c.client, Method: x.method, Reauthenticate: again, Connect: x.connect}
	return c.runAuthStep(data, user)
}

// onAuth handles AUTH.
func (c *conn) onAuth(p *packet.Auth) (staysOpen bool) {
	c.m.count.received[packet.TypeAuth].inc(c.version, p.Reason)
	x := c.auth
	switch {
	case x == nil: // [MQTT-4.12.0-7]
		return c.fail(packet.ProtocolError, "AUTH is not allowed because CONNECT named no authentication method")
	case p.Method != x.method: // [MQTT-4.12.0-5] [MQTT-4.12.1-1]
		return c.fail(packet.BadAuthenticationMethod, "the authentication method differs from the one in CONNECT")
	case (p.Reason == packet.ReAuthenticate) == (x.step != nil): // [MQTT-4.12.0-3]
		return c.fail(packet.ProtocolError, "the reason code in the AUTH packet is not valid at this step of the authentication")
	case x.step == nil:
		// The client may send other packets meanwhile, so the limit is a timer.
		c.setTimer(reauthTimer, c.settings.ConnectTimeout, func() { c.fail(packet.NotAuthorized, "re-authentication took too long") })
		return c.beginAuth(p.Data, p.User, true)
	}
	return c.runAuthStep(p.Data, p.User)
}

// runAuthStep passes data from the client to the plugins and sends their answer.
func (c *conn) runAuthStep(data []byte, user []message.UserProperty) (staysOpen bool) {
	x := c.auth
	x.rounds++
	if x.rounds > c.settings.AuthMaxRounds {
		c.m.count.authRounds.Inc()
		return c.fail(packet.NotAuthorized, "authentication needs more steps than authentication_max_rounds allows")
	}
	x.step.Data, x.step.User = data, user
	res := c.listener.Chain.OnAuth(c.ctx, x.step)
	x.step.Connect = nil
	if !res.Allowed() {
		return c.refuse(res) // [MQTT-4.12.0-4] [MQTT-4.12.1-2]
	}
	if x.step.Answer.Continue { // [MQTT-4.12.0-2]
		return c.sendAuth(packet.ContinueAuthentication)
	}
	return c.finishAuth()
}

// finishAuth ends a successful exchange: the first with CONNACK, a re-authentication with AUTH.
func (c *conn) finishAuth() (staysOpen bool) {
	x := c.auth
	name := x.step.Answer.Username
	if p := x.connect; p != nil {
		if c.listener.Identity != "" && name != "" && name != c.listener.Identity {
			return c.fail(packet.NotAuthorized, "the user name differs from the one in the client certificate")
		}
		x.connect, x.provedUser = nil, name
		staysOpen = c.acceptClient(p, x.assignedID)
		x.step = nil // after CONNACK, which contains data of the step
		return staysOpen
	}
	if name != x.provedUser {
		return c.fail(packet.NotAuthorized, "re-authentication cannot change the user of a connection")
	}
	if x.step.Answer.CheckSubscriptions {
		if res := c.authorizeAfterAuth(); !res.Allowed() {
			return c.refuse(res)
		}
	}
	c.setTimer(reauthTimer, 0, nil)
	if a := &x.step.Answer; a.MaxConnectionLifetime != nil {
		c.limitLifetime(lifetimeTimer, *a.MaxConnectionLifetime, a.LifetimeCause)
	}
	staysOpen = c.sendAuth(packet.Success)
	x.step = nil
	return staysOpen
}

// sendAuth sends AUTH with the method of CONNECT [MQTT-4.12.0-5].
func (c *conn) sendAuth(r packet.Reason) (staysOpen bool) {
	a := &c.auth.step.Answer
	c.m.count.sent[packet.TypeAuth].inc(c.version, r)
	return c.send(c.round.Waker(), &packet.Auth{Reason: r, Method: c.auth.method, Data: a.Data, User: a.User})
}
