package broker

import (
	"fmt"
	"net"
	"strconv"
	"strings"

	"github.com/mqadmin/mqadmin/internal/config"
	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/engine/listener"
	"github.com/mqadmin/mqadmin/internal/observe/logging"
)

// ListenerSet starts the listeners of the settings, of operators, and of the program that embeds the broker.
type ListenerSet struct {
	cfg       *config.Config
	live      *config.Live
	log       *logging.Logger
	name      string
	listeners *listener.Manager
	hooks     *hook.Registry
	cordon    *cordon
}

// Listeners returns the listeners of the node.
func (b *Broker) Listeners() *ListenerSet { return b.listenerSet }

// start opens the listeners of the settings that take clients, or those for machines.
func (s *ListenerSet) start(mqtt bool) error {
	for _, l := range s.cfg.Listeners() {
		if l.Cluster() || l.MQTT() != mqtt || mqtt && s.cfg.IsWitness() {
			continue
		}
		c := listenerConfig(s.cfg, l)
		if _, err := s.hooks.Chain(c.AuthPlugins, c.AuthzPlugins); err != nil {
			return fmt.Errorf("%s: %w", c.Key, err)
		}
		switch err := s.cordon.startListener(c); {
		case err != nil && l.IsOptional: // containers that share the network of their host also share this port
			s.log.Warn("the web console is off, because its port cannot be opened; set container.console_port to a free port, or to 0", "error", err)
		case err != nil:
			return err
		}
	}
	return nil
}

// configure checks a listener of an operator as one of the file.
func (s *ListenerSet) configure(kind, address string, options map[string]string) (listener.Config, error) {
	l, err := s.live.Config().RunListener(kind, address, options)
	if err != nil {
		return listener.Config{}, err
	}
	if l.MQTT() && s.cfg.IsWitness() {
		return listener.Config{}, newWitnessError(s.name)
	}
	c := listenerConfig(s.live.Config(), l)
	_, err = s.hooks.Chain(c.AuthPlugins, c.AuthzPlugins)
	return c, err
}

// FindAddress returns the address that a listener has bound, or "" if there is no such listener. key is that of its setting.
func (s *ListenerSet) FindAddress(key string) string {
	for _, st := range s.listeners.List() {
		if st.Config.Key.String() == key {
			return formatAddress(st)
		}
	}
	return ""
}

// mqttAddresses lists where clients connect.
func (s *ListenerSet) mqttAddresses() string {
	var out []string
	for _, st := range s.listeners.List() {
		if st.Config.Type.MQTT() {
			out = append(out, formatAddress(st))
		}
	}
	if len(out) == 0 {
		return "no listener"
	}
	return strings.Join(out, ", ")
}

// ExternalListener describes a listener whose socket belongs to the program.
type ExternalListener struct {
	listener.Key
	// Network and Address are only shown.
	Network, Address string
}

// AddExternal adds a listener for Adopt. It has the settings that apply to all listeners of its type.
func (s *ListenerSet) AddExternal(l ExternalListener) error {
	kind := listener.TCP
	if l.Type == listener.WS || l.Type == listener.WSS {
		kind = listener.WS // the certificates belong to the program
	}
	c, err := s.configure(string(kind), "127.0.0.1:0", map[string]string{"proxy_protocol": "off"})
	if err != nil {
		return err
	}
	c.Key, c.IsExternal = l.Key, true
	c.Network, c.Address = l.Network, l.Address
	c.Forwarded = nil
	return s.cordon.startListener(c)
}

// DeleteExternal removes a listener of AddExternal, and ends its connections.
func (s *ListenerSet) DeleteExternal(k listener.Key) error { return s.listeners.Delete(k) }

// Adopt is listener.Manager.Adopt.
func (s *ListenerSet) Adopt(k listener.Key, source string, c net.Conn) error {
	return s.listeners.Adopt(k, source, c)
}

func formatAddress(st listener.Status) string {
	if st.Port == 0 {
		return st.Address
	}
	return net.JoinHostPort(st.Address, strconv.Itoa(st.Port))
}
