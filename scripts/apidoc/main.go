// Command apidoc writes docs/reference/api.md from the comments of the .proto files. It reads the output of
// buf build, a set of descriptors with their source positions, on stdin. With -openapi FILE it also
// writes the OpenAPI document of the REST API.
package main

import (
	"bufio"
	"flag"
	"fmt"
	"io"
	"os"
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/rest"
)

const intro = `# The admin API

Generated from the comments in ` + "`proto/`" + ` by ` + "`make proto`" + `; do not edit. gRPC, package ` + "`mqadmin.v1`" + `.

| endpoint | authentication |
|---|---|
| ` + "`admin.socket`" + `, a unix socket | The kernel identifies the caller. ` +
	`The role admin is given to root, to the user that runs the broker, and to members of ` + "`admin.socket.group`" + `. ` +
	`On Windows, this file contains the name of a named pipe, which administrators can open instead of root. ` +
	`Open it with ` + "`SECURITY_IDENTIFICATION`" + `, and check its owner. |
| HTTP listeners with the module ` + "`rest_api`" + ` | The caller sends an API key with the scope mgmt. ` +
	`Each call below shows its HTTP method and path. [The OpenAPI document](../../internal/admin/rest/openapi.json) lists all REST calls. ` +
	`The broker also serves that document at ` + "`/api/v3/openapi.json`" + `. |
| ` + "`admin.listener`" + `, TLS 1.3 | The caller presents a client certificate or an API key. ` +
	`The certificate must be signed by a CA in ` + "`admin.cafile`" + `, and its organizational unit (OU) must be the name of a role. ` +
	`The API key must have the scope mgmt, and is sent as the gRPC metadata ` + "`authorization: Bearer KEY`" + `. |

Every call requires a role. The roles are viewer, operator and admin, in order of increasing permissions. The role worker can only take jobs.
To have another node handle a call, send the gRPC metadata ` + "`mqadmin-node: NAME`" + `. The broker also serves the gRPC health
service and gRPC reflection. Reflection requires the role viewer.

Errors carry a google.rpc.ErrorInfo with the domain ` + "`mqadmin`" + ` and a reason from [ErrorReason](#errorreason). The description
of each call lists the status codes and error reasons that are specific to that call. Where a status code is listed without an error
reason, the reason has the same name as the code. General errors apply to every call: failed authentication, an insufficient role,
an exceeded limit or a timeout.

A broker refuses a request with a field that it does not know. Older brokers ignore such a field, and
[need a precaution](../guides/upgrade.md#programs-that-use-older-brokers).

The REST API returns errors as JSON, with one exception. If the request line and the headers together
exceed about 28 KB, the HTTP server responds with status 431 in plain text.
`

func main() {
	openAPI := flag.String("openapi", "", "`file` for the OpenAPI document")
	flag.Parse()
	if err := run(os.Stdin, os.Stdout, *openAPI); err != nil {
		fmt.Fprintln(os.Stderr, "apidoc:", err)
		os.Exit(1)
	}
}

func run(in io.Reader, out io.Writer, openAPI string) error {
	raw, err := io.ReadAll(in)
	if err != nil {
		return err
	}
	set := &descriptorpb.FileDescriptorSet{}
	if err := proto.Unmarshal(raw, set); err != nil {
		return fmt.Errorf("reading the descriptors: %w", err)
	}
	files, err := protodesc.NewFiles(set)
	if err != nil {
		return fmt.Errorf("reading the descriptors: %w", err)
	}
	d := &doc{w: bufio.NewWriter(out)}
	fmt.Fprint(d.w, intro)
	var services []protoreflect.ServiceDescriptor
	for _, f := range set.GetFile() { // in the order of their names
		fd, err := files.FindFileByPath(f.GetName())
		if err != nil {
			return err
		}
		if fd.Package() == "mqadmin.v1" {
			d.file(fd)
			for i := range fd.Services().Len() {
				services = append(services, fd.Services().Get(i))
			}
		}
	}
	if openAPI != "" {
		if err := writeOpenAPI(openAPI, services); err != nil {
			return err
		}
	}
	return d.w.Flush()
}

type doc struct{ w *bufio.Writer }

func (d *doc) file(fd protoreflect.FileDescriptor) {
	for i := range fd.Services().Len() {
		d.service(fd.Services().Get(i))
	}
	if fd.Services().Len() == 0 {
		fmt.Fprintf(d.w, "\n## %s\n", fd.Path())
	}
	for i := range fd.Messages().Len() {
		d.message(fd.Messages().Get(i))
	}
	for i := range fd.Enums().Len() {
		d.enum(fd.Enums().Get(i))
	}
}

func (d *doc) service(sd protoreflect.ServiceDescriptor) {
	fmt.Fprintf(d.w, "\n## %s\n\n%s\n", sd.Name(), comment(sd))
	for i := range sd.Methods().Len() {
		m := sd.Methods().Get(i)
		role, _ := proto.GetExtension(m.Options(), pb.E_Role).(pb.Role)
		stream := ""
		if m.IsStreamingServer() {
			stream = "stream of "
		}
		upload := ""
		if m.IsStreamingClient() {
			upload = "stream of "
		}
		path := ""
		if r, ok := rest.RouteOf(m); ok {
			path = fmt.Sprintf(", `%s %s%s`", r.Method, rest.Prefix, r.Path)
		}
		fmt.Fprintf(d.w, "\n### %s.%s\n\n%s[%s](#%s) → %s[%s](#%s), role %s%s\n\n%s\n", sd.Name(), m.Name(),
			upload, m.Input().Name(), anchor(m.Input()), stream, m.Output().Name(), anchor(m.Output()),
			strings.ToLower(strings.TrimPrefix(role.String(), "ROLE_")), path, comment(m))
	}
}

func (d *doc) message(md protoreflect.MessageDescriptor) {
	fmt.Fprintf(d.w, "\n#### %s\n\n%s\n", local(md), comment(md))
	if md.Fields().Len() > 0 {
		fmt.Fprint(d.w, "\n| field | type | |\n|---|---|---|\n")
	}
	for i := range md.Fields().Len() {
		f := md.Fields().Get(i)
		fmt.Fprintf(d.w, "| `%s` = %d | %s | %s |\n", f.Name(), f.Number(), typeOf(f), cell(comment(f)))
	}
	for i := range md.Messages().Len() {
		if m := md.Messages().Get(i); !m.IsMapEntry() {
			d.message(m)
		}
	}
	for i := range md.Enums().Len() {
		d.enum(md.Enums().Get(i))
	}
}

func (d *doc) enum(ed protoreflect.EnumDescriptor) {
	fmt.Fprintf(d.w, "\n#### %s\n\n%s\n\n| value | |\n|---|---|\n", local(ed), comment(ed))
	for i := range ed.Values().Len() {
		v := ed.Values().Get(i)
		fmt.Fprintf(d.w, "| `%s` = %d | %s |\n", v.Name(), v.Number(), cell(comment(v)))
	}
}

// typeOf names a field's type, with a link to one of ours.
func typeOf(f protoreflect.FieldDescriptor) string {
	if f.IsMap() {
		return "map of " + plainType(f.MapKey()) + " to " + plainType(f.MapValue())
	}
	name := plainType(f)
	switch {
	case f.IsList():
		return "repeated " + name
	case f.HasOptionalKeyword():
		return "optional " + name
	case f.ContainingOneof() != nil:
		return name + ", one of `" + string(f.ContainingOneof().Name()) + "`"
	}
	return name
}

func plainType(f protoreflect.FieldDescriptor) string {
	var t protoreflect.Descriptor
	switch {
	case f.Message() != nil:
		t = f.Message()
	case f.Enum() != nil:
		t = f.Enum()
	default:
		return f.Kind().String()
	}
	if t.ParentFile().Package() != "mqadmin.v1" {
		return string(t.FullName())
	}
	return "[" + local(t) + "](#" + anchor(t) + ")"
}

// local is the name without the package, Outer.Inner for a nested type.
func local(d protoreflect.Descriptor) string {
	return strings.TrimPrefix(string(d.FullName()), "mqadmin.v1.")
}

func anchor(d protoreflect.Descriptor) string {
	return strings.ToLower(strings.ReplaceAll(local(d), ".", ""))
}

// comment returns the comment above the descriptor.
func comment(d protoreflect.Descriptor) string {
	text := d.ParentFile().SourceLocations().ByDescriptor(d).LeadingComments
	lines := strings.Split(strings.TrimSpace(text), "\n")
	for i := range lines {
		lines[i] = strings.TrimSpace(lines[i])
	}
	return strings.Join(lines, "\n")
}

// cell puts a comment into one cell of a table.
func cell(s string) string {
	return strings.ReplaceAll(strings.Join(strings.Fields(s), " "), "|", `\|`)
}
