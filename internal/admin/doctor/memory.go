package doctor

import (
	"fmt"

	"github.com/mqadmin/mqadmin/internal/admin/display"

	"github.com/mqadmin/mqadmin/internal/admin/finding"
	"github.com/mqadmin/mqadmin/internal/admin/remedy"
	"github.com/mqadmin/mqadmin/internal/base/budget"
)

// The metrics of the memory budget.
const (
	memoryPressureMetric = "memory_pressure"
	memoryUsedMetric     = "memory_used_bytes"
	memoryBudgetMetric   = "memory_budget_bytes"
)

// findMemoryProblems reports a node that is close to its memory budget.
func (s state) findMemoryProblems(node string, isWitness bool) []Problem {
	p := Problem{kind: finding.MemoryShort, Manual: remedy.Memory}
	switch budget.Pressure(s.gauges[memoryPressureMetric]) {
	case budget.High:
		p.severity, p.Help = upcoming, "If the use grows further, the largest queues refuse their publishers, and drop QoS 0 messages."
	case budget.Shedding:
		p.severity, p.Help = losing, "The largest queues refuse their publishers, and drop QoS 0 messages."
	case budget.Exhausted:
		p.severity, p.Help = faulty, "It refuses new sessions, and large or retained messages."
	default:
		return nil
	}
	p.Text = fmt.Sprintf("%s is short of memory: it uses %s of %s", node, display.Size(s.gauges[memoryUsedMetric]), display.Size(s.gauges[memoryBudgetMetric]))
	p.Help += " Disconnect stalled clients, or raise memory_budget and restart that node. To see what uses the memory:"
	if isWitness {
		p.Help = "A witness stores all sessions and retained messages. Raise its memory_budget and restart it. To see what uses the memory:"
	}
	p.Steps = steps(remedy.ShowNode.With("--node", node))
	return []Problem{p}
}
