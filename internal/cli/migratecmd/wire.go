package migratecmd

import (
	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// convertProperties returns the properties of a message as the admin API expects them.
func convertProperties(p *message.Properties) *pb.MessageProperties {
	if p == nil {
		return nil
	}
	out := &pb.MessageProperties{ResponseTopic: p.ResponseTopic, CorrelationData: p.CorrelationData}
	if p.HasFormat {
		out.PayloadFormat = new(uint32(p.PayloadFormat))
	}
	if p.ContentType != "" || p.EmptyContentType {
		out.ContentType = new(p.ContentType)
	}
	for _, u := range p.User {
		out.UserProperties = append(out.UserProperties, &pb.UserProperty{Name: u.Name, Value: u.Value})
	}
	return out
}
