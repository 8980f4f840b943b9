package vm

import (
	"bytes"
	"context"
	"fmt"
	"time"
)

const (
	checkEvery = 1000 // instructions between two looks at the clock
	stepBytes  = 64   // estimated allocation of an instruction; Go functions report their own

	maxEstimate = 8 // how much more than what stays may be estimated before a state is measured
)

// meter bounds one call. It is the context of the interpreter, which asks Done before
// each instruction; nobody else may see it, because Done counts.
type meter struct {
	context.Context // of the caller
	state           *State
	limit           int64 // bytes

	deadline time.Time
	timeout  time.Duration
	steps    int
	grown    int64 // bytes since the state was measured, as they are estimated
	allowed  int64 // growth until it is measured again
	measured int64 // bytes when it was measured
	err      error
	over     chan struct{} // closed and set when err is

	blocking context.Context // for functions that wait, nil before one does
	cancel   context.CancelFunc
}

var closed = func() chan struct{} {
	c := make(chan struct{})
	close(c)
	return c
}()

// begin starts a call that may take as long as timeout.
func (m *meter) begin(ctx context.Context, timeout time.Duration) {
	m.Context, m.timeout, m.deadline = ctx, timeout, time.Now().Add(timeout)
	m.steps, m.err, m.over = 0, nil, nil
}

// end frees what the call had.
func (m *meter) end() {
	if m.cancel != nil {
		m.cancel()
		m.blocking, m.cancel = nil, nil
	}
	m.Context = context.Background()
}

// Done implements context.Context.
func (m *meter) Done() <-chan struct{} {
	if m.steps++; m.steps >= checkEvery {
		m.check()
	}
	return m.over
}

// step counts one step of a loop in a Go function, and raises the error of a call that has ended.
func (m *meter) step() {
	if m.Done() != nil {
		m.raiseIfStopped()
	}
}

// Err implements context.Context.
func (m *meter) Err() error { return m.err }

// check ends the call when its time is over, its caller gone, or its memory used up.
func (m *meter) check() {
	m.grown += int64(m.steps) * stepBytes
	m.steps = 0
	switch {
	case m.err != nil:
	case m.Context.Err() != nil:
		m.stop(fmt.Errorf("the call was cancelled: %w", context.Cause(m.Context)))
	case time.Now().After(m.deadline):
		m.stop(fmt.Errorf("%w of %s: check for an endless loop", ErrTimeout, m.timeout))
	case m.grown > m.allowed:
		m.measure(0)
	}
}

// measure looks at what the state holds; more are bytes that it is about to take.
func (m *meter) measure(more int64) {
	size := m.state.measure(m.limit) + more
	m.allowed = max(m.limit-size, m.limit/4)
	if real := max(size-m.measured, 1); more == 0 && m.grown > real { // most of it was garbage: look less often
		m.allowed *= min(m.grown/real, maxEstimate)
	}
	m.grown, m.measured = 0, size-more
	if size > m.limit {
		m.stop(m.tooMuch())
	}
}

func (m *meter) tooMuch() error {
	return fmt.Errorf("%w of %d MB for one Lua state", ErrMemory, m.limit>>20)
}

// stop lets the interpreter fail at each further instruction, so that no pcall catches it.
func (m *meter) stop(err error) { m.err, m.over = err, closed }

// grow tells of memory that a function takes. It is called before the memory is taken.
func (m *meter) grow(n int) {
	m.reserve(n)
	m.raiseIfStopped()
}

// reserve counts n bytes, and stops the call if they do not fit.
func (m *meter) reserve(n int) {
	if m.grown += int64(n); m.grown > m.allowed || m.measured+int64(n) > m.limit {
		m.measure(int64(n))
	}
}

func (m *meter) raiseIfStopped() {
	if m.err != nil {
		m.state.L.RaiseError("%s", m.err.Error())
	}
}

// Budget bounds the work of a Go function that builds a value. Until the value is complete the script cannot reach it,
// so a measurement of the state does not include it.
type Budget struct {
	meter           *meter
	spent, reserved int
}

// budgetStep is the least number of bytes between two checks of a Budget.
const budgetStep = 16 << 10

// Spend adds bytes to the value. It returns an error if the call has exceeded its time or memory limit; the script
// then fails at its next instruction.
func (b *Budget) Spend(bytes int) error {
	if b.spent += bytes; b.spent < b.reserved+budgetStep {
		return nil
	}
	b.reserved = b.spent + b.spent/8
	if b.meter.check(); b.meter.err == nil {
		b.meter.reserve(b.reserved)
	}
	return b.meter.err
}

// text is a string in the making, whose memory is counted as it grows.
type text struct {
	bytes.Buffer
	meter   *meter
	counted int
}

// add appends a part.
func (t *text) add(part string) {
	if size := t.Len() + len(part); size > t.counted {
		t.counted = max(2*size, largeString)
		t.meter.grow(t.counted)
	}
	t.WriteString(part)
}

// wait calls a function that may block with a context that ends with the call.
func (m *meter) wait(f func()) {
	if m.blocking == nil {
		m.blocking, m.cancel = context.WithDeadline(m.Context, m.deadline)
	}
	m.state.L.SetContext(m.blocking)
	defer m.state.L.SetContext(m)
	f()
	m.check()
	m.raiseIfStopped()
}
