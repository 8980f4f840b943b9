package admin

import (
	"strings"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/mqadmin/mqadmin/api/client"
)

// This file keeps a node from carrying out a request of which it would ignore a part.

// refuseUnknownFields returns an error if a request, or a message in it, has a field of a later release.
func refuseUnknownFields(m protoreflect.Message) error {
	if unknown := m.GetUnknown(); len(unknown) > 0 {
		number, _, _ := protowire.ConsumeTag(unknown)
		return status.Errorf(codes.Unimplemented,
			"the broker's version is too old for an argument of this command (field %d of %s); upgrade all nodes first", number, m.Descriptor().Name())
	}
	for field, value := range m.Range {
		if err := refuseUnknownFieldsIn(field, value); err != nil {
			return err
		}
	}
	return nil
}

func refuseUnknownFieldsIn(field protoreflect.FieldDescriptor, value protoreflect.Value) (err error) {
	switch {
	case field.Message() == nil, field.IsMap(): // the maps of requests have no messages
	case field.IsList():
		for i, list := 0, value.List(); err == nil && i < list.Len(); i++ {
			err = refuseUnknownFields(list.Get(i).Message())
		}
	default:
		err = refuseUnknownFields(value.Message())
	}
	return err
}

// guardPrefixes precede the names under which clients send their changes, so that a broker that would ignore a field refuses them.
var guardPrefixes = []string{client.Revision5Prefix, client.Revision6Prefix}

// guardedNames registers each service under its own name and with each of guardPrefixes.
type guardedNames struct{ grpc.ServiceRegistrar }

// RegisterService implements grpc.ServiceRegistrar.
func (r guardedNames) RegisterService(desc *grpc.ServiceDesc, service any) {
	r.ServiceRegistrar.RegisterService(desc, service)
	for _, prefix := range guardPrefixes {
		guarded := *desc
		guarded.ServiceName = prefix + desc.ServiceName
		r.ServiceRegistrar.RegisterService(&guarded, service)
	}
}

// ownName returns the name under which a method has its role and its entries in the audit log.
func ownName(method string) string {
	for _, prefix := range guardPrefixes {
		if rest, ok := strings.CutPrefix(method, "/"+prefix); ok {
			return "/" + rest
		}
	}
	return method
}

// describedServices hides the guarded names from reflection, because they have no descriptors.
type describedServices struct{ *grpc.Server }

// GetServiceInfo implements reflection.ServiceInfoProvider.
func (s describedServices) GetServiceInfo() map[string]grpc.ServiceInfo {
	services := s.Server.GetServiceInfo()
	for name := range services {
		if ownName("/"+name) != "/"+name {
			delete(services, name)
		}
	}
	return services
}
