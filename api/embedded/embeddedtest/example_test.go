package embeddedtest_test

import (
	"errors"
	"fmt"
	"io"
	"testing"

	mqtt "github.com/mochi-mqtt/server/v2"
	"github.com/mochi-mqtt/server/v2/hooks/auth"
	"github.com/mochi-mqtt/server/v2/packets"

	"github.com/mqadmin/mqadmin/api/embedded"
	"github.com/mqadmin/mqadmin/api/embedded/embeddedtest"
)

func ExampleCluster() {
	t := new(exampleTest) // a test passes its *testing.T
	defer func() { t.finish() }()

	nodes := embeddedtest.Cluster(t, 2, func(s *embedded.Server) error {
		return s.AddHook(new(auth.AllowHook), nil)
	})
	received := make(chan string, 2)
	err := errors.Join(
		nodes[1].Subscribe("orders/#", 1, func(_ *mqtt.Client, _ packets.Subscription, pk packets.Packet) { received <- string(pk.Payload) }),
		nodes[0].Publish("orders/new", []byte("42"), false, 1),
	)
	if err != nil {
		t.Fatalf("%v", err)
	}
	nodes[0].Crash()
	fmt.Println(<-received)
	// Output: 42
}

// exampleTest has the methods of testing.T that Cluster uses.
type exampleTest struct {
	testing.TB
	finish func()
}

func (*exampleTest) Helper()                        {}
func (*exampleTest) Output() io.Writer              { return io.Discard }
func (*exampleTest) Errorf(format string, a ...any) { fmt.Printf(format+"\n", a...) }
func (*exampleTest) Fatalf(format string, a ...any) { panic(fmt.Sprintf(format, a...)) }
func (t *exampleTest) Cleanup(f func())             { t.finish = f }
