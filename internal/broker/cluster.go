package broker

import "time"

// RegistersAlone implements cluster.Settings.
func (s liveSettings) RegistersAlone() bool { return s.b.settings.load().AllowRegister }

// ReassignAfter implements cluster.Settings.
func (s liveSettings) ReassignAfter() time.Duration { return s.b.reassignAfter() }

// clusterProcess implements membership.Process.
type clusterProcess struct{ b *Broker }

func (p clusterProcess) OnLeft() { p.b.leave.Do(func() { close(p.b.left) }) }
func (p clusterProcess) Stop()   { p.b.stop.Do(func() { close(p.b.stopped) }) }
