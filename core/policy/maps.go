package policy

import (
	"bytes"
	"encoding/json"
	"maps"
	"slices"

	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/common/types/traits"
)

// orderedMap is a CEL map whose keys are sorted. CEL goes through maps of Go in random order, so the same condition
// could have different results.
type orderedMap struct {
	traits.Mapper
	keys []string
}

func orderedTexts(m map[string]string) ref.Val {
	return orderedMap{types.NewStringStringMap(types.DefaultTypeAdapter, m), slices.Sorted(maps.Keys(m))}
}

// orderedObject converts a JSON object. Empty data becomes an empty map.
func orderedObject(raw json.RawMessage) ref.Val {
	if len(raw) == 0 {
		raw = json.RawMessage("{}")
	}
	decoder := json.NewDecoder(bytes.NewReader(raw))
	decoder.UseNumber()
	var plain map[string]any
	if err := decoder.Decode(&plain); err != nil {
		return types.NewErr("it is not a JSON object: %v", err)
	}
	return valueOf(plain)
}

// valueOf converts a decoded JSON value. It leaves out attributes that are null, as the declarations of drivers do.
func valueOf(plain any) ref.Val {
	switch v := plain.(type) {
	case nil:
		return types.NullValue
	case bool:
		return types.Bool(v)
	case string:
		return types.String(v)
	case json.Number:
		if n, err := v.Int64(); err == nil {
			return types.Int(n)
		}
		n, err := v.Float64()
		if err != nil {
			return types.NewErr("%q is not a number that can be compared", v)
		}
		return types.Double(n)
	case []any:
		values := make([]ref.Val, len(v))
		for i := range v {
			values[i] = valueOf(v[i])
		}
		return types.NewRefValList(types.DefaultTypeAdapter, values)
	case map[string]any:
		values := make(map[ref.Val]ref.Val, len(v))
		keys := make([]string, 0, len(v))
		for name, element := range v {
			if element != nil {
				values[types.String(name)] = valueOf(element)
				keys = append(keys, name)
			}
		}
		slices.Sort(keys)
		return orderedMap{types.NewRefValMap(types.DefaultTypeAdapter, values), keys}
	}
	return types.NewErr("%T is not a value of JSON", plain)
}

// Iterator implements traits.Iterable.
func (m orderedMap) Iterator() traits.Iterator {
	return types.NewStringList(types.DefaultTypeAdapter, m.keys).Iterator()
}

// Fold implements traits.Foldable.
func (m orderedMap) Fold(f traits.Folder) {
	for _, name := range m.keys {
		value, _ := m.Find(types.String(name))
		if !f.FoldEntry(types.String(name), value) {
			return
		}
	}
}

// AggregateSize implements types.AggregateSizeVisitor.
func (m orderedMap) AggregateSize(sizer types.AggregateSizer) uint32 {
	return m.Mapper.(types.AggregateSizeVisitor).AggregateSize(sizer)
}
