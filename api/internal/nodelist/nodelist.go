// Package nodelist chooses the node for each call of a worker or a producer.
package nodelist

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/mqadmin/mqadmin/api/client"
	"github.com/mqadmin/mqadmin/internal/base/callheader"
)

// DialFunc returns a connection, and the function that ends its use.
type DialFunc func(context.Context) (conn grpc.ClientConnInterface, release func(), err error)

// List chooses the node for each link. gRPC alone would stay with a node that accepts connections but no workers, such as a
// cordoned one.
type List struct {
	conn   grpc.ClientConnInterface
	broker client.Config
	// addresses is empty with conn or a socket. The next link tries them in this order.
	addresses []string
	// hasJoined says that a node has accepted a call, and refusals counts the lasting errors since the last one did.
	hasJoined bool
	refusals  int
	// isJoined says that the node has accepted the current call.
	isJoined bool
}

// New needs either a connection or the configuration of a client.
func New(conn grpc.ClientConnInterface, broker client.Config) (n *List, err error) {
	n = &List{conn: conn, broker: broker}
	if (conn == nil) == (broker == client.Config{}) {
		return nil, errors.New("exactly one of Config.Broker and Config.Conn is required")
	}
	if broker.Address == "" {
		return n, nil
	}
	if n.addresses, err = broker.Addresses(); err != nil {
		return nil, fmt.Errorf("Config.Broker: %w", err)
	}
	return n, nil
}

// ChooseDialer returns a function that another goroutine may call.
func (n *List) ChooseDialer() DialFunc {
	given, broker := n.conn, n.broker
	broker.Address = strings.Join(n.addresses, ",")
	return func(ctx context.Context) (grpc.ClientConnInterface, func(), error) {
		if given != nil {
			return given, func() {}, nil
		}
		conn, err := client.Dial(ctx, broker)
		return conn, func() { conn.Close() }, err
	}
}

// RecordJoin says that a node has accepted the call.
func (n *List) RecordJoin() { n.hasJoined, n.isJoined, n.refusals = true, true, 0 }

// RecordFailure moves on to the next address, unless the operator or the ack timeout has ended the membership.
func (n *List) RecordFailure(err error) {
	mayHaveNewToken := n.isJoined && status.Code(err) == codes.Unauthenticated // the call has outlived the token with which it began
	if n.isLasting(err) && !mayHaveNewToken {
		n.refusals++
	}
	n.isJoined = false
	if len(n.addresses) > 1 && status.Code(err) != codes.Aborted {
		n.addresses = slices.Concat(n.addresses[1:], n.addresses[:1])
	}
}

// IsExhausted reports whether another link is useless. Each address gets a try, because one node may lack a new group or key.
func (n *List) IsExhausted() bool { return n.refusals >= max(len(n.addresses), 1) }

// isLasting reports whether the node would probably answer the same again. At the start, most errors are mistakes in the Config.
func (n *List) isLasting(err error) bool {
	if !n.hasJoined {
		return !slices.Contains([]string{"NOT_READY", "PROVIDER_UNAVAILABLE"}, findInfo(err).GetReason())
	}
	if awaitsToken := findInfo(err).GetMetadata()[callheader.Renewable] != ""; awaitsToken {
		return false
	}
	lasting := []codes.Code{codes.Unauthenticated, codes.PermissionDenied, codes.NotFound, codes.InvalidArgument}
	return slices.Contains(lasting, status.Code(err)) || n.conn != nil && errors.Is(err, net.ErrClosed)
}

// findInfo returns nil for an error that is not the broker's.
func findInfo(err error) *errdetails.ErrorInfo {
	for _, detail := range status.Convert(err).Details() {
		if info, ok := detail.(*errdetails.ErrorInfo); ok {
			return info
		}
	}
	return nil
}

// Reset gives each address another try after IsExhausted.
func (n *List) Reset() { n.refusals = 0 }
