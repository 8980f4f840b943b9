// Package poll waits for a condition that no channel announces. It works in real and in virtual time.
package poll

import (
	"context"
	"errors"
	"fmt"
	"time"
)

// Patience is the time limit of Until and UntilNil. It only ends a test that hangs.
const Patience = time.Minute

// T is the part of testing.TB that this package needs. Property tests have it too.
type T interface {
	Helper()
	Fatal(args ...any)
}

// Await repeats check until it returns nil. If ctx ends first, Await returns the last error of check.
//
// The pause grows with the cost of the check, which leaves the processors to the code under test. It is 2 ms
// after reading a variable, about 20 ms after a network call, and up to a second after running a program.
func Await(ctx context.Context, check func() error) error {
	return repeat(ctx, check, func(took time.Duration) time.Duration {
		return min(2*time.Millisecond+20*took, 20*time.Millisecond+2*took, time.Second)
	})
}

// AwaitEvery is Await at a fixed interval, for a caller that measures time or load while it waits.
func AwaitEvery(ctx context.Context, interval time.Duration, check func() error) error {
	return repeat(ctx, check, func(took time.Duration) time.Duration { return interval - took })
}

// Within is Await with a time limit instead of a context.
func Within(limit time.Duration, check func() error) error {
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	return Await(ctx, check)
}

// UntilNil waits until check returns nil. After Patience, it ends the test with the last error.
func UntilNil(t T, what string, check func() error) {
	t.Helper()
	if err := Within(Patience, check); err != nil {
		t.Fatal(fmt.Errorf("waiting for %q: %w", what, err))
	}
}

// Until waits until isMet returns true. After Patience, it ends the test.
func Until(t T, what string, isMet func() bool) {
	t.Helper()
	UntilNil(t, what, func() error {
		if !isMet() {
			return errors.New("the condition is not met")
		}
		return nil
	})
}

func repeat(ctx context.Context, check func() error, pauseAfter func(took time.Duration) time.Duration) error {
	for {
		began := time.Now()
		err := check()
		if err == nil {
			return nil
		}
		select {
		case <-time.After(pauseAfter(time.Since(began))):
		case <-ctx.Done():
			return fmt.Errorf("%w (%w)", err, ctx.Err())
		}
	}
}
