package groupsetting

import (
	"errors"
	"reflect"
	"slices"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/metapb"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
)

// listSettingFields returns the names of the fields of a declaration that need a row.
func listSettingFields() (names []string) {
	for field := range reflect.TypeFor[groupinfo.Declaration]().Fields() {
		if !slices.Contains([]string{"Key", "Sink", "Retirement"}, field.Name) {
			names = append(names, field.Name)
		}
	}
	return names
}

// fillField gives a field a value other than zero. A number gets n, or n seconds.
func fillField(t *testing.T, d *groupinfo.Declaration, name string, n int64) {
	t.Helper()
	switch field := reflect.ValueOf(d).Elem().FieldByName(name); {
	case field.Type() == reflect.TypeFor[time.Duration]():
		field.SetInt(n * int64(time.Second))
	case field.CanInt():
		field.SetInt(n)
	case field.Kind() == reflect.String:
		field.SetString(name)
	case field.Kind() == reflect.Bool:
		field.SetBool(true)
	default:
		t.Fatalf("this test cannot fill Declaration.%s, which has the type %s", name, field.Type())
	}
}

// passThroughForms converts a declaration to the metadata, the API and text, and back.
func passThroughForms(t *testing.T, d *groupinfo.Declaration) (result groupinfo.Declaration) {
	t.Helper()
	var loaded groupinfo.Declaration
	stored := &metapb.Group{}
	Store(d, stored)
	Load(&loaded, stored)
	parsed := Bind(&result, &pb.GroupSettings{}, nil)
	for i, s := range Bind(nil, Describe(&loaded), nil) {
		text, _ := s.Format()
		if err := errors.Join(parsed[i].Parse(text), parsed[i].Merge()); err != nil {
			t.Error(err)
		}
	}
	return result
}

func listFieldNames(m proto.Message) (names []string) {
	for fields, i := m.ProtoReflect().Descriptor().Fields(), 0; i < fields.Len(); i++ {
		names = append(names, string(fields.Get(i).Name()))
	}
	return names
}

// Each field is also filled alone, because two exchanged bools would otherwise go unnoticed.
func TestEveryFieldHasARow(t *testing.T) {
	var all groupinfo.Declaration
	for i, name := range listSettingFields() {
		var d groupinfo.Declaration
		fillField(t, &d, name, int64(i+1))
		fillField(t, &all, name, int64(i+1))
		if got := passThroughForms(t, &d); got != d {
			t.Errorf("Declaration.%s needs a row of its own: %+v has become %+v", name, d, got)
		}
	}
	if got := passThroughForms(t, &all); got != all {
		t.Errorf("%+v has become %+v", all, got)
	}

	api, stored := Describe(&all), &metapb.Group{}
	Store(&all, stored)
	noSettings := []string{"mountpoint", "name", "filter", "sink", "retired", "new_filter"}
	for _, form := range []proto.Message{api, stored} {
		m := form.ProtoReflect()
		for _, name := range listFieldNames(form) {
			if field := m.Descriptor().Fields().ByName(protoreflect.Name(name)); !m.Has(field) && !slices.Contains(noSettings, name) {
				t.Errorf("%s has no row", field.FullName())
			}
		}
	}
}

func TestEveryRowHasTheNameOfItsFieldInTheAPI(t *testing.T) {
	var keys []string
	for i := range Count {
		api := &pb.GroupSettings{}
		s := Bind(&groupinfo.Declaration{History: time.Hour, KeyWindow: time.Hour, KeyField: "${payload.id}"}, api, nil)[i]
		s.fields.describe()
		if m := api.ProtoReflect(); !m.Has(m.Descriptor().Fields().ByName(protoreflect.Name(s.Key))) {
			t.Errorf("the row %s sets %v", s.Key, api)
		}
		keys = append(keys, s.Key)
	}
	if want := listFieldNames(&pb.GroupSettings{}); !slices.Equal(slices.Sorted(slices.Values(keys)), slices.Sorted(slices.Values(want))) {
		t.Errorf("the table has %v, and the API has %v", keys, want)
	}
}

func TestEveryOfferedWordIsAccepted(t *testing.T) {
	d := groupinfo.NewDeclaration(groupinfo.Key{Name: "g", Filter: "t"})
	for _, s := range Bind(&d, nil, nil) {
		for _, word := range s.Words {
			if err := errors.Join(s.Parse(word), s.Merge(), d.Validate()); err != nil {
				t.Errorf("%s=%s: %v", s.Key, word, err)
			}
		}
	}
}

// The API and backups can bring any number and any text.
func TestEveryNumberAndTextIsValidated(t *testing.T) {
	for _, name := range listSettingFields() {
		d := groupinfo.NewDeclaration(groupinfo.Key{Name: "g", Filter: "t"})
		fillField(t, &d, name, -1)
		if isBool := reflect.ValueOf(d).FieldByName(name).Kind() == reflect.Bool; !isBool && d.Validate() == nil {
			t.Errorf("Declaration.Validate has no rule for %s", name)
		}
	}
}
