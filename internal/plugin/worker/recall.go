package worker

import (
	"maps"
	"slices"

	"github.com/mqadmin/mqadmin/internal/engine/queue"
)

// This file takes the later jobs of a topic from a member that keeps their order, when an earlier one returns to the group.

// recalledTopics recognizes the jobs that the queue had sent before it recalled their topic.
type recalledTopics struct {
	// byTopic has the result of queue.Attachment.RecallTopic by the hash of the topic, and latest the last of those.
	byTopic map[uint64]uint32
	latest  uint32
}

func (r *recalledTopics) add(topic uint64, recalls uint32) {
	if r.byTopic == nil {
		r.byTopic = map[uint64]uint32{}
	}
	r.byTopic[topic], r.latest = recalls, recalls
}

func (r *recalledTopics) has(job *Job) bool {
	recalls, ok := r.byTopic[job.HashTopic()]
	return ok && int32(job.recalls-recalls) < 0 // the counter may wrap around
}

// recordArrival reports whether a job has returned to the group while it was on its way to the member.
func (r *recalledTopics) recordArrival(job *Job) (isRecalled bool) {
	if job.recalls == r.latest { // jobs arrive in order, so no recalled one can follow
		r.byTopic = nil
	}
	return r.byTopic != nil && r.has(job)
}

// returnJob ends a job that will have another attempt.
func (m *Member) returnJob(job *Job, result queue.JobResult) {
	if !m.keepsOrder {
		m.endJobs([]*Job{job}, result)
		return
	}
	pids, attachment := m.removeJobs(job)
	if len(pids) == 0 {
		return
	}
	result.BegunAt = job.begunAt
	recalls := attachment.RecallTopic(pids[0], result, job.HashTopic())
	m.mu.Lock()
	defer m.mu.Unlock()
	m.recalled.add(job.HashTopic(), recalls)
	maps.DeleteFunc(m.inFlight, func(other *Job, _ uint16) bool { return m.recalled.has(other) })
	m.ready = slices.DeleteFunc(m.ready, m.recalled.has)
}

// DeleteEnded removes those jobs from a list that have ended, or have been recalled.
func (m *Member) DeleteEnded(jobs []*Job) []*Job {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.DeleteFunc(jobs, func(job *Job) bool {
		_, isHeld := m.inFlight[job]
		return !isHeld
	})
}
