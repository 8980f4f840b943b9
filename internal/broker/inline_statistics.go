package broker

import (
	"time"

	"github.com/mqadmin/mqadmin/internal/observe/metrics"
)

// Statistics are some metrics of a node, for the program that embeds it.
type Statistics struct {
	BytesReceived, BytesSent          int64
	PacketsReceived, PacketsSent      int64
	MessagesReceived, MessagesSent    int64
	Waiting, Dropped, Expired         int64
	Sessions, Subscriptions, Retained int64
	HeapBytes                         int64
}

// ReadStatistics reads only the metrics that it needs, because the program calls it every second.
func (in *Inline) ReadStatistics() (s Statistics) {
	var figures []metrics.Figure
	var sums []*int64
	add := func(sum *int64, metric string) {
		figures, sums = append(figures, metrics.Figure{Name: metric}), append(sums, sum)
	}
	for sum, metric := range map[*int64]string{
		&s.BytesReceived: "bytes_received", &s.BytesSent: "bytes_sent",
		&s.MessagesReceived: "mqtt_publish_received", &s.MessagesSent: "mqtt_publish_sent",
		&s.Waiting: "queue_message_waiting", &s.Dropped: "queue_message_drop", &s.Expired: "queue_message_expired",
		&s.Sessions: "queue_processes", &s.Subscriptions: "router_subscriptions", &s.Retained: "retain_messages",
		&s.HeapBytes: "vm_memory_processes_used",
	} {
		add(sum, metric)
	}
	inBothDirections := []string{"publish", "puback", "pubrec", "pubrel", "pubcomp", "disconnect", "auth"}
	for _, kind := range append([]string{"connect", "subscribe", "unsubscribe", "pingreq"}, inBothDirections...) {
		add(&s.PacketsReceived, "mqtt_"+kind+"_received")
	}
	for _, kind := range append([]string{"connack", "suback", "unsuback", "pingresp"}, inBothDirections...) {
		add(&s.PacketsSent, "mqtt_"+kind+"_sent")
	}
	_, series := metrics.NewHistory(in.metrics, 1, figures...).Read(time.Now())
	for i, sum := range sums {
		*sum += series[i].Values[0]
	}
	return s
}
