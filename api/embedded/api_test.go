package embedded_test

import (
	"reflect"
	"strings"
	"testing"

	"github.com/mqadmin/mqadmin/api/embedded"
	"github.com/mqadmin/mqadmin/api/embedded/embeddedtest"
)

func TestAPIHasNoInternalType(t *testing.T) {
	seen := map[reflect.Type]bool{}
	var visit func(path string, kind reflect.Type)
	visit = func(path string, kind reflect.Type) {
		if pkg := kind.PkgPath(); seen[kind] || pkg != "" && !strings.HasPrefix(pkg, "github.com/mqadmin/") {
			return
		} else if strings.Contains(pkg, "/internal/") {
			t.Errorf("%s has the type %v", path, kind)
			return
		}
		seen[kind] = true
		for m := range kind.Methods() {
			visit(path+"."+m.Name, m.Type)
		}
		switch kind.Kind() {
		case reflect.Pointer, reflect.Slice, reflect.Array, reflect.Chan, reflect.Map:
			visit(path, kind.Elem())
		case reflect.Func:
			for in := range kind.Ins() {
				visit(path, in)
			}
			for out := range kind.Outs() {
				visit(path, out)
			}
		case reflect.Struct:
			for f := range kind.Fields() {
				if f.IsExported() {
					visit(path+"."+f.Name, f.Type)
				}
			}
		default:
		}
	}
	for name, function := range map[string]any{"New": embedded.New, "Main": embedded.Main, "Cluster": embeddedtest.Cluster} {
		visit(name, reflect.TypeOf(function))
	}
}
