package clitest

import (
	"bytes"
	"reflect"
	"slices"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/mqadmin/mqadmin/internal/cli/command"
)

// SampleFactory is like SucceedingFactory, but the fields of each response have a value, so that a command prints a full row.
func SampleFactory(t testing.TB) (f *command.Factory, stdout, stderr *bytes.Buffer) {
	t.Helper()
	return serveAnyCall(t, func(string, proto.Message) {}, sendSamples)
}

// sendSamples sends a stream one response for each of its kinds of event.
func sendSamples(stream grpc.ServerStream, method protoreflect.MethodDescriptor) error {
	response := dynamicpb.NewMessage(method.Output())
	fillMessage(response, sampleDepth)
	event := method.Output().Oneofs().ByName("event")
	if event == nil || !method.IsStreamingServer() {
		return stream.SendMsg(response)
	}
	for i := range event.Fields().Len() {
		fillField(response, event.Fields().Get(i), sampleDepth)
		if err := stream.SendMsg(response); err != nil {
			return err
		}
	}
	return nil
}

// sampleDepth ends the recursion into messages that contain themselves.
const sampleDepth = 5

func fillMessage(m protoreflect.Message, depth int) {
	// With these, a command would ask again, or report a problem instead of a row.
	omitted := []protoreflect.Name{"next_page_token", "damaged", "failures", "lost", "missing_node"}
	fields := m.Descriptor().Fields()
	for i := range fields.Len() {
		if field := fields.Get(i); depth > 0 && !field.IsMap() && !slices.Contains(omitted, field.Name()) {
			fillField(m, field, depth)
		}
	}
}

func fillField(m protoreflect.Message, field protoreflect.FieldDescriptor, depth int) {
	if !field.IsList() {
		m.Set(field, makeSample(field, m.NewField(field), depth))
		return
	}
	list := m.Mutable(field).List()
	list.Append(makeSample(field, list.NewElement(), depth))
}

// makeSample returns a value of the same type as the empty one.
func makeSample(field protoreflect.FieldDescriptor, empty protoreflect.Value, depth int) protoreflect.Value {
	if field.Message() != nil {
		fillMessage(empty.Message(), depth-1)
		return empty
	}
	for _, sample := range []any{true, "a", []byte("a"), protoreflect.EnumNumber(1), int32(1), int64(1), uint32(1), uint64(1), float32(1), 1.0} {
		if reflect.TypeOf(sample) == reflect.TypeOf(empty.Interface()) {
			return protoreflect.ValueOf(sample)
		}
	}
	return empty
}
