package simulation_test

import (
	"fmt"
	"testing"
	"time"
)

// The survivor may acknowledge a job only when the majority has recorded that its copy is behind.
func TestSlowWitnessDoesNotStopTheJobs(t *testing.T) {
	t.Parallel()
	for name, slowDown := range map[string]func(witnessedPair){
		"link": func(c witnessedPair) { c.Net.MoveAway(c.witness.Name, 600*time.Millisecond) },
		"disk": func(c witnessedPair) { c.witness.SlowDownMetadata(time.Second) },
	} {
		t.Run(name, func(t *testing.T) {
			runWitnessedPair(t, map[string]string{"shutdown_timeout": usualShutdownTimeout}, func(c witnessedPair) {
				jobs, worker := c.storeJobs(c.first), c.startWorker(c.first)
				pub := connect(c.Cluster, "steady", 5, true, c.first)
				slowDown(c)
				time.Sleep(10 * time.Second)
				c.second.Stop()
				for i := range 5 {
					began := time.Now()
					jobs = append(jobs, fmt.Sprint(i))
					publish(c.Cluster, pub, "jobs", fmt.Sprint(i), 2, false)
					if took := time.Since(began); took > 10*time.Second {
						c.T.Errorf("job %d has waited for %v", i, took)
					}
					time.Sleep(time.Second)
				}
				expectOnly(c.Cluster, worker, jobs...)
			})
		})
	}
}
