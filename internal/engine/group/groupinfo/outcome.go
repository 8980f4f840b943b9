package groupinfo

// The outcomes of dead letters. An outcome says what the broker knows about the last delivery, and so whether a replay may repeat work.
const (
	// OutcomeFailed: no worker has got the job, it has failed or was taken back, or its worker has never confirmed the receipt.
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

// FindOutcome returns the outcome of a dead letter from its reason and its error.
func FindOutcome(reason, errorText string) string {
	switch {
	case reason == ReasonUnconfirmed && errorText == CompletedText:
		return OutcomeCompleted
	case reason == ReasonUnconfirmed && errorText == InterruptedText:
		return OutcomeFailed
	case reason == ReasonUnconfirmed, reason == ReasonSessionEnded, reason == ReasonAckTimeout:
		return OutcomeUnknown
	}
	return OutcomeFailed
}
