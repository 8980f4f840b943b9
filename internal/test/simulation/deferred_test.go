package simulation_test

import (
	"slices"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/test/simulation"
)

// The deletion of a lone job has no sync of its own. If it were lost, the job would become a dead letter.
func TestFinishedJobOutlivesACrashBeforeItsSync(t *testing.T) {
	t.Parallel()
	for name, crash := range map[string]func(holder, owner *simulation.Node){
		"owner is killed":    func(_, owner *simulation.Node) { owner.Kill() },
		"owner loses power":  func(_, owner *simulation.Node) { owner.PowerOff() },
		"holder loses power": func(holder, _ *simulation.Node) { holder.PowerOff() },
		"both are killed": func(holder, owner *simulation.Node) {
			holder.Kill()
			owner.Kill()
		},
	} {
		t.Run(name, func(t *testing.T) {
			runWorkQueue(t, func(q *workQueue, a, b *simulation.Node) {
				q.declare(groupRules{BuriesUnconfirmed: true})
				w := q.join(q.newWorker("w", true, time.Millisecond), b)
				producer := connect(q.Cluster, "producer", 5, true, a)
				time.Sleep(3 * time.Second)
				q.send(producer, 2, "job")
				time.Sleep(200 * time.Millisecond)
				crash(a, b)
				w.Forget()
				time.Sleep(15 * time.Second)
				if a.Running() {
					q.join(w, a).Disconnect()
				}
				for _, n := range q.Nodes {
					if !n.Running() {
						q.must(n.Start())
					}
				}
				awaitCopies(q.Cluster)
				q.join(w, b)
				q.expectFigures(groupFigures{completed: 1})
				if !slices.Equal(w.Done(), []string{"job"}) {
					q.T.Errorf("the worker has done %v", w.Done())
				}
			})
		})
	}
}
