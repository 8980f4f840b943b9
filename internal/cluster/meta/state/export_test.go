package state

import (
	"fmt"

	"github.com/mqadmin/mqadmin/internal/cluster/meta/metapb"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// Machine is the state machine of members 1 and 2, for tests of packages that use its events.
type Machine struct {
	state *State
	maker *maker
	index uint64
	fatal interface{ Fatal(...any) }
}

// NewMachine returns a state machine with all levels enabled.
func NewMachine(t interface{ Fatal(...any) }) *Machine {
	m := &Machine{maker: newMaker(), fatal: t}
	m.state, m.index = twoMembers(t, m.maker)
	m.state.level = Level
	return m
}

func (m *Machine) apply(node message.NodeID, c *metapb.Command) (Result, []Event) {
	m.index++
	r, err := m.state.Apply(m.index, m.maker.from(uint64(node), c))
	if err != nil || r.Err != nil {
		m.fatal.Fatal(fmt.Sprintf("%T: %v, %v", c.GetOp(), err, r.Err))
	}
	return r, m.state.TakeEvents()
}

func (m *Machine) epoch(id message.SessionID) *metapb.Epoch {
	s, _ := m.state.sessions.Get(id.Key())
	return EpochToPB(s.Epoch)
}

// Register makes a node the owner of a session.
func (m *Machine) Register(node message.NodeID, id message.SessionID, clean bool) []Event {
	_, events := m.apply(node, registerCmd(id.ClientID, clean, true))
	return events
}

// EndRegistration ends the connection of a session.
func (m *Machine) EndRegistration(node message.NodeID, id message.SessionID) []Event {
	release := &metapb.Release{Client: id.ClientID, Epoch: m.epoch(id), Durable: true, Expiry: 60}
	_, events := m.apply(node, &metapb.Command{Op: &metapb.Command_Release{Release: release}})
	return events
}

// RemoveSource removes the oldest source of a session.
func (m *Machine) RemoveSource(node message.NodeID, id message.SessionID) []Event {
	s, _ := m.state.sessions.Get(id.Key())
	strike := &metapb.StrikeSource{Client: id.ClientID, Source: SourceToPB(s.Sources[0])}
	_, events := m.apply(node, &metapb.Command{Op: &metapb.Command_StrikeSource{StrikeSource: strike}})
	return events
}

// Subscribe subscribes a session to filters with one command.
func (m *Machine) Subscribe(node message.NodeID, id message.SessionID, filters []string) []Event {
	sub := &metapb.Subscribe{Client: id.ClientID, Epoch: m.epoch(id)}
	for _, f := range filters {
		sub.Subscriptions = append(sub.Subscriptions, &metapb.Subscription{Filter: f, Qos: 1})
	}
	_, events := m.apply(node, &metapb.Command{Op: &metapb.Command_Subscribe{Subscribe: sub}})
	return events
}

// Unsubscribe removes the subscriptions of a session to filters.
func (m *Machine) Unsubscribe(node message.NodeID, id message.SessionID, filters []string) []Event {
	unsubscribe := &metapb.Unsubscribe{Client: id.ClientID, Epoch: m.epoch(id), Filters: filters}
	_, events := m.apply(node, &metapb.Command{Op: &metapb.Command_Unsubscribe{Unsubscribe: unsubscribe}})
	return events
}

// Restart replaces the state by the one read from its snapshot.
func (m *Machine) Restart() { m.state = reload(m.fatal, m.state) }

// View returns the state itself, so later commands change the view.
func (m *Machine) View() *View { return &m.state.View }

// Index returns the index of the last command.
func (m *Machine) Index() uint64 { return m.index }

// Connect makes a node the owner of a clean session.
func (m *Machine) Connect(node message.NodeID, id message.SessionID) []Event {
	_, events := m.apply(node, registerCmd(id.ClientID, true, false))
	return events
}

// End ends a clean session.
func (m *Machine) End(node message.NodeID, id message.SessionID) []Event {
	_, events := m.apply(node, &metapb.Command{Op: &metapb.Command_Release{Release: &metapb.Release{Client: id.ClientID, Epoch: m.epoch(id)}}})
	return events
}

// Join makes a clean session a member of a shared group.
func (m *Machine) Join(node message.NodeID, id message.SessionID, filter string) []Event {
	_, events := m.apply(node, &metapb.Command{Op: &metapb.Command_JoinShared{JoinShared: &metapb.JoinShared{
		Client: id.ClientID, Epoch: m.epoch(id), Subscription: &metapb.Subscription{Filter: filter, Qos: 1},
	}}})
	return events
}
