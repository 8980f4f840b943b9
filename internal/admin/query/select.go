package query

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/engine/session"
)

// This file selects the sessions that a command disconnects or deletes. The command has the filters of a list, but has to be more careful.
//
// A list has a row for each subscription of a session, and shows the rows that match. Take a client that subscribes to "alarms" and to
// "news", and the filter topic!=alarms. The list shows the client, because of its row for "news". But an operator who deletes the sessions
// with that filter wants to keep the subscribers of "alarms". So a command selects a session only if all of these conditions hold:
//
//  1. One of its rows matches all filters, as in a list.
//  2. That row has a value in each field with a negated filter. So user!=admin does not select a session whose user is unknown.
//  3. None of its rows has a value that a negated filter excludes.
//  4. If a negated filter is about messages, all messages of the session were compared. A list reads only the first ones of a long queue.

// selectTimeout is how long SelectSessions may read the details of one session. Unlike a list, it cannot leave one out.
const selectTimeout = time.Minute

// SelectSessions calls fn once for each session of this node that a command with these filters may change. If clientIDs is not empty, it
// looks only at the sessions with these IDs.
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

// RequireValues adds condition 2 to some filters: each field with a negated filter must have a value.
func RequireValues(filters []*pb.Filter) []*pb.Filter {
	out := slices.Clone(filters)
	for _, f := range filters {
		if invertNegation(f) != nil {
			out = append(out, newPresenceFilter(f.GetField()))
		}
	}
	return out
}

// newPresenceFilter matches every value, and so only refuses a row that lacks the field.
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

// selector checks the four conditions for one session after the other.
type selector struct {
	// included counts the rows that meet the conditions 1 and 2.
	included *rowCounter
	// excluded has a counter for each negated filter, which counts the rows that break condition 3.
	excluded []*rowCounter
	// messages counts the messages that the filters have seen, for condition 4. It is nil unless a negated filter is about messages.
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
		if err != nil {
			return nil, err
		}
		s.excluded = append(s.excluded, excluded)
	}
	if slices.ContainsFunc(s.excluded, func(c *rowCounter) bool { return c.needs&ofMessage != 0 }) {
		s.messages, err = e.newRowCounter(ctx, limits, newPresenceFilter("msg_qos")) // every message has a QoS
	}
	return s, err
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
	seen, err := s.messages.countRows(ctx, info)
	rowsPerMessage := max(conns, 1)
	return seen >= (info.Pending+info.Inflight)*rowsPerMessage, err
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
