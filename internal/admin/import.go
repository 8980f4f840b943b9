package admin

import (
	"context"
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
	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/topic"
)

// This file imports data of another broker: sessions, their queued messages, and retained messages.

// importOutcomes are the words of the API for those of an import.
var importOutcomes = map[message.Import]pb.ImportOutcome{
	message.ImportCreated:   pb.ImportOutcome_IMPORT_OUTCOME_CREATED,
	message.ImportUpdated:   pb.ImportOutcome_IMPORT_OUTCOME_UPDATED,
	message.ImportUnchanged: pb.ImportOutcome_IMPORT_OUTCOME_UNCHANGED,
	message.ImportKept:      pb.ImportOutcome_IMPORT_OUTCOME_KEPT,
}

func (ss sessionService) ImportSession(ctx context.Context, req *pb.ImportSessionRequest) (*pb.ImportSessionResponse, error) {
	id, err := sessionID(req)
	if err != nil {
		return nil, err
	}
	subs, err := importedSubscriptions(req.GetSubscriptions())
	if err != nil {
		return nil, err
	}
	if owner := ss.s.cfg.Owners.Owner(id); owner != "" && owner != ss.s.cfg.Name && !req.GetLocalOnly() {
		conn, err := ss.s.cfg.Peers.Conn(ctx, owner)
		if err != nil {
			return nil, ownerDown(id, owner)
		}
		return pb.NewSessionServiceClient(conn).ImportSession(ctx, &pb.ImportSessionRequest{
			ClientId: id.ClientID, Mountpoint: id.Mountpoint, Subscriptions: req.GetSubscriptions(), ValidateOnly: req.GetValidateOnly(), LocalOnly: true,
		})
	}
	for _, sub := range subs {
		if err := ss.s.checkSubscribed(sub.Filter); err != nil {
			return nil, err
		}
	}
	outcome, err := ss.s.cfg.LocalSessions.Import(ctx, id, subs, req.GetValidateOnly())
	resp := &pb.ImportSessionResponse{Outcome: importOutcomes[outcome], Node: ss.s.cfg.Name}
	if err == nil && outcome != message.ImportKept && ss.s.cfg.Access != nil {
		resp.RefusedSubscriptions = ss.s.cfg.Access.CheckImportedFilters(id, subs)
	}
	return resp, err
}

// describeInvalidTopic returns the text for a topic or filter that is not valid. It names the setting if that is the cause.
func (s *Server) describeInvalidTopic(name string, err error) string {
	text := fmt.Sprintf("topic %q: %v", name, err)
	if errors.Is(err, topic.ErrLevels) {
		text += fmt.Sprintf("; raise topic_max_depth, which is %d", s.cfg.MaxTopicDepth())
	}
	return text
}

func importedSubscriptions(list []*pb.ImportedSubscription) ([]message.Subscription, error) {
	var subs []message.Subscription
	for _, s := range list {
		if s.GetTopic() == "" {
			return nil, missing("topic", "a subscription has no topic")
		}
		if s.GetQos() > 2 {
			return nil, badQoS(s.GetQos())
		}
		sub := message.Subscription{Filter: s.GetTopic(), QoS: byte(s.GetQos()), NoLocal: s.GetNoLocal(), RetainAsPublished: s.GetRetainAsPublished()}
		sub = hook.ExpandQueue(sub)
		if i := slices.IndexFunc(subs, func(o message.Subscription) bool { return o.Filter == sub.Filter }); i >= 0 {
			return nil, apierror.New(pb.ErrorReason_ERROR_REASON_INVALID_ARGUMENT, fmt.Sprintf("topic %q is given twice", sub.Filter), "argument", "subscriptions")
		}
		subs = append(subs, sub)
	}
	return subs, nil
}

func badQoS(qos uint32) *apierror.Error {
	return apierror.New(pb.ErrorReason_ERROR_REASON_INVALID_ARGUMENT, fmt.Sprintf("invalid qos %d: valid values are {0|1|2}", qos), "argument", "qos")
}

func (rs retainService) ImportRetained(ctx context.Context, req *pb.ImportRetainedRequest) (*pb.ImportRetainedResponse, error) {
	switch {
	case req.GetTopic() == "":
		return nil, missing("topic", "no topic was given")
	case len(req.GetPayload()) == 0:
		return nil, missing("payload", "the payload is empty; a retained message must have a payload")
	case req.GetQos() > 2:
		return nil, badQoS(req.GetQos())
	}
	if err := topic.ValidateName(req.GetTopic(), rs.s.cfg.MaxTopicDepth()); err != nil {
		return nil, apierror.New(pb.ErrorReason_ERROR_REASON_INVALID_ARGUMENT, rs.s.describeInvalidTopic(req.GetTopic(), err), "argument", "topic")
	}
	m := &message.Message{
		Mountpoint: req.GetMountpoint(), Topic: req.GetTopic(), Payload: req.GetPayload(), QoS: byte(req.GetQos()), Properties: properties(req.GetProperties()),
	}
	if s := req.GetExpiry(); s > 0 {
		m.Expires = rs.s.cfg.Clock.Now().Add(time.Duration(s) * time.Second).UnixMilli()
	}
	outcome, err := rs.s.cfg.Retained.Import(ctx, m, req.GetValidateOnly())
	return &pb.ImportRetainedResponse{Outcome: importOutcomes[outcome]}, err
}

func properties(p *pb.MessageProperties) *message.Properties {
	if p == nil {
		return nil
	}
	out := &message.Properties{
		HasFormat: p.PayloadFormat != nil, PayloadFormat: byte(p.GetPayloadFormat()),
		ContentType: p.GetContentType(), EmptyContentType: p.ContentType != nil && p.GetContentType() == "",
		ResponseTopic: p.GetResponseTopic(), HasCorrelation: p.CorrelationData != nil, CorrelationData: p.GetCorrelationData(),
	}
	for _, u := range p.GetUserProperties() {
		out.User = append(out.User, message.UserProperty{Name: u.GetName(), Value: u.GetValue()})
	}
	return out
}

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
