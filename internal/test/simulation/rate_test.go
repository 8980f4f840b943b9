package simulation_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/test/simulation"
)

func TestRateOfAUserHoldsWhenDevicesReconnect(t *testing.T) {
	const rate, seconds, devices = 2, 5, 10
	for _, setting := range []string{"max_message_rate_per_user", "user_quota.max_message_rate"} {
		t.Run(setting, func(t *testing.T) {
			runWorkQueue(t, func(q *workQueue, a, _ *simulation.Node) {
				reader := q.expectAdmitted(q.newClientOf("", "reader", false), a)
				subscribe(q.Cluster, reader, "t", 1)
				takeOver := func(device int) *simulation.Client {
					cl := q.newClientOf("ann", fmt.Sprint(device), false)
					if _, err := cl.Connect(a); err != nil {
						q.T.Fatal(err)
					}
					return cl
				}
				began := time.Now()
				for round := range seconds {
					for device := range devices {
						takeOver(device).Publish("t", fmt.Sprint(round, "/", device), 1, false)
					}
					time.Sleep(time.Second)
				}
				for device := range devices {
					takeOver(device)
				}
				if got, took := len(reader.Got()), time.Since(began); got < rate*seconds || float64(got) > rate*(took.Seconds()+1) {
					q.T.Errorf("%d messages have passed in %v", got, took)
				}
				began = time.Now()
				<-takeOver(0).Publish("t", "last", 1, false).Done()
				if took := time.Since(began); took > time.Second {
					q.T.Errorf("the next message has waited for %v", took)
				}
			}, setting, fmt.Sprint(rate))
		})
	}
}
