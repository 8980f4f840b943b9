package trace

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/observe/loss"
	"github.com/mqadmin/mqadmin/internal/observe/tap"
)

// This file converts the record of a message for the API, and puts it into words. Texts from clients are always quoted.

// ConvertRecord returns the API's form of a record, without a rule or a similar subscription.
func ConvertRecord(r *tap.Record) *pb.TracedMessage {
	m := &pb.TracedMessage{
		ClientId: valid(r.ClientID), User: valid(r.Sender.Username), Topic: valid(r.Topic), Will: r.IsWill,
		Fate: pb.MessageFate(findValue(pb.MessageFate_value, "MESSAGE_FATE_", r.Fate)), Reason: valid(r.Reason),
		Retained:      pb.RetainOutcome(findValue(pb.RetainOutcome_value, "RETAIN_OUTCOME_", r.Retention)),
		MoreReceivers: uint32(r.MoreReceivers), FromNode: r.From, JobId: r.JobID,
	}
	if r.Sender.Address.IsValid() {
		m.Address = r.Sender.Address.String()
	}
	if c := r.Content; c != nil {
		m.Qos, m.Retain = new(uint32(c.QoS)), c.Retain
		m.Payload, m.PayloadCut = append([]byte{}, c.Payload...), c.IsCut
	}
	if !r.Due.IsZero() {
		m.Due = timestamppb.New(r.Due)
	}
	for _, to := range r.Receivers {
		receiver := &pb.MessageReceiver{
			Kind: pb.ReceiverKind(findValue(pb.ReceiverKind_value, "RECEIVER_KIND_", to.Kind)), Name: valid(to.Name), Filter: valid(to.Filter), Node: to.Node,
			State: pb.ReceiverState(findValue(pb.ReceiverState_value, "RECEIVER_STATE_", to.State)),
		}
		if to.QoS != nil {
			receiver.Qos = new(uint32(*to.QoS))
		}
		m.Receivers = append(m.Receivers, receiver)
	}
	return m
}

// findValue translates an enum by name. An empty name gives the value UNSPECIFIED.
func findValue[Name ~string](values map[string]int32, prefix string, name Name) int32 {
	return values[prefix+strings.ToUpper(string(name))]
}

func valid(s string) string { return strings.ToValidUTF8(s, "\uFFFD") }

// Summarize names a message and its sender in one line.
func Summarize(m *pb.TracedMessage) string {
	verb := "PUBLISH"
	switch {
	case m.GetFate() == pb.MessageFate_MESSAGE_FATE_LOST:
		verb = "LOST"
	case m.GetFate() == pb.MessageFate_MESSAGE_FATE_ARRIVED:
		verb = "ARRIVED"
	case m.GetFate() == pb.MessageFate_MESSAGE_FATE_ANSWERED:
		verb = "RESULT"
	case m.GetWill():
		verb = "WILL"
	}
	text := verb + " " + quoted(m.GetTopic())
	if m.Qos != nil {
		text += fmt.Sprintf(" at QoS %d", m.GetQos())
	}
	if m.GetClientId() != "" {
		text += " from client " + quoted(m.GetClientId())
	}
	if m.GetUser() != "" {
		text += ", user " + quoted(m.GetUser())
	}
	if m.GetAddress() != "" {
		text += ", address " + m.GetAddress()
	}
	return text
}

// ExplainFate returns the fate of a message in words, with one line for each receiver, and one for the ID of a job.
func ExplainFate(m *pb.TracedMessage) []string {
	if m.GetJobId() != "" {
		return append(explainRouting(m), "job "+m.GetJobId())
	}
	return explainRouting(m)
}

func explainRouting(m *pb.TracedMessage) (lines []string) {
	reason := m.GetReason()
	switch m.GetFate() {
	case pb.MessageFate_MESSAGE_FATE_DENIED:
		if m.GetRule() != "" {
			return []string{"denied by " + m.GetRule()}
		}
		return []string{"denied: " + cmp.Or(reason, "a plugin has refused the message")}
	case pb.MessageFate_MESSAGE_FATE_REFUSED:
		return append([]string{"refused: " + reason}, explainRetention(m)...)
	case pb.MessageFate_MESSAGE_FATE_WAITING:
		return []string{"the sender has to wait: " + reason}
	case pb.MessageFate_MESSAGE_FATE_LOST:
		return []string{explainLoss(m)}
	case pb.MessageFate_MESSAGE_FATE_ANSWERED:
		var names []string
		for _, to := range m.GetReceivers() {
			names = append(names, nameReceiver(to))
		}
		return []string{strings.Join(names, ", ") + ": " + reason}
	case pb.MessageFate_MESSAGE_FATE_CONSUMED:
		return []string{"taken by a hook of the program, and not routed"}
	case pb.MessageFate_MESSAGE_FATE_REPEATED:
		lines = []string{"a repetition of an accepted message, which is not routed again"}
	case pb.MessageFate_MESSAGE_FATE_DELAYED:
		lines = []string{"delayed until " + m.GetDue().AsTime().Format(time.RFC3339)}
	case pb.MessageFate_MESSAGE_FATE_ARRIVED:
		lines = []string{"forwarded by " + m.GetFromNode()}
	case pb.MessageFate_MESSAGE_FATE_UNMATCHED:
		lines = []string{"matched by nobody"}
	case pb.MessageFate_MESSAGE_FATE_ROUTED, pb.MessageFate_MESSAGE_FATE_UNSPECIFIED:
	}
	if s := m.GetSimilar(); s != nil {
		lines = append(lines, explainSimilar(s))
	}
	for _, to := range m.GetReceivers() {
		lines = append(lines, "given to "+nameReceiver(to)+explainState(to))
	}
	if n := m.GetMoreReceivers(); n > 0 {
		lines = append(lines, fmt.Sprintf("given to %d more receivers", n))
	}
	if reason != "" && m.GetRetained() != pb.RetainOutcome_RETAIN_OUTCOME_FAILED {
		lines = append(lines, "not confirmed to the sender: "+reason)
	}
	return append(lines, explainRetention(m)...)
}

func explainSimilar(s *pb.SimilarSubscription) string {
	name := "the subscription " + quoted(s.GetFilter())
	if s.GetGroup() != "" {
		name = "the filter " + quoted(s.GetFilter()) + " of group " + quoted(s.GetGroup())
	}
	switch s.GetDifference() {
	case pb.TopicDifference_TOPIC_DIFFERENCE_NONE:
		return name + " was added later, or has No Local"
	case pb.TopicDifference_TOPIC_DIFFERENCE_CASE:
		return name + " differs only in letter case"
	case pb.TopicDifference_TOPIC_DIFFERENCE_SLASH:
		return name + " differs only in a slash"
	default:
		return name + " differs only in letter case and a slash"
	}
}

func explainRetention(m *pb.TracedMessage) []string {
	switch m.GetRetained() {
	case pb.RetainOutcome_RETAIN_OUTCOME_STORED:
		return []string{"retained"}
	case pb.RetainOutcome_RETAIN_OUTCOME_DELETED:
		return []string{"the empty payload deletes the retained message"}
	case pb.RetainOutcome_RETAIN_OUTCOME_FAILED:
		return []string{"not retained: " + m.GetReason()}
	default:
		return nil
	}
}

func nameReceiver(to *pb.MessageReceiver) string {
	if to.GetKind() == pb.ReceiverKind_RECEIVER_KIND_NODE {
		return "the clean sessions of " + to.GetName()
	}
	name := strings.ToLower(strings.TrimPrefix(to.GetKind().String(), "RECEIVER_KIND_")) + " " + quoted(to.GetName())
	if to.GetFilter() != "" {
		name += " for " + quoted(to.GetFilter())
	}
	if to.GetNode() != "" {
		name += " on " + to.GetNode()
	}
	if to.Qos != nil {
		name += fmt.Sprintf(", subscribed at QoS %d", to.GetQos())
	}
	return name
}

func explainState(to *pb.MessageReceiver) string {
	switch state := to.GetState(); {
	case state == pb.ReceiverState_RECEIVER_STATE_PAUSED:
		return " (paused)"
	case state == pb.ReceiverState_RECEIVER_STATE_NO_MEMBERS:
		return " (no worker)"
	case state != pb.ReceiverState_RECEIVER_STATE_OFFLINE:
		return ""
	case to.GetKind() == pb.ReceiverKind_RECEIVER_KIND_NODE:
		return " (unreachable)"
	case to.GetFilter() != "":
		return " (all workers are offline)"
	}
	return " (offline)"
}

// lossCauses explains the reasons whose names do not speak for themselves.
var lossCauses = map[string]string{
	loss.Offline.String():         "the session is offline, and the message or the subscription has QoS 0, or online_only_topics has the topic",
	loss.NotAuthorized.String():   "the client may not read the topic",
	loss.NoMember.String():        "no member of a shared group could take the message",
	loss.TooLarge.String():        "the message exceeds the client's maximum packet size",
	loss.NodeUnreachable.String(): "the message has QoS 0, and the link to the subscriber's node is down or too slow",
}

func explainLoss(m *pb.TracedMessage) string {
	text := "dropped"
	if receivers := m.GetReceivers(); len(receivers) > 0 { // a loss has at most one
		text += " for " + nameReceiver(receivers[0])
	}
	text += " with the reason " + m.GetReason()
	if cause := lossCauses[m.GetReason()]; cause != "" {
		text += ": " + cause
	}
	return text
}
