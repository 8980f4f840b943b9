package console

import (
	"net/http"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
)

// unmatched lists the most frequent topics whose messages had no subscriber.
func (s *Console) unmatched(r *request) error {
	resp, err := pb.NewUnmatchedServiceClient(r.conn).ShowUnmatched(r.Context(), &pb.ShowUnmatchedRequest{Limit: pageRows})
	if err != nil {
		return err
	}
	s.render(r, http.StatusOK, "unmatched", "Topics without a subscriber", resp)
	return nil
}

// describeDifference completes a sentence about a subscription that is similar to a topic.
func describeDifference(d pb.TopicDifference) string {
	switch d {
	case pb.TopicDifference_TOPIC_DIFFERENCE_NONE:
		return "matches, but was added later or has No Local"
	case pb.TopicDifference_TOPIC_DIFFERENCE_CASE:
		return "differs only in letter case"
	case pb.TopicDifference_TOPIC_DIFFERENCE_SLASH:
		return "differs only in a slash"
	default:
		return "differs only in letter case and a slash"
	}
}
