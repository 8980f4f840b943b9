package worker

import (
	"slices"

	"github.com/mqadmin/mqadmin/internal/plugin/worker/blame"
)

// This file has the rules of a Pacer that keeps the order of each topic:
//
//   - A topic is in one attempt at a time.
//   - An attempt has the first waiting jobs of its topics, in their order.
//   - The first job of a topic that needs another attempt takes all later ones with it, be it back to the front or back to the group.
//
// Without that order, the functions here select nothing.

// topicSet has results of Job.HashTopic.
type topicSet map[uint64]struct{}

func (s topicSet) has(job *Job) bool {
	if len(s) == 0 {
		return false
	}
	_, ok := s[job.HashTopic()]
	return ok
}

func (s topicSet) add(job *Job) { s[job.HashTopic()] = struct{}{} }

// listBusyTopics returns the topics whose jobs have to wait for a running attempt.
func (p *Pacer) listBusyTopics() topicSet {
	busy := topicSet{}
	for _, a := range p.running {
		for _, job := range a.Jobs {
			busy.add(job)
		}
	}
	return busy
}

// listCandidates returns the waiting jobs that a try may have. No attempt may be running.
func (p *Pacer) listCandidates() []*Job {
	if !p.keepsOrder {
		return p.waiting
	}
	seen := topicSet{}
	return slices.DeleteFunc(slices.Clone(p.waiting), func(job *Job) bool {
		defer seen.add(job)
		return seen.has(job)
	})
}

// omitFollowers leaves out the jobs that have failed behind an earlier job of their topic. A target may not even have tried them, so
// they are no evidence.
func (p *Pacer) omitFollowers(jobs []*Job, outcomes []blame.Outcome) (judged []*Job, judgedOutcomes []blame.Outcome) {
	if !p.keepsOrder || !slices.ContainsFunc(outcomes, func(o blame.Outcome) bool { return !o.IsFinal() }) {
		return jobs, outcomes
	}
	stopped := topicSet{}
	for i, job := range jobs {
		if outcomes[i].IsFinal() || !stopped.has(job) {
			judged, judgedOutcomes = append(judged, job), append(judgedOutcomes, outcomes[i])
		}
		if !outcomes[i].IsFinal() {
			stopped.add(job)
		}
	}
	return judged, judgedOutcomes
}

// keepJobs lets the jobs of an attempt that have not ended wait for another one. Without order they go last, so that others get a try.
func (p *Pacer) keepJobs(a *Attempt, kept []*Job) {
	if p.keepsOrder {
		p.waiting = p.holder.DeleteEnded(slices.Concat(a.Jobs, p.waiting))
	} else {
		p.waiting = append(p.waiting, kept...)
	}
}

// deferJob returns a waiting job that takeJob has removed, without a failed attempt.
func (p *Pacer) deferJob(job *Job, d Deferral) {
	p.holder.Return(job, d)
	p.waiting = p.deleteRecalled(p.waiting)
}

func (p *Pacer) deleteRecalled(jobs []*Job) []*Job {
	if !p.keepsOrder {
		return jobs
	}
	return p.holder.DeleteEnded(jobs)
}
