package state

import (
	"cmp"
	"encoding/binary"
	"fmt"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/mqadmin/mqadmin/internal/cluster/meta/metapb"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// formatEntry is the first byte of a log entry. A metapb.Batch follows.
const formatEntry = 1

// batchCommands is the field number of Batch.commands.
const batchCommands = 1

// EncodeEntry makes a log entry of encoded commands.
func EncodeEntry(commands [][]byte) []byte {
	n := 1
	for _, c := range commands {
		n += 1 + binary.MaxVarintLen32 + len(c)
	}
	b := append(make([]byte, 0, n), formatEntry)
	for _, c := range commands {
		b = protowire.AppendTag(b, batchCommands, protowire.BytesType)
		b = binary.AppendUvarint(b, uint64(len(c)))
		b = append(b, c...)
	}
	return b
}

// DecodeEntry reads a log entry. An unknown format or command is an error, and the node must stop.
func DecodeEntry(b []byte) ([]*metapb.Command, error) {
	if len(b) == 0 || b[0] != formatEntry {
		return nil, fmt.Errorf("decoding log entry: %w", ErrUnknownCommand)
	}
	out := make([]*metapb.Command, 0, 16)
	b = b[1:]
	for len(b) > 0 { // a metapb.Batch, without a copy of each command
		num, typ, n := protowire.ConsumeTag(b)
		if n < 0 || num != batchCommands || typ != protowire.BytesType {
			return nil, fmt.Errorf("a metadata log entry is damaged after command number %d: %w", len(out), ErrUnknownCommand)
		}
		raw, m := protowire.ConsumeBytes(b[n:])
		if m < 0 {
			return nil, fmt.Errorf("could not decode command number %d of a metadata log entry: %w", len(out), protowire.ParseError(m))
		}
		c, err := DecodeCommand(raw)
		if err != nil {
			return nil, fmt.Errorf("could not decode command number %d of a metadata log entry: %w", len(out), err)
		}
		out, b = append(out, c), b[n+m:]
	}
	return out, nil
}

// DecodeCommand reads one command.
func DecodeCommand(b []byte) (*metapb.Command, error) {
	c := &metapb.Command{}
	if err := proto.Unmarshal(b, c); err != nil {
		return nil, fmt.Errorf("decoding command: %w", err)
	}
	if c.GetOp() == nil {
		return nil, ErrUnknownCommand
	}
	return c, nil
}

// operations are the fields of Command.op, by the name of their message.
var operations = func() map[protoreflect.FullName]protoreflect.FieldDescriptor {
	out := map[protoreflect.FullName]protoreflect.FieldDescriptor{}
	fields := (&metapb.Command{}).ProtoReflect().Descriptor().Oneofs().ByName("op").Fields()
	for i := range fields.Len() {
		out[fields.Get(i).Message().FullName()] = fields.Get(i)
	}
	return out
}()

// NewCommand returns a command with an operation, which is a message that Command.op can hold.
func NewCommand(operation proto.Message) *metapb.Command {
	c, op := &metapb.Command{}, operation.ProtoReflect()
	c.ProtoReflect().Set(operations[op.Descriptor().FullName()], protoreflect.ValueOfMessage(op))
	return c
}

// EpochToPB returns the encoding of an epoch, nil for the zero one.
func EpochToPB(e message.Epoch) *metapb.Epoch {
	if e.IsZero() {
		return nil
	}
	return &metapb.Epoch{Cluster: uint64(e.Cluster), Generation: e.Generation, Index: e.Index}
}

func epochFromPB(p *metapb.Epoch) message.Epoch {
	return message.Epoch{Cluster: message.ClusterID(p.GetCluster()), Generation: p.GetGeneration(), Index: p.GetIndex()}
}

// SourceToPB returns the encoding of a source.
func SourceToPB(s Source) *metapb.Source {
	return &metapb.Source{
		Node: uint64(s.Node), Epoch: EpochToPB(s.Epoch), Since: s.Since, Until: s.Until, UntilStamp: s.UntilStamp,
		UpperHalf: s.UpperHalf, Copied: s.Copied,
	}
}

func sourceFromPB(p *metapb.Source) Source {
	return Source{
		Node: message.NodeID(p.GetNode()), Epoch: epochFromPB(p.GetEpoch()), Since: p.GetSince(), Until: p.GetUntil(),
		UntilStamp: p.GetUntilStamp(), UpperHalf: p.GetUpperHalf(), Copied: p.GetCopied(),
	}
}

// SubToPB returns the encoding of a subscription.
func SubToPB(s message.Subscription) *metapb.Subscription {
	return &metapb.Subscription{
		Filter: s.Filter, Qos: uint32(s.QoS), NoLocal: s.NoLocal, RetainAsPublished: s.RetainAsPublished,
		RetainHandling: uint32(s.RetainHandling), Identifier: s.Identifier,
	}
}

func subFromPB(p *metapb.Subscription) message.Subscription {
	return message.Subscription{
		Filter: p.GetFilter(), QoS: byte(p.GetQos()), NoLocal: p.GetNoLocal(), RetainAsPublished: p.GetRetainAsPublished(),
		RetainHandling: byte(p.GetRetainHandling()), Identifier: p.GetIdentifier(),
	}
}

// MemberToPB returns the encoding of a member.
func MemberToPB(m *Member) *metapb.Member {
	return &metapb.Member{
		Id: uint64(m.ID), Name: m.Name, Address: m.Address, Version: m.Version, Incarnation: m.Incarnation, Up: m.Up,
		JoinedAt: m.JoinedAt, Level: m.Level, Joining: m.Joining, Witness: m.Witness, Zone: m.Zone,
	}
}

// MemberFromPB decodes a member.
func MemberFromPB(p *metapb.Member) *Member {
	return &Member{
		ID: message.NodeID(p.GetId()), Name: p.GetName(), Address: p.GetAddress(), Version: p.GetVersion(),
		Incarnation: p.GetIncarnation(), Up: p.GetUp(), JoinedAt: p.GetJoinedAt(), Level: p.GetLevel(),
		Joining: p.GetJoining(), Witness: p.GetWitness(), Zone: p.GetZone(),
	}
}

// SessionToPB returns the encoding of a registration.
func SessionToPB(s *Session) *metapb.Session {
	p := &metapb.Session{
		Mountpoint: s.ID.Mountpoint, Client: s.ID.ClientID, Owner: uint64(s.Owner), Incarnation: s.Incarnation,
		Epoch: EpochToPB(s.Epoch), Durable: s.Durable, Expiry: s.Expiry, ConnectedAt: s.ConnectedAt,
		OfflineSince: s.OfflineSince, UpperHalf: s.UpperHalf, Stamp: s.Stamp.Time, StampNode: uint64(s.Stamp.Node),
		Wiped: s.CleanStartStamp, OverlayIndex: s.OverlayIndex, Present: s.Present, Previous: uint64(s.Previous), Since: s.Since,
		Forgotten: s.Forgotten, Absence: s.Absence, User: UserToPB(s.User), Narrowed: s.SubscriptionsRemoved,
		WithoutQuorum: s.WithoutQuorum, ResetPending: s.ResetPending, LastLogin: UserToPB(s.LastLogin), Proof: uint32(s.Proof),
	}
	for _, src := range s.Sources {
		p.Sources = append(p.Sources, SourceToPB(src))
	}
	for _, q := range s.Copied {
		p.Copied = append(p.Copied, copiedToPB(q))
	}
	return p
}

func sessionFromPB(p *metapb.Session) *Session {
	s := &Session{
		ID:    message.SessionID{Mountpoint: p.GetMountpoint(), ClientID: p.GetClient()},
		Owner: message.NodeID(p.GetOwner()), Incarnation: p.GetIncarnation(), Epoch: epochFromPB(p.GetEpoch()),
		Durable: p.GetDurable(), Expiry: p.GetExpiry(), ConnectedAt: p.GetConnectedAt(), OfflineSince: p.GetOfflineSince(),
		UpperHalf: p.GetUpperHalf(), Stamp: Stamp{Time: p.GetStamp(), Node: message.NodeID(p.GetStampNode())},
		CleanStartStamp: p.GetWiped(), OverlayIndex: p.GetOverlayIndex(), Present: p.GetPresent(), Previous: message.NodeID(p.GetPrevious()),
		Since: p.GetSince(), Forgotten: p.GetForgotten(), Absence: p.GetAbsence(),
		User: userFromPB(p.GetUser()), SubscriptionsRemoved: p.GetNarrowed(), WithoutQuorum: p.GetWithoutQuorum(),
		ResetPending: p.GetResetPending(), LastLogin: userFromPB(p.GetLastLogin()), Proof: message.Proof(p.GetProof()),
	}
	for _, encoded := range p.GetSources() {
		src := sourceFromPB(encoded)
		src.UntilStamp = cmp.Or(src.UntilStamp, s.Stamp.Time) // older versions do not store it
		s.Sources = append(s.Sources, src)
	}
	for _, q := range p.GetCopied() {
		s.Copied = append(s.Copied, copiedFromPB(q))
	}
	return s
}
