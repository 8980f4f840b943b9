// Package runner is the part of brokertest that runs a broker in the background. It does not import
// package broker, so that the tests inside that package can use it too.
package runner

import (
	"context"
	"errors"
	"testing"
)

// Broker is implemented by *broker.Broker.
type Broker interface {
	Run(ctx context.Context, onServing func(string)) error
}

// Running is a broker that has begun to serve.
type Running struct {
	cancel context.CancelFunc
	ended  chan struct{}
	err    error // set before ended is closed
}

// Start runs b until the end of the test, and returns when it serves. An error of the broker fails the test.
// The broker still serves during the cleanups that the test registers later.
func Start(t testing.TB, b Broker) *Running {
	t.Helper()
	r, err := Launch(b)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := r.Stop(); err != nil {
			t.Errorf("the broker ended with an error: %v", err)
		}
	})
	return r
}

// Launch runs b until Stop is called, and returns when it serves.
func Launch(b Broker) (*Running, error) {
	ctx, cancel := context.WithCancel(context.Background())
	r := &Running{cancel: cancel, ended: make(chan struct{})}
	serving := make(chan struct{})
	go func() {
		defer close(r.ended)
		r.err = b.Run(ctx, func(string) { close(serving) })
	}()
	select {
	case <-serving:
		return r, nil
	case <-r.ended:
		return nil, errors.Join(errors.New("the broker ended before it served"), r.Stop())
	}
}

// Wait waits until the broker has ended, and returns its error.
func (r *Running) Wait() error {
	<-r.ended
	return r.err
}

// Stop stops the broker and waits for it. It may be called several times.
func (r *Running) Stop() error {
	r.cancel()
	return r.Wait()
}
