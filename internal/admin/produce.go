package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/cluster/apierror"
	"github.com/mqadmin/mqadmin/internal/engine/session"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/mqtt/topic"
	"github.com/mqadmin/mqadmin/internal/plugin/worker"
)

// This file translates between ProduceJobs and the packets of an MQTT session.

// minProducerSecret makes the session of another producer impossible to guess.
const minProducerSecret = 16

const droppedJobText = `the group is full, and has dropped the job; start more workers, or raise its limits with "mqadmin group set"`

type produceStream = grpc.BidiStreamingServer[pb.ProduceJobsRequest, pb.ProduceJobsResponse]

// produceCall has one goroutine for the requests and one for the packets. Only the handler sends responses.
type produceCall struct {
	s          *Server
	stream     produceStream
	producer   *worker.Producer
	mountpoint string
	caller     Identity
	// local has the responses that need no packet.
	local chan *pb.ProduceJobsResponse
	// isReceiving is false while a full group keeps the broker from reading the caller's heartbeats.
	isReceiving atomic.Bool
	silence     *silence
}

func (w workService) ProduceJobs(stream produceStream) error {
	first, err := stream.Recv()
	if err != nil && !errors.Is(err, io.EOF) {
		return err
	}
	if len(first.GetProducerSecret()) < minProducerSecret {
		return missing("producer_secret", fmt.Sprintf("the first request needs a secret of at least %d random bytes", minProducerSecret))
	}
	c := produceCall{s: w.s, stream: stream, mountpoint: first.GetMountpoint(), local: make(chan *pb.ProduceJobsResponse)}
	c.silence = newSilence(stream.Context())
	if err := (messageService{s: w.s}).checkTopic("jobs", c.mountpoint, topic.ValidateName); err != nil { // only the mountpoint can be wrong
		return err
	}
	if c.caller, err = w.s.identity(stream.Context()); err != nil {
		return err
	}
	opening, cancel := context.WithTimeout(stream.Context(), w.s.cfg.CallTimeout)
	defer cancel()
	if c.producer, err = w.s.cfg.Workers.OpenProducer(opening, c.mountpoint, callerName(opening), first.GetProducerSecret()); err != nil {
		return apierror.New(pb.ErrorReason_ERROR_REASON_NOT_READY, err.Error())
	}
	defer c.producer.Abort()
	err = stream.Send(&pb.ProduceJobsResponse{ClientId: c.producer.ClientID, Now: timestamppb.New(w.s.cfg.Clock.Wall()), Resumed: c.producer.IsResumed})
	if err != nil {
		return err
	}
	return c.sendResponses()
}

// sendResponses returns nil after the caller has ended the session.
func (c *produceCall) sendResponses() error {
	ctx, cancel := context.WithCancelCause(c.stream.Context())
	defer cancel(nil)
	go c.watchSilence(ctx, cancel) // ends with the call
	isEnding := make(chan struct{})
	go func() { // ends with the call
		if err := c.forwardRequests(ctx); !errors.Is(err, io.EOF) {
			cancel(err)
			return
		}
		close(isEnding)
		_ = c.producer.EndSession() // the end of the connection follows in either case
	}()
	for packets := receiveInBackground(ctx, c.producer.Receive); ; {
		select {
		case resp := <-c.local:
			if err := c.stream.Send(resp); err != nil {
				return err
			}
		case next := <-packets:
			resp, err := c.convertPackets(next.value)
			if err := cmp.Or(c.stream.Send(resp), err); err != nil {
				return err
			} else if next.err == nil {
				continue
			}
			select {
			case <-isEnding:
				return nil
			default:
				return cmp.Or[error](context.Cause(ctx), apierror.New(pb.ErrorReason_ERROR_REASON_NOT_READY, next.err.Error()))
			}
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// watchSilence ends the call when the heartbeats stop. The session stays, so the caller can continue it.
func (c *produceCall) watchSilence(ctx context.Context, cancel context.CancelCauseFunc) {
	for c.silence.limit > 0 && cadence.Pause(ctx, overdueInterval) {
		if !c.isReceiving.Load() {
			continue
		}
		if err := c.silence.tick(); err != nil {
			cancel(err)
			c.producer.Abort() // now, because Send may be blocked
			return
		}
	}
}

func (c *produceCall) receive() (*pb.ProduceJobsRequest, error) {
	c.silence.reset()
	c.isReceiving.Store(true)
	defer c.isReceiving.Store(false)
	return c.stream.Recv()
}

// convertPackets fails at a refusal that another node might not give. The caller then sends the remaining jobs there.
func (c *produceCall) convertPackets(packets []packet.Packet) (*pb.ProduceJobsResponse, error) {
	resp := &pb.ProduceJobsResponse{}
	for _, p := range packets {
		ack, isAck := p.(*packet.Ack)
		if !isAck {
			continue
		} else if ack.Kind == packet.TypePubcomp {
			resp.FreedSlots = append(resp.FreedSlots, uint32(ack.PacketID))
			continue
		}
		answer := &pb.JobAnswer{Slot: uint32(ack.PacketID), Error: cmp.Or(ack.ReasonString, ack.Reason.String())}
		receipt := c.producer.TakeReceipt(ack.PacketID)
		switch ack.Reason { //nolint:exhaustive // all other reasons concern the node
		case packet.Success:
			if receipt.Discarded == session.DiscardedDropped {
				answer.Code, answer.Error = uint32(codes.ResourceExhausted), droppedJobText
			} else {
				answer.Id, answer.KeyStatus, answer.Error = receipt.FormatJobID(), string(receipt.FindKeyStatus()), ""
			}
		case packet.NoMatchingSubscribers:
			answer.Code, answer.Error = uint32(codes.NotFound), `no group or client subscribes to the topic; declare a group with "mqadmin group add"`
		case packet.QuotaExceeded:
			answer.Code = uint32(codes.ResourceExhausted)
		case packet.NotAuthorized, packet.TopicNameInvalid:
			answer.Code = uint32(codes.InvalidArgument)
		default:
			return resp, apierror.New(pb.ErrorReason_ERROR_REASON_NOT_READY, "the node cannot store jobs: "+answer.GetError())
		}
		resp.Answers = append(resp.Answers, answer)
	}
	return resp, nil
}

// forwardRequests returns io.EOF when the caller has closed its side of the stream.
func (c *produceCall) forwardRequests(ctx context.Context) error {
	for {
		req, err := c.receive()
		if err != nil {
			return err
		}
		isHeartbeat := len(req.GetJobs()) == 0 && proto.Size(req) == 0
		refusals, err := c.addPackets(ctx, req)
		if err != nil {
			return err
		}
		_ = c.producer.Flush() // Receive reports the end of the connection with its reason
		if isHeartbeat || len(refusals) > 0 {
			if err := c.answerLocally(ctx, refusals...); err != nil {
				return err
			}
		}
	}
}

func (c *produceCall) addPackets(ctx context.Context, req *pb.ProduceJobsRequest) (refusals []*pb.JobAnswer, err error) {
	isInvalid := func(slot uint32) bool { return slot == 0 || slot > math.MaxUint16 }
	if slices.ContainsFunc(req.GetReleasedSlots(), isInvalid) || slices.ContainsFunc(req.GetJobs(), func(j *pb.NewJob) bool { return isInvalid(j.GetSlot()) }) {
		return nil, invalidArgument("slot", "a slot must be between 1 and 65535")
	}
	for _, slot := range req.GetReleasedSlots() {
		c.producer.Release(uint16(slot))
	}
	for _, job := range req.GetJobs() {
		if job.GetPayloadSize() > packet.MaxRemaining {
			return nil, invalidArgument("payload_size", fmt.Sprintf("a payload can have at most %d bytes", packet.MaxRemaining))
		}
		if tooLarge := c.s.cfg.CheckPayloadSize(job.GetPayloadSize()); tooLarge != nil {
			if err := c.refuseUnread(ctx, job, tooLarge); err != nil {
				return nil, err
			}
			continue
		}
		if err := c.readParts(job, func(part []byte) { job.Payload = append(job.Payload, part...) }); err != nil {
			return nil, err
		}
		if refusal := c.publishJob(ctx, job); refusal != nil {
			refusals = append(refusals, &pb.JobAnswer{Slot: job.GetSlot(), Code: uint32(refusal.Code()), Error: refusal.Message()})
		}
	}
	return refusals, nil
}

// refuseUnread answers a job, and then discards its payload.
func (c *produceCall) refuseUnread(ctx context.Context, job *pb.NewJob, why error) error {
	if err := c.answerLocally(ctx, &pb.JobAnswer{Slot: job.GetSlot(), Code: uint32(codes.InvalidArgument), Error: why.Error()}); err != nil {
		return err
	}
	return c.readParts(job, func([]byte) {})
}

func (c *produceCall) answerLocally(ctx context.Context, answers ...*pb.JobAnswer) error {
	select {
	case c.local <- &pb.ProduceJobsResponse{Answers: answers}:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// readParts reads the further parts of a payload.
func (c *produceCall) readParts(job *pb.NewJob, take func(part []byte)) error {
	for size := int64(len(job.GetPayload())); size < job.GetPayloadSize(); {
		req, err := c.receive()
		if errors.Is(err, io.EOF) || err == nil && len(req.GetPayloadPart()) == 0 {
			return invalidArgument("payload_part", "the rest of a payload is missing")
		} else if err != nil {
			return err
		}
		take(req.GetPayloadPart())
		size += int64(len(req.GetPayloadPart()))
	}
	return nil
}

// publishJob returns nil if the session gets the job.
func (c *produceCall) publishJob(ctx context.Context, job *pb.NewJob) *status.Status {
	delay := time.Duration(job.GetDelaySeconds()) * time.Second
	p := &packet.Publish{
		PacketID: uint16(job.GetSlot()), QoS: 2, Dup: job.GetRepeat(), Topic: job.GetTopic(), Payload: job.GetPayload(), Properties: properties(job.GetProperties()),
	}
	if delay > 0 {
		p.Topic = fmt.Sprint(session.DelayPrefix, job.GetDelaySeconds(), "/", p.Topic)
	}
	switch {
	case topic.IsReserved(job.GetTopic()):
		return status.New(codes.InvalidArgument, topic.ReservedText)
	case c.caller.IsWorker() && !c.caller.Key.MayPublish(job.GetTopic()):
		return status.Newf(codes.PermissionDenied, "%s may publish jobs to %.200q, but not to %.200q", c.caller.Name, c.caller.Key.Topics, job.GetTopic())
	case job.GetSentAt().GetSeconds() <= 0 || !job.GetSentAt().IsValid():
		return status.New(codes.InvalidArgument, "the time at which the job was sent is missing")
	case hasLongText(p.Properties):
		return status.Newf(codes.InvalidArgument, "a property can have at most %d bytes", math.MaxUint16)
	}
	_, err := c.s.cfg.Messages.Publish(ctx, c.mountpoint, p, true) // checks the limits, from which the session is exempt
	if err == nil {
		err = c.producer.Publish(p, job.GetNumber(), job.GetSentAt().AsTime().Add(delay))
	}
	if err != nil {
		return status.New(codes.InvalidArgument, err.Error())
	}
	return nil
}

// hasLongText reports whether MQTT cannot encode the length of a property.
func hasLongText(p *message.Properties) bool {
	if p == nil {
		return false
	}
	longest := max(len(p.ContentType), len(p.ResponseTopic), len(p.CorrelationData))
	for _, u := range p.User {
		longest = max(longest, len(u.Name), len(u.Value))
	}
	return longest > math.MaxUint16
}
