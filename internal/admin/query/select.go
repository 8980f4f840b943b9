package query

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/known/durationpb"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/engine/session"
)

// selectTimeout is how long SelectSessions may read the details of one session. Unlike a list, it cannot leave one out.
const selectTimeout = time.Minute

// SelectSessions calls fn once with each session of this node that has a row that matches all filters.
// If clientIDs is not empty, it only looks at sessions with these ids.
func (e *Engine) SelectSessions(ctx context.Context, limits Limits, filters []*pb.Filter, clientIDs []string, fn func(*session.Info)) error {
	q, err := newSessionQuery(ctx, limits, &pb.ShowSessionsRequest{
		Fields: []string{"client_id"}, Filters: filters, Limit: 1, LocalOnly: true, RowTimeout: durationpb.New(selectTimeout),
	})
	if err != nil {
		return err
	}
	q.scope.IsForJob = true
	wanted := make(map[string]bool, len(clientIDs))
	for _, id := range clientIDs {
		wanted[id] = true
	}
	rows := newSelection(q.query, func(proto.Message) error { return nil })
	var failed error
	err = e.Sessions.Each(ctx, q.scope, func(s *session.Info) bool {
		if len(wanted) > 0 && !wanted[s.ID.ClientID] {
			return true
		}
		before := rows.total
		if err := e.expandSession(ctx, q, s, rows); err != nil {
			failed = fmt.Errorf("reading the session %s: %w", s.ID, err)
			return false
		}
		if rows.total > before {
			fn(s)
		}
		return true
	})
	return errors.Join(failed, err)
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
