package bridge

import (
	"slices"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

// Marker is the name of a user property with which brokers of this kind name their clusters to
// each other, and the clusters that a message has crossed. So a message does not go back to where
// it came from when each of two clusters has a bridge to the other. Other brokers are sent none.
const Marker = "mqadmin-bridge"

// clusterOf returns the cluster that answered a CONNECT, "" if it is a broker of another kind.
func clusterOf(ack *packet.Connack) string {
	for _, u := range ack.User {
		if u.Name == Marker {
			return u.Value
		}
	}
	return ""
}

// hasBeenIn reports whether a message has crossed a cluster.
func hasBeenIn(p *packet.Publish, cluster string) bool {
	return p.Properties != nil && slices.Contains(p.Properties.User, message.UserProperty{Name: Marker, Value: cluster})
}

// marks has the properties that record from which cluster a message comes, by cluster.
type marks map[string]*message.Properties

func (m marks) find(cluster string) *message.Properties {
	if m[cluster] == nil {
		m[cluster] = &message.Properties{User: []message.UserProperty{{Name: Marker, Value: cluster}}}
	}
	return m[cluster]
}

// addMark adds a mark to the properties of a message. Those without any share the mark.
func addMark(p *packet.Publish, mark *message.Properties) {
	if p.Properties == nil {
		p.Properties = mark
		return
	}
	all := *p.Properties
	all.User = append(slices.Clip(all.User), mark.User...)
	p.Properties = &all
}
