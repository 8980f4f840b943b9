package main

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strings"

	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/mqadmin/mqadmin/internal/admin/rest"
)

// object is one of JSON; its members are written in the order of their names.
type object map[string]any

// openAPI describes the REST API (internal/admin/rest) for generators of clients.
type openAPI struct {
	paths, schemas object
	// requests are messages that callers send, so that none of their fields is required.
	requests map[protoreflect.FullName]bool
}

const about = "The REST form of the admin API, with the same calls, roles and errors as over gRPC. Lists are paged: " +
	"if the summary has a next_page_token, pass it as page_token to get the next page. " +
	"To have another node handle a call, put its name in the header Mqadmin-Node."

// writeOpenAPI writes the document of all services into a file.
func writeOpenAPI(file string, services []protoreflect.ServiceDescriptor) error {
	o := &openAPI{paths: object{}, schemas: object{}, requests: map[protoreflect.FullName]bool{}}
	var routes []rest.Route
	for _, s := range services {
		for i := range s.Methods().Len() {
			if r, ok := rest.RouteOf(s.Methods().Get(i)); ok {
				routes = append(routes, r)
				if r.Method == http.MethodPost {
					o.sent(r.Call.Input())
				}
			}
		}
	}
	for _, r := range routes {
		item, _ := o.paths[rest.Prefix+r.Path].(object)
		if item == nil {
			item = object{}
			o.paths[rest.Prefix+r.Path] = item
		}
		item[strings.ToLower(r.Method)] = o.operation(r)
	}
	o.schemas["Error"] = object{
		"type": "object", "required": []string{"error"}, "properties": object{"error": object{
			"type": "object", "required": []string{"code", "message"}, "properties": object{
				"code":     object{"type": "string", "description": "A value of ErrorReason, such as SESSION_UNKNOWN, or the name of a gRPC status."},
				"message":  object{"type": "string", "description": "Human-readable error message."},
				"metadata": object{"type": "object", "additionalProperties": object{"type": "string"}},
			},
		}},
	}
	b, err := json.MarshalIndent(object{
		"openapi":  "3.0.3",
		"info":     object{"title": "mqadmin", "version": "v3", "description": about, "license": object{"name": "see the file LICENSE of the broker"}},
		"servers":  []object{{"url": "/"}},
		"security": []object{{"bearer": []string{}}, {"basic": []string{}}, {"key": []string{}}},
		"paths":    o.paths,
		"components": object{"schemas": o.schemas, "securitySchemes": object{
			"bearer": object{"type": "http", "scheme": "bearer", "description": "An API key with the scope mgmt."},
			"basic":  object{"type": "http", "scheme": "basic", "description": "An API key with the scope mgmt as the user name, and any password."},
			"key":    object{"type": "apiKey", "in": "header", "name": "x-api-key"},
		}},
	}, "", " ")
	if err != nil {
		return err
	}
	return os.WriteFile(file, append(b, '\n'), 0o644)
}

// sent notes a message that callers send, and those in it.
func (o *openAPI) sent(md protoreflect.MessageDescriptor) {
	if o.requests[md.FullName()] {
		return
	}
	o.requests[md.FullName()] = true
	for i := range md.Fields().Len() {
		if m := md.Fields().Get(i).Message(); m != nil {
			o.sent(m)
		}
	}
}

func (o *openAPI) operation(r rest.Route) object {
	text := comment(r.Call)
	summary, _, _ := strings.Cut(text, ".")
	op := object{
		"operationId": string(r.Call.Name()), "tags": []string{strings.TrimSuffix(string(r.Call.Parent().Name()), "Service")},
		"summary": strings.Join(strings.Fields(summary), " "), "description": text,
		"responses": object{
			"200":     object{"description": "Done.", "content": object{"application/json": object{"schema": o.reference(r.Call.Output())}}},
			"default": object{"description": "An error.", "content": object{"application/json": object{"schema": object{"$ref": "#/components/schemas/Error"}}}},
		},
	}
	parameters := []object{}
	fields := r.Call.Input().Fields()
	for _, name := range r.Fields {
		fd := fields.ByName(protoreflect.Name(name))
		parameters = append(parameters, object{"name": name, "in": "path", "required": true, "description": sentence(fd), "schema": o.value(fd)})
	}
	if r.Method == http.MethodPost {
		op["requestBody"] = object{"content": object{"application/json": object{"schema": o.reference(r.Call.Input())}}}
	} else {
		parameters = append(parameters, o.query("", r.Call.Input(), r.Fields)...)
	}
	if len(parameters) > 0 {
		op["parameters"] = parameters
	}
	return op
}

// query describes the fields of a request that are in the query. Names of fields of fields
// have dots between.
func (o *openAPI) query(prefix string, md protoreflect.MessageDescriptor, but []string) []object {
	var out []object
	for i := range md.Fields().Len() {
		fd := md.Fields().Get(i)
		name, text := string(fd.Name()), sentence(fd)
		if slices.Contains(but, name) {
			continue
		}
		schema := object{"type": "string"}
		switch m := fd.Message(); {
		case m == nil:
			schema = o.value(fd)
		case m.Name() == "Filter":
			text += " Each filter is a field name, an operator (= != =~ !~ < <= > >=) and a value, such as client_id=~^dev."
		case m.Name() == "Order":
			text += " Each entry is a field name. A leading - sorts in descending order."
		case m.Name() == "Label":
			text += " Each entry has the form name=value."
		case m.ParentFile().Package() == "mqadmin.v1":
			out = append(out, o.query(prefix+name+".", m, nil)...)
			continue
		default:
			schema = o.value(fd)
		}
		if fd.IsList() {
			schema = object{"type": "array", "items": schema}
		}
		out = append(out, object{"name": prefix + name, "in": "query", "description": text, "schema": schema})
	}
	return out
}

// sentence is a comment on one line.
func sentence(d protoreflect.Descriptor) string { return strings.Join(strings.Fields(comment(d)), " ") }

// reference names the schema of a message, which it adds if it is new.
func (o *openAPI) reference(md protoreflect.MessageDescriptor) object {
	name := strings.ReplaceAll(local(md), ".", "_")
	ref := object{"$ref": "#/components/schemas/" + name}
	if o.schemas[name] != nil {
		return ref
	}
	schema := object{"type": "object", "description": sentence(md)}
	o.schemas[name] = schema // before its fields, which may have it too
	properties, required := object{}, []string{}
	for i := range md.Fields().Len() {
		fd := md.Fields().Get(i)
		properties[string(fd.Name())] = o.field(fd)
		if !fd.HasPresence() && !o.requests[md.FullName()] {
			required = append(required, string(fd.Name()))
		}
	}
	schema["properties"] = properties
	if len(required) > 0 {
		schema["required"] = required
	}
	return ref
}

func (o *openAPI) field(fd protoreflect.FieldDescriptor) object {
	var schema object
	switch {
	case fd.IsMap():
		schema = object{"type": "object", "additionalProperties": o.value(fd.MapValue())}
	case fd.IsList():
		schema = object{"type": "array", "items": o.value(fd)}
	default:
		schema = o.value(fd)
	}
	if schema["$ref"] != nil { // nothing may stand beside it
		schema = object{"allOf": []object{schema}}
	}
	schema["description"] = sentence(fd)
	return schema
}

// value is the schema of one value of a field.
func (o *openAPI) value(fd protoreflect.FieldDescriptor) object {
	switch {
	case fd.Enum() != nil:
		var names []string
		for i := range fd.Enum().Values().Len() {
			names = append(names, string(fd.Enum().Values().Get(i).Name()))
		}
		return object{"type": "string", "enum": names}
	case fd.Message() != nil && fd.Message().FullName() == "google.protobuf.Timestamp":
		return object{"type": "string", "format": "date-time"}
	case fd.Message() != nil && fd.Message().FullName() == "google.protobuf.Duration":
		return object{"type": "string", "example": "1.5s"}
	case fd.Message() != nil:
		return o.reference(fd.Message())
	}
	switch fd.Kind() {
	case protoreflect.BoolKind:
		return object{"type": "boolean"}
	case protoreflect.StringKind:
		return object{"type": "string"}
	case protoreflect.BytesKind:
		return object{"type": "string", "format": "byte"}
	case protoreflect.FloatKind, protoreflect.DoubleKind:
		return object{"type": "number"}
	case protoreflect.Int32Kind, protoreflect.Int64Kind, protoreflect.Uint32Kind, protoreflect.Uint64Kind:
		return object{"type": "integer", "format": "int64"}
	default:
		panic(fmt.Sprintf("%s: no JSON type for %s", fd.FullName(), fd.Kind()))
	}
}
