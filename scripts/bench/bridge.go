package main

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

// BridgeRow compares a message that crosses a bridge with one for a subscriber of this broker: the
// CPU of the broker that receives it. On both sides one durable session of MQTT 5, that of the
// bridge or the subscriber, gets the messages of ten publishers, and each is stored until it is
// acknowledged. The rate is the same, too. In a closed loop the second broker would lower the rate,
// and then fewer messages share the cost of a wait for the disk.
type BridgeRow struct {
	Crossed, Local time.Duration // of CPU
	Ratio, Bound   float64
}

const (
	// bridgeBound is the most that Ratio may be.
	bridgeBound = 1.3
	// bridgeRate is the number of messages a second.
	bridgeRate = 3000
)

// Bridge measures messages of QoS 1 that cross a bridge to a second broker, in turns with messages
// that do not.
func Bridge(ctx context.Context, l *Launcher, rounds int, t Times, out io.Writer) (BridgeRow, error) {
	var crossed, local, ratios []float64
	for range rounds {
		here, err := l.Start(ctx, Ours)
		if err != nil {
			return BridgeRow{}, err
		}
		s := Spec{
			Kind: Rate, Rate: bridgeRate, Shape: All, QoS: 1, Publishers: 10, Subscribers: 1, Window: 100, Version: packet.V5, Persistent: true,
			Warmup: t.Warmup, Measure: t.Measure, Patience: 10 * time.Second, Address: here.Address, PID: here.PID(),
		}
		a, err := l.load(ctx, s)
		if err == nil {
			var b Result
			if b, err = l.cross(ctx, s, here.Address); err == nil {
				crossed, local, ratios = append(crossed, b.PerUnits()/100_000), append(local, a.PerUnits()/100_000), append(ratios, b.PerUnits()/a.PerUnits())
			}
		}
		here.Stop()
		if err != nil {
			return BridgeRow{}, err
		}
	}
	seconds := func(list []float64) time.Duration {
		middle, _ := middleOf(list)
		return time.Duration(middle * float64(time.Second)).Round(10 * time.Nanosecond)
	}
	ratio, _ := middleOf(ratios)
	row := BridgeRow{seconds(crossed), seconds(local), ratio, bridgeBound}
	fmt.Fprintf(out, "%-44s %s of CPU for each message, %.2f × one for a durable subscriber here, at most %.1f ×\n", "bridge", row.Crossed, row.Ratio, row.Bound)
	return row, nil
}

// cross measures a broker with a bridge to the subscriber's broker.
func (l *Launcher) cross(ctx context.Context, s Spec, remote string) (Result, error) {
	with := *l
	with.Dir = l.Dir + "/bridge"
	with.Settings = []string{
		"plugins.vmq_bridge = on", "vmq_bridge.tcp.b = " + remote, "vmq_bridge.tcp.b.mqtt_version = 5",
		"vmq_bridge.tcp.b.restart_timeout = 1", "vmq_bridge.tcp.b.topic.1 = * out 1",
	}
	server, err := with.Start(ctx, Ours)
	if err != nil {
		return Result{}, err
	}
	defer server.Stop()
	s.PublishAt, s.PID = server.Address, server.PID()
	return with.load(ctx, s)
}
