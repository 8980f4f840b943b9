package admin

import (
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"time"

	"google.golang.org/grpc"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/base/budget"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/topic"
)

type importStream = grpc.BidiStreamingServer[pb.ImportQueueRequest, pb.ImportQueueResponse]

// maxVariableInteger is MQTT's limit for the length of a packet, and for a subscription identifier.
const maxVariableInteger = 1<<28 - 1

func (qs queueService) ImportQueue(stream importStream) error {
	first, err := stream.Recv()
	if err != nil {
		return err
	}
	id, err := sessionID(first)
	if err != nil {
		return err
	}
	if len(first.GetPackets()) > 0 || len(first.GetPayloadPart()) > 0 {
		return refusePackets("the first request must only name the session")
	}
	im, err := qs.s.cfg.QueueImports.OpenImport(id)
	if err != nil {
		return err
	}
	err = stream.Send(&pb.ImportQueueResponse{})
	for err == nil {
		err = qs.s.importBatch(stream, im)
	}
	if errors.Is(err, io.EOF) {
		return nil
	}
	return err
}

// importBatch receives, stores and confirms the next packets.
func (s *Server) importBatch(stream importStream, im *queue.Import) error {
	memory := s.cfg.Budget.ReserveTemporary()
	defer memory.Release()
	received, err := receivePackets(stream, memory)
	if err != nil {
		return err
	}
	packets, messages := make([]queue.ImportedPacket, len(received)), 0
	for i, p := range received {
		if err := s.checkImportedPacket(p); err != nil {
			return err
		}
		packets[i] = queue.ImportedPacket{
			PacketID: uint16(p.GetPacketId()), Dup: p.GetDup(), SubscriptionIDs: p.GetSubscriptionIds(), IsRenumbered: p.GetRenumbered(),
		}
		if !p.GetPubrel() {
			packets[i].Message = s.convertImportedMessage(im.ID().Mountpoint, p)
			messages++
		}
	}
	repeated, err := s.cfg.QueueImports.ImportPackets(stream.Context(), im, packets)
	if err != nil {
		return err
	}
	return stream.Send(&pb.ImportQueueResponse{Created: uint32(messages - repeated), Unchanged: uint32(repeated)})
}

// receivePackets returns the next packets, and joins the parts of the first one's payload.
func receivePackets(stream importStream, memory *budget.Reservation) ([]*pb.ImportedPacket, error) {
	const copies = 3 // the parts, the joined payload, and the store's batch
	var parts [][]byte
	for size := 0; size <= maxVariableInteger-maxRequest; {
		req, err := stream.Recv()
		if err != nil {
			return nil, err
		}
		packets, part := req.GetPackets(), req.GetPayloadPart()
		if (len(packets) == 0) == (len(part) == 0) {
			return nil, refusePackets("a request must have either packets or a part of a payload")
		}
		if len(packets) > 0 {
			if size+len(packets[0].GetPayload()) > maxVariableInteger {
				break
			}
			packets[0].Payload = slices.Concat(append(parts, packets[0].GetPayload())...)
			return packets, nil
		}
		if isReserved := memory.Grow(copies * int64(len(part))); !isReserved {
			return nil, apierror.New(pb.ErrorReason_ERROR_REASON_LIMIT_REACHED,
				fmt.Sprintf("the node lacks the memory for a message of more than %d bytes; raise memory_budget", size), "setting", "memory_budget")
		}
		parts, size = append(parts, part), size+len(part)
	}
	return nil, refusePackets("the payload exceeds 255 MiB")
}

func (s *Server) checkImportedPacket(p *pb.ImportedPacket) error {
	switch {
	case p.GetPacketId() == 0 || p.GetPacketId() > math.MaxUint16:
		return refusePackets(fmt.Sprintf("invalid packet identifier %d: valid values are 1 to 65535", p.GetPacketId()))
	case p.GetPubrel():
		return nil
	case p.GetQos() != 1 && p.GetQos() != 2:
		return refusePackets(fmt.Sprintf("invalid qos %d: valid values are {1|2}", p.GetQos()))
	case slices.ContainsFunc(p.GetSubscriptionIds(), func(id uint32) bool { return id == 0 || id > maxVariableInteger }):
		return refusePackets(fmt.Sprintf("invalid subscription identifier: valid values are 1 to %d", maxVariableInteger))
	}
	if err := topic.ValidateName(p.GetTopic(), s.cfg.MaxTopicDepth()); err != nil {
		return refusePackets(s.describeInvalidTopic(p.GetTopic(), err))
	}
	return nil
}

func (s *Server) convertImportedMessage(mountpoint string, p *pb.ImportedPacket) *message.Message {
	m := &message.Message{
		Mountpoint: mountpoint, Topic: p.GetTopic(), Payload: p.GetPayload(), QoS: byte(p.GetQos()), Retain: p.GetRetain(),
		Properties: properties(p.GetProperties()),
	}
	if seconds := p.GetExpiry(); seconds > 0 {
		m.Expires = s.cfg.Clock.Now().Add(time.Duration(seconds) * time.Second).UnixMilli()
	}
	return m
}

func refusePackets(text string) error {
	return apierror.New(pb.ErrorReason_ERROR_REASON_INVALID_ARGUMENT, text, "argument", "packets")
}
