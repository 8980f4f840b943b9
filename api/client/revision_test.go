package client

import (
	"testing"

	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/dynamicpb"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
)

func TestChangesAndNewFieldsGoToARevisionName(t *testing.T) {
	for _, c := range []struct {
		req  proto.Message
		want string
	}{
		{&pb.ShowGroupsRequest{}, "/m"},
		{&healthpb.HealthCheckRequest{}, "/m"},
		{&pb.DeleteDeadLettersRequest{Name: "g", Outcome: new("completed")}, "/r5.m"},
		{&pb.SetSettingsRequest{}, "/r5.m"},
		{(*pb.SetGroupRequest)(nil), "/r5.m"},
		{newRequestWithRevision(t, false), "/m"},
		{newRequestWithRevision(t, true), "/r6.m"},
	} {
		if got := chooseMethod("/m", c.req); got != c.want {
			t.Errorf("%T: got %s, want %s", c.req, got, c.want)
		}
	}
}

// newRequestWithRevision returns a request whose only field has revision 6.
func newRequestWithRevision(t *testing.T, isSet bool) proto.Message {
	options := &descriptorpb.FieldOptions{}
	proto.SetExtension(options, pb.E_Revision, uint32(6))
	field := &descriptorpb.FieldDescriptorProto{Name: new("f"), Number: new(int32(1)), Type: descriptorpb.FieldDescriptorProto_TYPE_BOOL.Enum(), Options: options}
	file, err := protodesc.NewFile(&descriptorpb.FileDescriptorProto{
		Name: new("later.proto"), Syntax: new("proto3"),
		MessageType: []*descriptorpb.DescriptorProto{{Name: new("Request"), Field: []*descriptorpb.FieldDescriptorProto{field}}},
	}, protoregistry.GlobalFiles)
	if err != nil {
		t.Fatal(err)
	}
	req := dynamicpb.NewMessage(file.Messages().Get(0))
	req.Set(req.Descriptor().Fields().Get(0), protoreflect.ValueOfBool(isSet))
	return req
}
