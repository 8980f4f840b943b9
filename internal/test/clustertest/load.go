package clustertest

import (
	"context"
	"fmt"
	"math"
	"time"

	"github.com/mqadmin/mqadmin/internal/mqtt/loadgen"
)

// SendToCleanGroup publishes QoS 2 messages to a shared group, with a clean publisher and member at each address.
// It returns an error unless each message arrives exactly once.
func SendToCleanGroup(ctx context.Context, version byte, messages int, addresses ...string) error {
	var nodes []loadgen.Endpoint
	for _, address := range addresses {
		nodes = append(nodes, loadgen.Endpoint{Address: address})
	}
	name := fmt.Sprint("count", version)
	flow := loadgen.New(loadgen.Config{
		PublishAt: nodes, SubscribeAt: nodes, Publishers: len(nodes), Subscribers: len(nodes), Login: loadgen.Login{Version: version},
		Name: name, Topic: name, Shape: loadgen.Shared, QoS: 2, PayloadBytes: loadgen.MinPayload,
		Count: int64(messages), Window: 100, Backlog: math.MaxInt, Patience: time.Minute,
	})
	defer flow.Close()
	if err := flow.Connect(ctx); err != nil {
		return err
	}
	flow.Start()
	if err := flow.Wait(ctx, nil); err != nil {
		return fmt.Errorf("%w; messages: %+v", err, flow.Counts())
	}
	return nil
}
