package worker_test

import (
	"context"
	"errors"
	"fmt"
	"strconv"

	"github.com/mqadmin/mqadmin/api/worker"
)

// The examples run against a real broker, whose client.Config is in the variable broker. A program would use an address and an API
// key, or client.LoadContext, and would get its context from signal.NotifyContext.

func ExampleRun() {
	declareGroup(admin, "billing", nil).publish("invoice 17")
	ctx, stop := context.WithCancel(context.Background())
	defer stop()

	err := worker.Run(ctx, worker.Config{Broker: broker, Group: "billing"}, func(_ context.Context, job *worker.Job) error {
		fmt.Printf("attempt %d at %s\n", job.Attempt, job.Payload)
		if job.Attempt == 1 {
			return errors.New("the printer is busy")
		}
		stop()
		return nil
	})
	fmt.Println(err)
	// Output:
	// attempt 1 at invoice 17
	// attempt 2 at invoice 17
	// <nil>
}

func ExampleReject() {
	orders := declareGroup(admin, "orders", nil)
	orders.publish("seventeen")
	ctx, stop := context.WithCancel(context.Background())
	defer stop()

	err := worker.Run(ctx, worker.Config{Broker: broker, Group: "orders"}, func(_ context.Context, job *worker.Job) error {
		defer stop()
		if _, err := strconv.Atoi(string(job.Payload)); err != nil {
			return worker.Reject(err) // another attempt would fail too
		}
		return nil
	})
	fmt.Println(err)
	letter := orders.awaitDeadLetters(1)[0]
	fmt.Println(letter.GetReason(), letter.GetError())
	// Output:
	// <nil>
	// rejected strconv.Atoi: parsing "seventeen": invalid syntax
}

func ExampleStop() {
	declareGroup(admin, "labels", nil).publish("parcel 4")

	err := worker.Run(context.Background(), worker.Config{Broker: broker, Group: "labels"}, func(context.Context, *worker.Job) error {
		return worker.Stop(errors.New("this host has no printer")) // another worker gets the job
	})
	fmt.Println(err)
	// Output: this host has no printer
}
