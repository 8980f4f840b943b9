package groupinfo

// The outcomes of dead letters. An outcome says what the broker knows about the last delivery, and so whether a replay may repeat work.
const (
	// OutcomeFailed: no worker has got the job, or it has failed or was taken back.
	OutcomeFailed = "failed"
	// OutcomeCompleted: the worker has completed the QoS 2 exchange on a later connection. It has done the job, unless a new process
	// has continued its session.
	OutcomeCompleted = "completed"
	// OutcomeUnknown: the worker may have got the job, and has not answered.
	OutcomeUnknown = "unknown"
)

// Outcomes returns all results of FindOutcome.
func Outcomes() []string { return []string{OutcomeFailed, OutcomeCompleted, OutcomeUnknown} }

// The errors of dead letters with ReasonUnconfirmed. They are stored, and identify the kind of such a letter after a move or a
// restore, so they must not change. Release 0.7 stored only DowngradedText, and shows the others like any error.
const (
	DowngradedText  = "sent at QoS 0; subscribe with QoS 1 or 2"
	CompletedText   = "completed on a later connection"
	InterruptedText = "interrupted before PUBREC"
)

// UnstoppedText is the stored error of an attempt that a built-in member was still working on when it lost the job.
const UnstoppedText = "the worker did not stop the job after the ack timeout"

// FindOutcome returns the outcome of a dead letter from its reason and its error.
func FindOutcome(reason, errorText string) string {
	switch {
	case reason == ReasonUnconfirmed && errorText == CompletedText:
		return OutcomeCompleted
	case reason == ReasonUnconfirmed, reason == ReasonSessionEnded, reason == ReasonAckTimeout, errorText == UnstoppedText:
		return OutcomeUnknown
	}
	return OutcomeFailed
}
