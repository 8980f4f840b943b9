package provision

import (
	"cmp"
	"context"

	"github.com/mqadmin/mqadmin/internal/admin/impact"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
)

// SetGroups makes the reports count the jobs that a manifest deletes.
func (s *Service) SetGroups(groups impact.Groups) { s.groups = groups }

// reportLostJobs adds the jobs that the plan deletes to its report.
func (a *applier) reportLostJobs(ctx context.Context) {
	p, r := a.plan, a.report
	if a.groups == nil {
		return
	}
	add := func(loss impact.JobLoss) {
		r.JobsDeleted += uint64(loss.Jobs)
		r.DeadLettersDeleted += uint64(loss.DeadLetters)
		r.Warnings = append(r.Warnings, loss.Warnings...)
	}
	for _, g := range p.command.GetDropGroups() {
		add(a.groups.PreviewDeletion(ctx, state.DeclarationFromPB(g)))
	}
	if r.GetJobsDeleted() > 0 && r.GetDryRun() {
		r.Warnings = append(r.Warnings, `to keep the jobs, apply the file without --yes, and move them to another group with "group move"`)
	}
	for _, g := range p.command.GetPutGroups() {
		d := state.DeclarationFromPB(g)
		former := cmp.Or(a.predecessors[d.Key], p.view.Declaration(d.Key))
		if former != nil {
			d.Key = former.Key // the jobs are still there
		}
		add(a.groups.PreviewChange(ctx, former, d))
	}
}
