package query

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/known/durationpb"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/engine/session"
)

// selectTimeout is how long SelectSessions may read the details of one session. Unlike a list, it cannot leave one out.
const selectTimeout = time.Minute

// SelectSessions calls fn once with each session of this node that an action with these filters may change. These are the
// sessions that ShowSessions lists, except those for which a negated filter is not certain to hold: the session lacks the
// field, or another of its rows has the excluded value. If clientIDs is not empty, it only looks at sessions with these ids.
func (e *Engine) SelectSessions(ctx context.Context, limits Limits, filters []*pb.Filter, clientIDs []string, fn func(*session.Info)) error {
	s, err := e.newSelector(ctx, limits, filters)
	if err != nil {
		return err
	}
	wanted := make(map[string]bool, len(clientIDs))
	for _, id := range clientIDs {
		wanted[id] = true
	}
	var failed error
	err = e.Sessions.Each(ctx, s.included.scope, func(info *session.Info) bool {
		if len(wanted) > 0 && !wanted[info.ID.ClientID] {
			return true
		}
		isSelected, err := s.isSelected(ctx, info)
		if err != nil {
			failed = fmt.Errorf("reading the session %s: %w", info.ID, err)
		} else if isSelected {
			fn(info)
		}
		return err == nil
	})
	return errors.Join(failed, err)
}

// RequireValues returns the filters together with the condition that each negated field has a value.
func RequireValues(filters []*pb.Filter) []*pb.Filter {
	out := slices.Clone(filters)
	for _, f := range filters {
		if invertNegation(f) != nil {
			out = append(out, newPresenceFilter(f.GetField()))
		}
	}
	return out
}

func newPresenceFilter(field string) *pb.Filter {
	return &pb.Filter{Field: field, Operator: pb.Filter_OPERATOR_MATCH, Value: "^"}
}

// invertNegation returns the filter for the rows that a negated filter excludes. It returns nil for other filters.
func invertNegation(f *pb.Filter) *pb.Filter {
	switch f.GetOperator() {
	case pb.Filter_OPERATOR_NOT_EQUAL:
		return &pb.Filter{Field: f.GetField(), Operator: pb.Filter_OPERATOR_EQUAL, Value: f.GetValue()}
	case pb.Filter_OPERATOR_NOT_MATCH:
		return &pb.Filter{Field: f.GetField(), Operator: pb.Filter_OPERATOR_MATCH, Value: f.GetValue()}
	default:
		return nil
	}
}

// selector decides which sessions an action changes.
type selector struct {
	included *rowCounter
	excluded []*rowCounter // one for each negated filter
	// messages counts the messages that filters can see. It is nil unless a negated filter is about messages.
	messages *rowCounter
	// needsConnection is set if a filter is about a field that an online session takes from its connection.
	needsConnection bool
}

func (e *Engine) newSelector(ctx context.Context, limits Limits, filters []*pb.Filter) (s *selector, err error) {
	s = &selector{}
	if s.included, err = e.newRowCounter(ctx, limits, RequireValues(filters)...); err != nil {
		return nil, err
	}
	for _, f := range filters {
		s.needsConnection = s.needsConnection || isOfConnection(f.GetField()) || f.GetField() == "user"
		inverse := invertNegation(f)
		if inverse == nil {
			continue
		}
		excluded, err := e.newRowCounter(ctx, limits, inverse)
		if err == nil && excluded.needs&ofMessage != 0 {
			s.messages, err = e.newRowCounter(ctx, limits, newPresenceFilter("msg_qos"))
		}
		if err != nil {
			return nil, err
		}
		s.excluded = append(s.excluded, excluded)
	}
	return s, nil
}

func (s *selector) isSelected(ctx context.Context, info *session.Info) (bool, error) {
	conns := len(connections(info))
	if s.needsConnection && conns > len(info.Connections) { // during a takeover, the row has only placeholders
		return false, nil
	}
	if n, err := s.included.countRows(ctx, info); n == 0 || err != nil {
		return false, err
	}
	for _, excluded := range s.excluded {
		if n, err := excluded.countRows(ctx, info); n > 0 || err != nil {
			return false, err
		}
	}
	if s.messages == nil {
		return true, nil
	}
	n, err := s.messages.countRows(ctx, info) // a list has only the first messages of a queue, and a later one may be excluded
	return n >= (info.Pending+info.Inflight)*max(conns, 1), err
}

// rowCounter counts the rows that ShowSessions would list for a session.
type rowCounter struct {
	*sessionQuery
	engine *Engine
	rows   *selection
}

func (e *Engine) newRowCounter(ctx context.Context, limits Limits, filters ...*pb.Filter) (*rowCounter, error) {
	q, err := newSessionQuery(ctx, limits, &pb.ShowSessionsRequest{
		Fields: []string{"client_id"}, Filters: filters, Limit: 1, LocalOnly: true, RowTimeout: durationpb.New(selectTimeout),
	})
	if err != nil {
		return nil, err
	}
	q.scope.IsForJob = true
	return &rowCounter{q, e, newSelection(q.query, func(proto.Message) error { return nil })}, nil
}

func (c *rowCounter) countRows(ctx context.Context, info *session.Info) (int, error) {
	before := c.rows.total
	err := c.engine.expandSession(ctx, c.sessionQuery, info, c.rows)
	return int(c.rows.total - before), cmp.Or(err, ctx.Err())
}

// matchSubnet returns a function that reports whether an address is in the subnet, such as 10.1.0.0/16.
func matchSubnet(f *pb.Filter) (func(protoreflect.Value) bool, error) {
	prefix, err := netip.ParsePrefix(f.GetValue())
	if err != nil {
		return nil, badFilter(f.GetField(), f.GetValue(), "is not a subnet such as 10.1.0.0/16")
	}
	if op := f.GetOperator(); op != pb.Filter_OPERATOR_EQUAL && op != pb.Filter_OPERATOR_NOT_EQUAL {
		return nil, badFilter(f.GetField(), f.GetValue(), "is a subnet, which can only be compared with = and !=")
	}
	return func(v protoreflect.Value) bool {
		addr, err := netip.ParseAddr(v.String())
		return err == nil && (prefix.Contains(addr.WithZone("")) || prefix.Contains(addr.Unmap()))
	}, nil
}

// fillUser shows the user of the connection or, for an offline session, the user who was last authorized for it.
func fillUser(r *pb.SessionRow, s *source) {
	switch {
	case s.session.ID.IsBridge(): // the user name of a bridge is only a placeholder
	case s.conn != nil:
		r.User = text(s.conn.User)
	case s.session.LastUser != "":
		r.User = text(s.session.LastUser)
	}
}
