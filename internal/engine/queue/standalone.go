package queue

import (
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/ticket"
)

// Standalone is the LiveSettings, Observer, Cluster, Wills and Failover of a Manager that has been given none: there are no limits, and no
// other nodes. A type that differs in a few answers embeds it.
type Standalone struct{}

// QueueOptions implements LiveSettings.
func (Standalone) QueueOptions() Options { return Options{MaxOnline: -1, MaxOffline: -1} }

// ConfiguredOptions implements LiveSettings.
func (Standalone) ConfiguredOptions(_ message.SessionID, o Options) Options { return o }

// IsOnlineOnly implements LiveSettings.
func (Standalone) IsOnlineOnly(string) bool { return false }

// RefusesWhenFull implements LiveSettings.
func (Standalone) RefusesWhenFull() bool { return false }

// OnStored implements Observer.
func (Standalone) OnStored(message.SessionID, *message.Message, byte) {}

// OnDropped implements Observer.
func (Standalone) OnDropped(message.SessionID, *message.Message, byte, string) {}

// OnExpired implements Observer.
func (Standalone) OnExpired(message.SessionID, []message.Subscription) {}

// HasMoved implements Cluster.
func (Standalone) HasMoved(message.SessionID) bool { return false }

// ExpireSession implements Cluster.
func (Standalone) ExpireSession(message.SessionID, message.Epoch) ([]message.Subscription, bool) {
	return nil, true
}

// Publish implements Wills. Without a router, a will has no destination.
func (Standalone) Publish(_ message.SessionID, _ Will, done func(error)) { done(nil) }

// HasLatestState implements Failover.
func (Standalone) HasLatestState(message.SessionID, bool) bool { return true }

// HadSplitBrain implements Failover.
func (Standalone) HadSplitBrain(message.SessionID) bool { return false }

// WasFetched implements Failover.
func (Standalone) WasFetched(ticket.ID) bool { return false }
