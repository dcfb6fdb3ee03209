package mutant

import (
	"reflect"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/internal/contract"
)

func TestEveryFieldHasACheckOrAReason(t *testing.T) {
	listed, unseen := map[string]int{}, 0
	for _, p := range contract.Proofs {
		if !slices.Contains([]string{"compute", "traffic", "metrics", "process", "docker", "proxy"}, p.Driver) {
			t.Errorf("no test calls Prove for the driver %q", p.Driver)
		}
		for _, field := range contract.Split(p.Fields) {
			listed[strings.TrimSuffix(field, "?")]++
		}
	}
	for _, u := range contract.Unseen {
		for _, field := range contract.Split(u.Fields) {
			listed[field]++
			unseen++
		}
	}

	all := jsonFields(reflect.TypeFor[sdk.Filters]())
	protoregistry.GlobalFiles.RangeFilesByPackage("instar.driver.v1", func(file protoreflect.FileDescriptor) bool {
		all = append(all, protoFields(file.Messages())...)
		return true
	})
	for _, field := range all {
		if listed[field] != 1 {
			t.Errorf("%s is %d times in sdk/internal/contract/fields.go: give it one check, or a reason", field, listed[field])
		}
		delete(listed, field)
	}
	for field := range listed {
		t.Errorf("the protocol has no field %s", field)
	}
	t.Logf("%d fields, %d without a check", len(all), unseen)
}

func protoFields(messages protoreflect.MessageDescriptors) (names []string) {
	for n := range messages.Len() {
		m := messages.Get(n)
		if m.IsMapEntry() {
			continue
		}
		for i := range m.Fields().Len() {
			names = append(names, protoName(m.Fields().Get(i)))
		}
		names = append(names, protoFields(m.Messages())...)
	}
	return names
}

func jsonFields(t reflect.Type) (names []string) {
	switch t.Kind() {
	case reflect.Pointer, reflect.Slice:
		return jsonFields(t.Elem())
	case reflect.Struct:
		for field := range t.Fields() {
			if field.IsExported() {
				names = slices.Concat(names, []string{jsonName(t, field)}, jsonFields(field.Type))
			}
		}
	}
	return names
}
