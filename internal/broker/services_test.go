package broker

import (
	"reflect"
	"slices"
	"testing"
)

// A part that is created before one of its dependencies keeps nil, and would panic only when it first needs that dependency.
func TestPartsHaveTheirDependencies(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b := testBroker(t, t.TempDir())
		defer b.close()
		mayBeNil := []string{"reloader.audit", "adminServers.direct", "adminServers.http"}
		whole := reflect.ValueOf(b).Elem()
		for field, part := range whole.Fields() {
			part = reflect.Indirect(part)
			isOwnPart := part.Kind() == reflect.Struct && part.Type().PkgPath() == whole.Type().PkgPath()
			if !isOwnPart || slices.Contains([]string{"sys", "lifecycle", "metaEvents"}, field.Name) {
				continue
			}
			for dependency, value := range part.Fields() {
				name := field.Name + "." + dependency.Name
				canBeNil := value.Kind() == reflect.Pointer || value.Kind() == reflect.Func || value.Kind() == reflect.Interface
				if canBeNil && value.IsNil() && !slices.Contains(mayBeNil, name) {
					t.Errorf("%s is nil", name)
				}
			}
		}
	})
}
