package migratecmd

import (
	"bufio"
	"io"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

// readPacket reads the next packet from VerneMQ. The packet has its own buffer, so the caller may keep its payload.
func readPacket(in *bufio.Reader, d *packet.Decoder) (packet.Packet, error) {
	size := 0
	for n := 2; size == 0; n++ { // the fixed header has two to five bytes
		header, err := in.Peek(n)
		if err != nil {
			return nil, err
		}
		if size, err = d.Size(header); err != nil {
			return nil, err
		}
	}
	b := make([]byte, size)
	if _, err := io.ReadFull(in, b); err != nil {
		return nil, err
	}
	p, _, err := d.Decode(b)
	return p, err
}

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
