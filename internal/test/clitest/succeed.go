package clitest

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/mqadmin/mqadmin/api/client"
	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/base/version"
	"github.com/mqadmin/mqadmin/internal/cli/command"
)

// SucceedingFactory is like Factory, but every call of the admin API succeeds and changes nothing. The responses are derived
// from the API's description, so a new call needs no code here. onCall gets each request with the name of its method.
func SucceedingFactory(t testing.TB, onCall func(method string, req proto.Message)) (f *command.Factory, stdout, stderr *bytes.Buffer) {
	t.Helper()
	return serveAnyCall(t, onCall, func(stream grpc.ServerStream, method protoreflect.MethodDescriptor) error {
		return stream.SendMsg(newSuccess(method.Output()))
	})
}

func serveAnyCall(t testing.TB, onCall func(method string, req proto.Message), respond func(grpc.ServerStream, protoreflect.MethodDescriptor) error) (
	f *command.Factory, stdout, stderr *bytes.Buffer,
) {
	t.Helper()
	return connect(t, grpc.NewServer(grpc.UnknownServiceHandler(func(_ any, stream grpc.ServerStream) error {
		path, _ := grpc.MethodFromServerStream(stream)
		path = strings.Replace(path, "/"+client.Revision6Prefix, "/", 1)
		found, err := protoregistry.GlobalFiles.FindDescriptorByName(protoreflect.FullName(strings.ReplaceAll(path[1:], "/", ".")))
		method, ok := found.(protoreflect.MethodDescriptor)
		if !ok {
			return fmt.Errorf("looking up %s: %w", path, err)
		}
		for {
			req := dynamicpb.NewMessage(method.Input())
			if err := stream.RecvMsg(req); errors.Is(err, io.EOF) {
				break
			} else if err != nil {
				return err
			}
			onCall(string(method.Name()), req)
			if method.Name() == "ImportQueue" { // its caller waits for a response to the first request
				break
			}
		}
		if method.Name() == "CreateBackup" {
			return sendEmptyBackup(stream)
		}
		return respond(stream, method)
	})))
}

// newSuccess returns a response that is empty, except for the summary or result that ends a stream.
func newSuccess(response protoreflect.MessageDescriptor) proto.Message {
	for _, m := range listFilledResponses() {
		if proto.MessageName(m) == response.FullName() {
			return m
		}
	}
	m := dynamicpb.NewMessage(response)
	for _, name := range []protoreflect.Name{"summary", "result"} {
		if field := response.Fields().ByName(name); field != nil && field.Message() != nil {
			m.Mutable(field)
		}
	}
	return m
}

// listFilledResponses returns the responses of the calls for which an empty one would make the command fail.
func listFilledResponses() []proto.Message {
	var voters []*pb.Member
	for _, name := range []string{"a", "b", "c"} {
		voters = append(voters, &pb.Member{Node: name, Running: true, Role: pb.MemberRole_MEMBER_ROLE_VOTER, Applied: new(uint64(1)), Version: version.String()})
	}
	metrics := []*pb.Metric{{Name: "mqtt_publish_received"}, {Name: "mqtt_publish_sent"}, {Name: "queue_message_drop"}}
	changed := []*pb.NodeSettingsChanged{{Node: "n"}}
	return []proto.Message{
		&pb.CheckAccessResponse{Allowed: true},
		&pb.CheckSafeToStopResponse{SafeToStop: true},
		&pb.ReserveStopResponse{SafeToStop: true},
		&pb.PingNodeResponse{Ready: true},
		&pb.PlanRecoveryResponse{Lost: []*pb.LostMember{{Node: "n"}}},
		&pb.RebalanceClusterResponse{Event: &pb.RebalanceClusterResponse_Result{Result: &pb.RebalanceResult{Balanced: true}}},
		&pb.ResetSettingsResponse{Nodes: changed},
		&pb.SetSettingsResponse{Nodes: changed},
		&pb.ShowClusterResponse{HasQuorum: true, Node: "a", Members: voters},
		&pb.ShowMetricsResponse{Metrics: metrics},
		&pb.SumMetricsResponse{Metrics: metrics},
		&pb.WaitForClusterResponse{Healthy: true},
		&pb.WatchMessagesResponse{Messages: []*pb.ReceivedMessage{{Topic: "plant/oven"}}},
	}
}
