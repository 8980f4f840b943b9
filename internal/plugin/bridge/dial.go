package bridge

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"slices"

	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

// level is a protocol level of CONNECT: a version, perhaps with bridgeBit.
type level byte

// bridgeBit asks a broker of MQTT 3 to keep retain flags, and not to send the bridge's own messages back.
const bridgeBit = 0x80

func (l level) version() byte  { return byte(l &^ bridgeBit) }
func (l level) isBridge() bool { return l&bridgeBit != 0 }

// levels returns the protocol levels in the order in which they are tried.
func (c *Config) levels() (list []level) {
	for _, version := range []byte{c.Version, packet.V311, packet.V31, packet.V5} {
		if slices.Contains(list, level(version)) {
			continue
		}
		if c.Private && version != packet.V5 {
			list = append(list, level(version|bridgeBit))
		}
		list = append(list, level(version))
	}
	return list
}

// errSelf: the messages of the bridge would return for ever.
var errSelf = errors.New("the remote broker is a node of this cluster, or is connected to this cluster with the bridge's client id: " +
	"set another address or client_id for the bridge")

// mayBeWrongLevel reports whether another protocol level may avoid an error. Many brokers close the
// connection at a level that they do not know, or answer in another version.
func mayBeWrongLevel(err error) bool {
	r, isRefusal := errors.AsType[*refusal](err)
	_, isUnreadable := errors.AsType[*packet.Error](err)
	return isRefusal && r.reason == packet.UnsupportedProtocolVersion || isUnreadable || errors.Is(err, errNoConnack)
}

// dial connects to the remote broker, with the protocol level that worked last, or else with another one.
func (b *bridge) dial(ctx context.Context) (*end, error) {
	m := b.memory
	e, firstErr := b.dialAs(ctx, m.level)
	if !mayBeWrongLevel(firstErr) {
		return e, firstErr
	}
	for _, l := range b.cfg.levels() {
		if l == m.level {
			continue
		}
		e, err := b.dialAs(ctx, l)
		if mayBeWrongLevel(err) {
			continue
		}
		if err != nil {
			return nil, err
		}
		if _, isRefusal := errors.AsType[*refusal](firstErr); !isRefusal { // perhaps the broker was just starting
			e.close()
			if e, err = b.dialAs(ctx, m.level); !mayBeWrongLevel(err) {
				return e, err
			}
			if e, err = b.dialAs(ctx, l); err != nil {
				return nil, err
			}
		}
		if l.version() != m.level.version() {
			b.log.Warn("the remote broker does not accept the preferred MQTT version, so the bridge uses another version", "wanted", m.level.version(),
				"used", l.version())
		}
		m.level = l
		return e, nil
	}
	return nil, firstErr
}

// dialAs connects with one protocol level, and records what CONNACK says about the remote session.
func (b *bridge) dialAs(ctx context.Context, l level) (*end, error) {
	ctx, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	nc, err := b.dialSocket(ctx)
	if err != nil {
		return nil, err
	}
	m, hello := b.memory, b.cfg.newConnect(l, b.broker.Cluster())
	e, err := open(ctx, nc, hello)
	if _, isRefusal := errors.AsType[*refusal](err); err != nil {
		m.unanswered[l] = m.unanswered[l] || !isRefusal
		return nil, err
	}
	if clusterOf(e.ack) == b.broker.Cluster() || b.broker.HasClient(hello.ClientID) {
		e.close()
		return nil, errSelf
	}
	// MQTT 3.1 has no Session Present, and a CONNECT without an answer may have begun a new session.
	m.isSessionLost = m.isSessionLost || b.cfg.CleanStart || !e.ack.SessionPresent && e.version != packet.V31
	m.mayHaveLostData = m.mayHaveLostData || !e.ack.SessionPresent || m.unanswered[l]
	delete(m.unanswered, l)
	return e, nil
}

func (b *bridge) dialSocket(ctx context.Context) (net.Conn, error) {
	if b.cfg.TLS == nil {
		return b.broker.DialRemote(ctx, b.cfg.Network, b.cfg.Address)
	}
	c, err := b.cfg.TLS.Config() // each time: the files may have been renewed
	if err != nil {
		return nil, err
	}
	if c.ServerName == "" {
		c.ServerName, _, _ = net.SplitHostPort(b.cfg.Address) // the address was checked with the settings
	}
	nc, err := b.broker.DialRemote(ctx, b.cfg.Network, b.cfg.Address)
	if err != nil {
		return nil, err
	}
	secure := tls.Client(nc, c)
	if err := secure.HandshakeContext(ctx); err != nil {
		nc.Close()
		return nil, fmt.Errorf("TLS handshake: %s", describeError(err))
	}
	return secure, nil
}
