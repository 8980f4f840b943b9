package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"
	"unicode/utf8"

	"google.golang.org/grpc"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
	"github.com/mqadmin/mqadmin/internal/engine/session"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/mqtt/topic"
)

const (
	// WatchListener is the listener type of the sessions that WatchMessages opens.
	WatchListener = "admin"
	// ProbePrefix begins the topics of test messages. Filters that begin with a wildcard do not match them.
	ProbePrefix = "$mqadmin/doctor/"
)

// Messages publishes and subscribes without a login and without ACL rules.
type Messages interface {
	Publish(ctx context.Context, mountpoint string, p *packet.Publish, dryRun bool) (session.Receipt, error)
	// Watch calls fn with nil once it has subscribed, and then with each message, until fn fails or ctx ends.
	// skipped is the number of messages that fn has missed so far because it was too slow.
	Watch(ctx context.Context, mountpoint, filter string, fn func(p *packet.Publish, skipped uint64) error) (skipped uint64, err error)
}

type messageService struct {
	pb.UnsafeMessageServiceServer // a new method must not compile until written
	s                             *Server
}

// checkTopic validates a topic or topic filter, and its mountpoint.
func (m messageService) checkTopic(name, mountpoint string, validate func(string, int) error) error {
	if name == "" {
		return missing("topic", "the topic is missing")
	}
	if err := validate(name, m.s.cfg.MaxTopicDepth()); err != nil {
		return invalidArgument("topic", fmt.Sprintf("invalid topic: %v", err))
	}
	return cmp.Or(checkMQTTString("topic", name), checkMQTTString("mountpoint", mountpoint))
}

func checkMQTTString(argument, text string) error {
	if len(text) > topic.MaxLength || !utf8.ValidString(text) || strings.Contains(text, "\x00") {
		return invalidArgument(argument, fmt.Sprintf("the %s must be UTF-8 text of at most %d bytes, without null characters", argument, topic.MaxLength))
	}
	return nil
}

func (m messageService) PublishMessage(ctx context.Context, req *pb.PublishMessageRequest) (*pb.PublishMessageResponse, error) {
	if err := m.checkTopic(req.GetTopic(), req.GetMountpoint(), topic.ValidateName); err != nil {
		return nil, err
	}
	isExempt := strings.HasPrefix(req.GetTopic(), ProbePrefix) || strings.HasPrefix(req.GetTopic(), session.DelayPrefix)
	switch {
	case topic.IsReserved(req.GetTopic()) && !isExempt:
		return nil, invalidArgument("topic", topic.ReservedText)
	case req.GetQos() > 2:
		return nil, invalidArgument("qos", "the QoS must be 0, 1 or 2")
	}
	p := &packet.Publish{Topic: req.GetTopic(), Payload: req.GetPayload(), QoS: byte(req.GetQos()), Retain: req.GetRetain()}
	if key := req.GetJobKey(); key != "" {
		if err := checkMQTTString("job_key", key); err != nil {
			return nil, err
		}
		p.Properties = &message.Properties{User: []message.UserProperty{{Name: message.JobKeyProperty, Value: key}}}
	}
	receipt, err := m.s.cfg.Messages.Publish(ctx, req.GetMountpoint(), p, req.GetDryRun())
	if errors.Is(err, session.ErrMessageTooLarge) {
		return nil, invalidArgument("message", err.Error())
	}
	if full, ok := errors.AsType[*session.FullError](err); ok {
		return nil, apierror.New(pb.ErrorReason_ERROR_REASON_LIMIT_REACHED, full.Explain())
	}
	if errors.Is(err, session.ErrDelayInvalid) || errors.Is(err, session.ErrDelayOff) {
		return nil, invalidArgument("topic", err.Error())
	}
	return &pb.PublishMessageResponse{
		Bytes: uint64(len(req.GetPayload())), DryRun: req.GetDryRun(), JobId: receipt.FormatJobID(), Discarded: string(receipt.Discarded),
		KeyStatus: string(receipt.FindKeyStatus()),
	}, err
}

// errEnough ends a subscription that has received the requested number of messages.
var errEnough = errors.New("received all requested messages")

func (m messageService) WatchMessages(req *pb.WatchMessagesRequest, stream grpc.ServerStreamingServer[pb.WatchMessagesResponse]) error {
	if err := m.checkTopic(req.GetTopic(), req.GetMountpoint(), topic.ValidateFilter); err != nil {
		return err
	}
	if strings.HasPrefix(req.GetTopic(), "$share/") || topic.HasQueuePrefix(req.GetTopic()) {
		return invalidArgument("topic", "a shared subscription would take messages away from its real subscribers; "+
			"subscribe to the filter without $share/GROUP/ or $queue/")
	}
	duration := req.GetDuration().AsDuration()
	if req.GetDuration() != nil && duration <= 0 {
		return invalidArgument("duration", "the duration must be positive")
	}
	ctx, cancel := context.WithCancelCause(stream.Context())
	defer cancel(nil)
	received := uint32(0)
	skipped, err := m.s.cfg.Messages.Watch(ctx, req.GetMountpoint(), req.GetTopic(), func(p *packet.Publish, skipped uint64) error {
		if p == nil {
			if duration > 0 { // the time that subscribing took does not count
				timer := time.AfterFunc(duration, func() { cancel(errEnough) })
				context.AfterFunc(ctx, func() { timer.Stop() })
			}
			return stream.Send(&pb.WatchMessagesResponse{})
		}
		err := stream.Send(&pb.WatchMessagesResponse{Messages: []*pb.ReceivedMessage{{Topic: p.Topic, Payload: p.Payload, Retained: p.Retain}}, Skipped: skipped})
		if received++; err == nil && req.GetCount() > 0 && received == req.GetCount() {
			return errEnough
		}
		return err
	})
	switch {
	case !errors.Is(err, errEnough) && !errors.Is(context.Cause(ctx), errEnough):
		return err
	case skipped > 0:
		return stream.Send(&pb.WatchMessagesResponse{Skipped: skipped})
	}
	return nil
}
