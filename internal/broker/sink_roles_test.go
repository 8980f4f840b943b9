package broker

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// listMethodsWith returns the calls of the API whose requests have all of these fields.
func listMethodsWith(fields ...string) (methods []protoreflect.MethodDescriptor) {
	protoregistry.GlobalFiles.RangeFilesByPackage("mqadmin.v1", func(file protoreflect.FileDescriptor) bool {
		for i := range file.Services().Len() {
			all := file.Services().Get(i).Methods()
			for j := range all.Len() {
				hasAll := true
				for _, field := range fields {
					hasAll = hasAll && all.Get(j).Input().Fields().ByTextName(field) != nil
				}
				if hasAll {
					methods = append(methods, all.Get(j))
				}
			}
		}
		return true
	})
	return methods
}

// tryMethod makes a dry run if the call has one, and returns the status of its first response.
func tryMethod(t *testing.T, conn grpc.ClientConnInterface, m protoreflect.MethodDescriptor, fields string) error {
	newMessage := func(d protoreflect.MessageDescriptor) proto.Message {
		kind, _ := protoregistry.GlobalTypes.FindMessageByName(d.FullName())
		return kind.New().Interface()
	}
	req, resp, path := newMessage(m.Input()), newMessage(m.Output()), fmt.Sprintf("/%s/%s", m.Parent().FullName(), m.Name())
	if err := (protojson.UnmarshalOptions{DiscardUnknown: true}).Unmarshal([]byte(`{"dry_run":true,`+fields+`}`), req); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	if !m.IsStreamingServer() {
		return conn.Invoke(ctx, path, req, resp)
	}
	stream, err := conn.NewStream(ctx, &grpc.StreamDesc{ServerStreams: true, ClientStreams: m.IsStreamingClient()}, path)
	if err != nil {
		return err
	}
	stream.SendMsg(req)
	stream.CloseSend()
	return stream.RecvMsg(resp)
}

func TestOnlyAdministratorsChangeASink(t *testing.T) {
	b := serveBroker(t)
	url := "url=http://" + startHangingUp(t)
	for _, line := range []string{
		"sink add name=s topic=t type=http " + url, "group add name=g topic=t", "group add name=s topic=other",
		"sink add name=far topic=t mountpoint=m type=http " + url, "group add name=neighbor topic=t mountpoint=m",
	} {
		if out, notes := runAdmin(t, b, "", strings.Fields(line)...); out != "Done\n" {
			t.Fatal(line, out, notes)
		}
	}
	ofGroups := listMethodsWith("name", "mountpoint", "topic")
	for _, c := range []struct {
		methods   []protoreflect.MethodDescriptor
		fields    string
		namesSink bool
	}{
		{ofGroups, `"name":"s","topic":"t"`, true},
		{ofGroups, `"name":"s","topic":"t","local_only":true`, true},
		{ofGroups, `"name":"far"`, true},
		{ofGroups, `"name":"g"`, false},
		{ofGroups, `"name":"s","topic":"other"`, false},
		{listMethodsWith("to_topic"), `"name":"g","to":"s"`, true},
		{listMethodsWith("to_topic"), `"name":"neighbor","to":"far","to_topic":"t"`, true},
		{listMethodsWith("to_topic"), `"name":"g","to":"s","to_topic":"other"`, false},
		{listMethodsWith("new_topic"), `"name":"s","topic":"other","new_topic":"t"`, true},
		{listMethodsWith("client_id"), `"name":"far","client_id":"` + message.WorkerPrefix + `sink/s/1"`, true},
	} {
		if len(c.methods) == 0 {
			t.Errorf("no call takes %s", c.fields)
		}
		for _, m := range c.methods {
			if m.Name() == "TraceClient" || m.Parent().Name() == "BanService" { // they have no effect on a sink
				continue
			}
			needed := proto.GetExtension(m.Options(), pb.E_Role).(pb.Role)
			if c.namesSink && needed != pb.Role_ROLE_VIEWER {
				needed = pb.Role_ROLE_ADMIN
			}
			for role := pb.Role_ROLE_VIEWER; role <= pb.Role_ROLE_ADMIN; role++ {
				err := tryMethod(t, b.ConnectAdmin(admin.Identity{Name: "test", Role: role}), m, c.fields)
				if isDenied := status.Code(err) == codes.PermissionDenied; isDenied != (role < needed) {
					t.Errorf("%s with %s as %v: %v", m.Name(), c.fields, role, err)
				}
			}
		}
	}
}
