package admin

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/topic"
)

// This file imports data of another broker: sessions and retained messages.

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
