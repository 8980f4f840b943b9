package broker

import "context"

// Lifecycle connects Run to the manager of the process. Both functions are optional.
type Lifecycle struct {
	// Supervise runs in its own goroutine for the time in which Reload may be called, and must return when ctx ends.
	Supervise func(ctx context.Context)
	// OnStop is called when a shutdown begins, unless an error has caused it.
	OnStop func()
}

// SetLifecycle sets the functions that Run calls. Call it before Run.
func (b *Broker) SetLifecycle(l Lifecycle) { b.lifecycle = l }

// DescribeStatus returns the current state in one line. It is empty until the node has opened its listeners.
func (b *Broker) DescribeStatus() string {
	if !b.runState.isOpen.Load() {
		return ""
	}
	return b.health.servingText()
}

func (l Lifecycle) supervise(ctx context.Context) {
	if l.Supervise != nil {
		l.Supervise(ctx)
	}
}

// reportStop calls OnStop. After an error the broker may open again in the same process, which a manager must not end.
func (l Lifecycle) reportStop(cause error) {
	if l.OnStop != nil && cause == nil {
		l.OnStop()
	}
}
