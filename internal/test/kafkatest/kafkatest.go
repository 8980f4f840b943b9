// Package kafkatest runs Apache Kafka, or franz-go's kfake in the test's process, and reads their topics with kcat. That program shares
// no code with franz-go, so a mistake in that library's encoding cannot cancel out.
package kafkatest

import (
	"net"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
)

// Cluster has three servers on the loopback interface, unless an option changes that number.
type Cluster struct {
	*kfake.Cluster
	// Servers are in the order of their node ids.
	Servers []*Server
}

// Start returns a running cluster without topics. The caller must close it.
func Start(options ...kfake.Opt) (c *Cluster, err error) {
	c = &Cluster{}
	listen := func(string, string) (net.Listener, error) {
		s, err := newServer()
		c.Servers = append(c.Servers, s)
		return s, err
	}
	c.Cluster, err = kfake.NewCluster(append(options, kfake.ListenFn(listen))...)
	return c, err
}

// New returns a cluster that runs until the test ends.
func New(t testing.TB, options ...kfake.Opt) *Cluster {
	t.Helper()
	c, err := Start(options...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c
}

// Seeds returns the addresses of the servers, separated by commas.
func (c *Cluster) Seeds() string {
	addresses := make([]string, len(c.Servers))
	for i, s := range c.Servers {
		addresses[i] = s.Addr().String()
	}
	return strings.Join(addresses, ",")
}

// URL is that of a sink, for a cluster without TLS and users.
func (c *Cluster) URL() string { return "kafka://" + c.Seeds() }

// Stop stops all servers. They keep their records.
func (c *Cluster) Stop() {
	for _, s := range c.Servers {
		s.Stop()
	}
}

// Resume ends the effect of Stop.
func (c *Cluster) Resume(t testing.TB) {
	t.Helper()
	for _, s := range c.Servers {
		if err := s.Resume(); err != nil {
			t.Fatal(err)
		}
	}
}

// CountRecords returns the number of records in all partitions of a topic.
func (c *Cluster) CountRecords(topic string) (count int) {
	for _, p := range c.PartitionInfos(topic) {
		count += int(p.HighWatermark)
	}
	return count
}

// MoveLeaders gives each partition of a topic to the next server.
func (c *Cluster) MoveLeaders(t testing.TB, topic string) {
	t.Helper()
	for i := range c.PartitionInfos(topic) {
		partition := int32(i)
		if err := c.MoveTopicPartition(topic, partition, (c.LeaderFor(topic, partition)+1)%int32(len(c.Servers))); err != nil {
			t.Fatal(err)
		}
	}
}
