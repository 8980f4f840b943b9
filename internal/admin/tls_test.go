package admin

import (
	"crypto/tls"
	"net"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/dynamicpb"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/test/admintest"
	"github.com/mqadmin/mqadmin/internal/test/kit/certtest"
)

func TestMutualTLSGivesRolesByCertificate(t *testing.T) {
	ca := certtest.NewCA()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	f := &fake{}
	s := newServer(t, f)
	done := make(chan error, 1)
	go func() { done <- s.Serve(l, TLSTransport(ServerTLS(admintest.ServerConfig(t, ca, true)))) }()
	stranger := certtest.NewCA()
	for name, tc := range map[string]struct {
		from *certtest.CA
		unit string
		want codes.Code
	}{
		"viewer":     {ca, "viewer", codes.OK},
		"admin":      {ca, "admin", codes.OK},
		"no role":    {ca, "", codes.PermissionDenied},
		"other unit": {ca, "sales", codes.PermissionDenied},
		"stranger":   {stranger, "admin", codes.Unavailable},
		"none":       {nil, "", codes.Unauthenticated},
	} {
		cfg := &tls.Config{RootCAs: ca.Pool(), ServerName: "localhost", MinVersion: tls.VersionTLS13}
		if tc.from != nil {
			cert := tc.from.Issue("client", certtest.Unit(tc.unit)).TLS()
			cfg.Certificates = []tls.Certificate{cert}
		}
		err := show(t, l.Addr().String(), credentials.NewTLS(cfg))
		if status.Code(err) != tc.want {
			t.Errorf("%s: %v, want %s", name, err, tc.want)
		}
	}
	if err := show(t, l.Addr().String(), insecure.NewCredentials()); status.Code(err) != codes.Unavailable {
		t.Errorf("plaintext: %v", err)
	}
	s.Shutdown(t.Context())
	if err := <-done; err != nil {
		t.Error(err)
	}
}

func show(t *testing.T, addr string, creds credentials.TransportCredentials) error {
	t.Helper()
	conn, err := grpc.NewClient("passthrough:///"+addr, grpc.WithTransportCredentials(creds))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	_, err = pb.NewClusterServiceClient(conn).ShowCluster(t.Context(), &pb.ShowClusterRequest{})
	return err
}

func TestServerCredentialsServeNoClient(t *testing.T) {
	if _, _, err := TLSTransport(nil).ClientHandshake(t.Context(), "", nil); err == nil {
		t.Error("server credentials served a client")
	}
}

func TestSecretsAreRedacted(t *testing.T) {
	secret := &descriptorpb.FieldOptions{DebugRedact: new(true)}
	field := func(name string, n int32, kind descriptorpb.FieldDescriptorProto_Type, o *descriptorpb.FieldOptions) *descriptorpb.FieldDescriptorProto {
		return &descriptorpb.FieldDescriptorProto{
			Name: &name, JsonName: &name, Number: &n, Type: &kind, Options: o,
			Label: descriptorpb.FieldDescriptorProto_LABEL_OPTIONAL.Enum(),
		}
	}
	file, err := protodesc.NewFile(&descriptorpb.FileDescriptorProto{
		Name: new("t.proto"), Package: new("t"), Syntax: new("proto3"),
		MessageType: []*descriptorpb.DescriptorProto{{Name: new("M"), Field: []*descriptorpb.FieldDescriptorProto{
			field("name", 1, descriptorpb.FieldDescriptorProto_TYPE_STRING, nil),
			field("key", 2, descriptorpb.FieldDescriptorProto_TYPE_STRING, secret),
			field("blob", 3, descriptorpb.FieldDescriptorProto_TYPE_BYTES, secret),
		}}},
	}, nil)
	if err != nil {
		t.Fatal(err)
	}
	md := file.Messages().Get(0)
	m := dynamicpb.NewMessage(md)
	m.Set(md.Fields().ByName("name"), protoreflect.ValueOfString("visible"))
	m.Set(md.Fields().ByName("key"), protoreflect.ValueOfString("hunter2"))
	m.Set(md.Fields().ByName("blob"), protoreflect.ValueOfBytes([]byte("hunter2")))
	before := proto.Clone(m)
	got := arguments(m)
	if strings.Contains(got, "hunter2") || strings.Contains(got, "blob") || !strings.Contains(got, "visible") || !strings.Contains(got, "***") {
		t.Errorf("got %s", got)
	}
	if !proto.Equal(before, m) {
		t.Error("the request itself was changed")
	}
}
