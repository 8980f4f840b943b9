// Scenario is the Go side of the scenarios in api/python/tests, which check that the packages for Go and Python behave alike.
// api/python/tests/driver.py is the other side, and describes what both programs do.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"google.golang.org/grpc/status"

	"github.com/mqadmin/mqadmin/api/client"
	"github.com/mqadmin/mqadmin/api/producer"
	"github.com/mqadmin/mqadmin/api/worker"
)

type options struct {
	Socket, Address, CACert string
	TokenFile               string `json:"token_file"`
	ServerName              string `json:"server_name"`
	Group                   string
	Concurrency             int
}

func main() {
	var o options
	err := json.Unmarshal([]byte(os.Args[1]), &o)
	broker := client.Config{Socket: o.Socket, Address: o.Address, CACert: o.CACert, TokenFile: o.TokenFile, ServerName: o.ServerName}
	switch {
	case err != nil:
	case o.Group == "":
		err = produce(broker)
	default:
		ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
		err = worker.Run(ctx, worker.Config{Broker: broker, Group: o.Group, Concurrency: o.Concurrency}, handle)
		stop()
	}
	if err != nil {
		report(describeError(err))
		os.Exit(1)
	}
}

func report(value any) { _ = json.NewEncoder(os.Stdout).Encode(value) }

func describeError(err error) map[string]any {
	return map[string]any{"code": status.Code(err), "error": err.Error(), "unconfirmed": errors.Is(err, producer.ErrUnconfirmed)}
}

func handle(ctx context.Context, job *worker.Job) error {
	properties := [][2]string{}
	for _, p := range job.Properties {
		properties = append(properties, [2]string{p.Name, p.Value})
	}
	verbs := strings.Fields(string(job.Payload))
	verb := verbs[min(job.Attempt, len(verbs))-1]
	report(map[string]any{
		"verb": verb, "id": job.ID, "attempt": job.Attempt, "topic": job.Topic, "size": len(job.Payload), "properties": properties,
		"content_type": job.ContentType, "response_topic": job.ResponseTopic, "correlation_data": string(job.CorrelationData),
	})
	switch verb {
	case "fail":
		return errors.New("it has failed")
	case "mute":
		return errors.New("")
	case "panic":
		panic("it has failed")
	case "reject":
		return worker.Reject(errors.New("it is invalid"))
	case "postpone":
		return worker.RetryAfter(time.Hour, nil)
	case "stop":
		return worker.Stop(errors.New("the worker is broken"))
	case "hang":
		<-ctx.Done()
		return ctx.Err()
	case "late":
		<-ctx.Done()
	case "extend":
		for range 25 {
			time.Sleep(100 * time.Millisecond)
			if err := worker.Extend(ctx); err != nil {
				return err
			}
		}
	case "wait":
		if _, err := os.Stdin.Read(make([]byte, 1)); err != nil {
			return fmt.Errorf("waiting for the test: %w", err)
		}
	}
	return nil
}

type batch struct {
	Timeout float64
	Jobs    []struct {
		Topic, Payload  string
		Delay           float64
		Properties      [][2]string
		ContentType     string `json:"content_type"`
		ResponseTopic   string `json:"response_topic"`
		CorrelationData string `json:"correlation_data"`
	}
}

func produce(broker client.Config) error {
	p, err := producer.New(producer.Config{Broker: broker})
	if err != nil {
		return err
	}
	for input := json.NewDecoder(os.Stdin); input.More(); {
		var b batch
		if err := input.Decode(&b); err != nil {
			return err
		}
		publishBatch(p, b)
	}
	return p.Close(context.Background())
}

func publishBatch(p *producer.Producer, b batch) {
	toDuration := func(seconds float64) time.Duration { return time.Duration(seconds * float64(time.Second)) }
	jobs := make([]producer.Job, len(b.Jobs))
	for i, j := range b.Jobs {
		jobs[i] = producer.Job{
			Topic: j.Topic, Payload: []byte(j.Payload), Delay: toDuration(j.Delay),
			ContentType: j.ContentType, ResponseTopic: j.ResponseTopic, CorrelationData: []byte(j.CorrelationData),
		}
		for _, pair := range j.Properties {
			jobs[i].Properties = append(jobs[i].Properties, producer.Property{Name: pair[0], Value: pair[1]})
		}
	}
	ctx, cancel := context.WithTimeout(context.Background(), toDuration(b.Timeout))
	defer cancel()
	results, _ := p.PublishBatch(ctx, jobs)
	described := make([]map[string]any, len(results))
	for i, r := range results {
		if described[i] = (map[string]any{"id": r.ID}); r.Err != nil {
			described[i] = describeError(r.Err)
		}
	}
	report(described)
}
