// Command backend publishes jobs and works on them. Each line of its input is the number of further jobs to publish.
// Usage: backend ADDRESSES CA-FILE KEY-FILE
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"strconv"
	"sync"
	"time"

	"github.com/mqadmin/mqadmin/api/client"
	"github.com/mqadmin/mqadmin/api/producer"
	"github.com/mqadmin/mqadmin/api/worker"
)

func main() {
	broker := client.Config{Address: os.Args[1], CACert: os.Args[2], TokenFile: os.Args[3]}
	p, err := producer.New(producer.Config{Broker: broker})
	check(err)
	ctx, stop := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() {
		check(worker.Run(ctx, worker.Config{Broker: broker, Group: "billing", Concurrency: 8}, func(_ context.Context, job *worker.Job) error {
			time.Sleep(time.Millisecond)
			_, err := fmt.Printf("done %s %s\n", job.Payload, job.ID)
			return err
		}))
	})
	numbers := make(chan int)
	for range 64 {
		running.Go(func() {
			for n := range numbers {
				id, err := p.Publish(context.Background(), producer.Job{Topic: "jobs", Payload: []byte(strconv.Itoa(n))})
				check(err)
				fmt.Printf("published %d %s\n", n, id)
			}
		})
	}
	for next, more := 0, 0; ; {
		if _, err := fmt.Scan(&more); err != nil {
			break
		}
		for end := next + more; next < end; next++ {
			numbers <- next
			if next%10 == 0 {
				time.Sleep(time.Millisecond)
			}
		}
	}
	close(numbers)
	stop()
	running.Wait()
	check(p.Close(context.Background()))
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
