package console

import (
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/effect"
)

// result is the outcome of an action.
type result struct {
	effect.Report
	Time     time.Time
	response any
	err      error
	// next is the page to show instead of that of the form, or empty.
	next string
	// Question is set if nothing has been done yet. Sent to Action, Sealed confirms it.
	Question       *question
	Action, Sealed string
	// Verb, Destroys and keepsForm are those of the action.
	Verb      string
	Destroys  bool
	keepsForm bool
	// Continues: the action has become an operation, which will have the result.
	Continues bool
}

// Summary returns the numbers of the change as mqadmin prints them. It is empty if the action is not one that changes something.
func (res *result) Summary() string { return summarize(res.Counts, res.IsDryRun) }

func summarize(counts map[string]uint64, isDryRun bool) string {
	switch text := effect.Describe(counts, isDryRun); {
	case counts == nil || text != "":
		return sentence(separateDigits(text))
	case isDryRun:
		return "Nothing would change."
	}
	return "Nothing was changed."
}

// Refusal returns why the action was not performed, or "".
func (res *result) Refusal() string { return describeError(res.err) }

// IsOutage reports whether the action has failed because nodes are missing.
func (res *result) IsOutage() bool { return status.Code(res.err) == codes.Unavailable }

// Secret returns that of an API key that the action has created.
func (res *result) Secret() string {
	created, _ := res.response.(*pb.CreateApiKeyResponse)
	return created.GetSecret()
}

// SinkTest returns the results of the test of a sink, or nil.
func (res *result) SinkTest() *pb.TestSinkResponse {
	tested, _ := res.response.(*pb.TestSinkResponse)
	return tested
}
