package embedded_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"

	mqtt "github.com/mochi-mqtt/server/v2"
	"github.com/mochi-mqtt/server/v2/hooks/auth"
	"github.com/mochi-mqtt/server/v2/listeners"
	"github.com/mochi-mqtt/server/v2/packets"

	"github.com/mqadmin/mqadmin/api/embedded"
	mqadminv1 "github.com/mqadmin/mqadmin/api/mqadmin/v1"
)

func Example() {
	server := embedded.New(&mqtt.Options{Logger: slog.New(slog.DiscardHandler)})
	defer server.Close()

	received := make(chan string, 1)
	err := errors.Join(
		server.AddHook(new(auth.AllowHook), nil),
		server.AddListener(listeners.NewTCP(listeners.Config{ID: "tcp", Address: "127.0.0.1:0"})),
		server.Serve(),
		server.Subscribe("sensors/#", 1, func(_ *mqtt.Client, _ packets.Subscription, pk packets.Packet) {
			received <- pk.TopicName + " " + string(pk.Payload)
		}),
		server.Publish("sensors/kitchen", []byte("21.5"), false, 1),
	)
	if err != nil {
		panic(err)
	}
	fmt.Println(<-received)
	// Output: sensors/kitchen 21.5
}

// lowerCase is a hook that changes the topic of each message.
type lowerCase struct{ mqtt.HookBase }

func (*lowerCase) Provides(method byte) bool {
	return method == mqtt.OnPublish || method == mqtt.OnPublished
}

func (*lowerCase) OnPublish(_ *mqtt.Client, pk packets.Packet) (packets.Packet, error) {
	pk.TopicName = strings.ToLower(pk.TopicName)
	return pk, nil
}

func (*lowerCase) OnPublished(_ *mqtt.Client, pk packets.Packet) { fmt.Println("stored", pk.TopicName) }

func ExampleServer_AddHook() {
	server := embedded.New(&mqtt.Options{Logger: slog.New(slog.DiscardHandler)})
	defer server.Close()

	if err := errors.Join(server.AddHook(new(lowerCase), nil), server.Publish("Orders/New", nil, false, 1)); err != nil {
		panic(err)
	}
	// Output: stored orders/new
}

// A declared group keeps its jobs until a handler has returned for each of them.
func ExampleServer_Admin() {
	server := embedded.New(&mqtt.Options{Logger: slog.New(slog.DiscardHandler)})
	defer server.Close()

	conn, err := server.Admin()
	if err != nil {
		panic(err)
	}
	_, err = mqadminv1.NewGroupServiceClient(conn).AddGroup(context.Background(), &mqadminv1.AddGroupRequest{Name: "billing", Topic: "invoices/#"})
	done := make(chan string, 1)
	err = errors.Join(err,
		server.Publish("invoices/new", []byte("invoice 7"), false, 2),
		server.Subscribe("$share/billing/invoices/#", 1, func(_ *mqtt.Client, _ packets.Subscription, pk packets.Packet) { done <- string(pk.Payload) }),
	)
	if err != nil {
		panic(err)
	}
	fmt.Println(<-done)
	// Output: invoice 7
}

// This program is "broker" with one more hook.
func ExampleMain() {
	embedded.Main(func(server *embedded.Server) error {
		return server.AddHook(new(lowerCase), nil)
	})
}
