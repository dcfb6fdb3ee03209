package policy

import (
	"fmt"
	"reflect"
	"strings"

	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/common/types/traits"
)

// kind is a type of objects in conditions, with its fields and their documentation.
type kind struct {
	name   string
	doc    string
	typ    *types.Type
	fields []field
	index  map[string]int
}

// field is one field of a kind. get reads its value from the source of a record.
type field struct {
	name string
	doc  string
	typ  *types.Type
	get  func(source any) ref.Val
}

// kinds has all kinds by the names of their CEL types.
type kinds map[string]*kind

// define adds a kind.
func (k kinds) define(name, doc string, fields ...field) *kind {
	d := &kind{
		name: name, doc: doc, typ: types.NewObjectType(typePrefix + name), fields: fields,
		index: make(map[string]int, len(fields)),
	}
	for i, f := range fields {
		d.index[f.name] = i
	}
	k[d.typ.TypeName()] = d
	return d
}

// typePrefix distinguishes the names of types from those of variables.
const typePrefix = "instar."

// record is an object in a condition. Each field is computed when it is read for the first time.
type record struct {
	kind   *kind
	source any
	values []ref.Val
}

func (k *kind) of(source any) *record {
	return &record{kind: k, source: source, values: make([]ref.Val, len(k.fields))}
}

func (r *record) field(i int) ref.Val {
	if r.values[i] == nil {
		r.values[i] = r.kind.fields[i].get(r.source)
	}
	return r.values[i]
}

// ConvertToNative implements ref.Val.
func (r *record) ConvertToNative(to reflect.Type) (any, error) {
	if reflect.TypeOf(r).AssignableTo(to) {
		return r, nil
	}
	return nil, fmt.Errorf("a %s cannot be converted to %v", r.kind.name, to)
}

// ConvertToType implements ref.Val.
func (r *record) ConvertToType(to ref.Type) ref.Val {
	if to == types.TypeType {
		return r.kind.typ
	}
	if to.TypeName() == r.kind.typ.TypeName() {
		return r
	}
	return types.NewErr("a %s cannot be converted to %s", r.kind.name, to.TypeName())
}

// Equal implements ref.Val.
func (r *record) Equal(other ref.Val) ref.Val {
	o, is := other.(*record)
	if !is || o.kind != r.kind {
		return types.False
	}
	for i := range r.kind.fields {
		if types.Equal(r.field(i), o.field(i)) != types.True {
			return types.False
		}
	}
	return types.True
}

// Type implements ref.Val.
func (r *record) Type() ref.Type { return r.kind.typ }

// Value implements ref.Val.
func (r *record) Value() any { return r }

// AggregateSize implements types.AggregateSizeVisitor: a record counts as one element, because a condition cannot
// create more of them.
func (r *record) AggregateSize(types.AggregateSizer) uint32 { return 1 }

// Get implements traits.Indexer.
func (r *record) Get(index ref.Val) ref.Val {
	name, _ := index.(types.String)
	i, is := r.kind.index[string(name)]
	if !is {
		return types.NewErr("no such field: %v", index)
	}
	return r.field(i)
}

// IsSet implements traits.FieldTester: has() is true for texts and lists that are not empty.
func (r *record) IsSet(index ref.Val) ref.Val {
	v := r.Get(index)
	if types.IsError(v) {
		return v
	}
	return types.Bool(isPresent(v))
}

func isPresent(v ref.Val) bool {
	if v == types.NullValue {
		return false
	}
	zero, can := v.(traits.Zeroer)
	return !can || !zero.IsZeroValue()
}

// provider adds the kinds to the types of CEL.
type provider struct {
	types.Provider
	kinds      kinds
	fieldTypes map[string]map[string]*types.FieldType
}

func newProvider(base types.Provider, all kinds) *provider {
	p := &provider{Provider: base, kinds: all, fieldTypes: make(map[string]map[string]*types.FieldType, len(all))}
	for name, k := range all {
		byName := make(map[string]*types.FieldType, len(k.fields))
		for i, f := range k.fields {
			byName[f.name] = &types.FieldType{Type: f.typ, IsSet: isSetOf(i), GetFrom: getterOf(k, i)}
		}
		p.fieldTypes[name] = byName
	}
	return p
}

func getterOf(k *kind, i int) ref.FieldGetter {
	return func(target any) (any, error) {
		if r, is := target.(*record); is {
			return r.field(i), nil
		}
		return nil, &absentError{k.name, k.fields[i].name}
	}
}

func isSetOf(i int) ref.FieldTester {
	return func(target any) bool {
		r, is := target.(*record)
		return is && isPresent(r.field(i))
	}
}

// FindStructType implements types.Provider.
func (p *provider) FindStructType(name string) (*types.Type, bool) {
	if k, is := p.kinds[name]; is {
		return types.NewTypeTypeWithParam(k.typ), true
	}
	return p.Provider.FindStructType(name)
}

// FindStructFieldNames implements types.Provider.
func (p *provider) FindStructFieldNames(name string) ([]string, bool) {
	k, is := p.kinds[name]
	if !is {
		return p.Provider.FindStructFieldNames(name)
	}
	names := make([]string, len(k.fields))
	for i, f := range k.fields {
		names[i] = f.name
	}
	return names, true
}

// FindStructFieldType implements types.Provider.
func (p *provider) FindStructFieldType(name, fieldName string) (*types.FieldType, bool) {
	if fields, is := p.fieldTypes[name]; is {
		t, is := fields[fieldName]
		return t, is
	}
	return p.Provider.FindStructFieldType(name, fieldName)
}

// NewValue implements types.Provider. Conditions can read these objects, but not create them.
func (p *provider) NewValue(name string, fields map[string]ref.Val) ref.Val {
	if _, is := p.kinds[name]; is {
		return types.NewErr("a condition cannot make a %s", strings.TrimPrefix(name, typePrefix))
	}
	return p.Provider.NewValue(name, fields)
}
