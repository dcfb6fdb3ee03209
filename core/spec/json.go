package spec

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/big"
	"unicode/utf8"

	"github.com/zclconf/go-cty/cty"
)

// numberPrecision is the precision of go-cty, so that numbers from JSON and from HCL are equal.
const numberPrecision = 512

// jsonDepth returns how deep brackets are nested. The data need not be valid JSON.
func jsonDepth(data []byte) int {
	depth, deepest, inString := 0, 0, false
	for i := 0; i < len(data); i++ {
		switch c := data[i]; {
		case inString && c == '\\':
			i++
		case c == '"':
			inString = !inString
		case inString:
		case c == '{' || c == '[':
			depth++
			deepest = max(deepest, depth)
		case c == '}' || c == ']':
			depth--
		}
	}
	return deepest
}

// canonicalJSON encodes a JSON value so that equal values have equal bytes: with sorted keys, plain decimal numbers, no
// white space and no HTML escapes.
func canonicalJSON(data []byte) (json.RawMessage, error) {
	v, err := parseJSON(data)
	if err != nil {
		return nil, err
	}
	return encodeJSON(v)
}

// parseJSON reads exactly one JSON value, with its numbers in plain decimal notation.
func parseJSON(data []byte) (any, error) {
	if !utf8.Valid(data) {
		return nil, errors.New("it is not UTF-8")
	}
	if jsonDepth(data) > maxDepth {
		return nil, fmt.Errorf("it is nested deeper than %d", maxDepth)
	}
	dec := json.NewDecoder(bytes.NewReader(data))
	dec.UseNumber()
	var v any
	if err := dec.Decode(&v); err != nil {
		return nil, err
	}
	if _, err := dec.Token(); !errors.Is(err, io.EOF) {
		return nil, errors.New("there is more text after the JSON value")
	}
	return plainNumbers(v)
}

func plainNumbers(v any) (any, error) {
	var err error
	switch v := v.(type) {
	case json.Number:
		f, _, err := big.ParseFloat(string(v), 10, numberPrecision, big.ToNearestEven)
		if err != nil || f.IsInf() {
			return nil, fmt.Errorf("%.20s: %w", v, errNumber)
		}
		return numberText(f)
	case map[string]any:
		for key := range v {
			v[key], err = plainNumbers(v[key])
			if err != nil {
				return nil, err
			}
		}
	case []any:
		for i := range v {
			v[i], err = plainNumbers(v[i])
			if err != nil {
				return nil, err
			}
		}
	}
	return v, nil
}

func numberText(f *big.Float) (json.Number, error) {
	if f.Sign() == 0 {
		return "0", nil // also minus zero
	}
	if f.IsInf() {
		return "", errInfinite
	}
	if f.MantExp(nil) > maxExponent || f.MantExp(nil) < -maxExponent {
		return "", errNumber
	}
	return json.Number(f.Text('f', -1)), nil
}

// encodeJSON writes a value with its map keys sorted and without HTML escapes.
func encodeJSON(v any) (json.RawMessage, error) {
	var b bytes.Buffer
	enc := json.NewEncoder(&b)
	enc.SetEscapeHTML(false)
	if err := enc.Encode(v); err != nil {
		return nil, err
	}
	return bytes.TrimSuffix(b.Bytes(), []byte("\n")), nil
}

// plainValue converts a known value for encodeJSON, without null attributes and map elements. Sets become lists.
func plainValue(v cty.Value) (any, error) {
	switch t := v.Type(); {
	case v.IsNull():
		return nil, nil
	case t == cty.String:
		return v.AsString(), nil
	case t == cty.Bool:
		return v.True(), nil
	case t == cty.Number:
		return numberText(v.AsBigFloat())
	case t.IsObjectType() || t.IsMapType():
		object := make(map[string]any, v.LengthInt())
		for it := v.ElementIterator(); it.Next(); {
			key, element := it.Element()
			if element.IsNull() {
				continue
			}
			plain, err := plainValue(element)
			if err != nil {
				return nil, err
			}
			object[key.AsString()] = plain
		}
		return object, nil
	case v.CanIterateElements():
		list := make([]any, 0, v.LengthInt())
		for it := v.ElementIterator(); it.Next(); {
			_, element := it.Element()
			plain, err := plainValue(element)
			if err != nil {
				return nil, err
			}
			list = append(list, plain)
		}
		return list, nil
	}
	return nil, fmt.Errorf("a %s cannot be written as JSON", v.Type().FriendlyName())
}

// valueOf converts a result of parseJSON to a cty value, with tuples and objects.
func valueOf(v any) (cty.Value, error) {
	switch v := v.(type) {
	case nil:
		return cty.NullVal(cty.DynamicPseudoType), nil
	case string:
		return cty.StringVal(v), nil
	case bool:
		return cty.BoolVal(v), nil
	case json.Number:
		return cty.ParseNumberVal(string(v))
	case []any:
		elements := make([]cty.Value, len(v))
		for i := range v {
			var err error
			elements[i], err = valueOf(v[i])
			if err != nil {
				return cty.NilVal, err
			}
		}
		return cty.TupleVal(elements), nil
	case map[string]any:
		attributes := make(map[string]cty.Value, len(v))
		for key := range v {
			element, err := valueOf(v[key])
			if err != nil {
				return cty.NilVal, err
			}
			attributes[key] = element
		}
		return cty.ObjectVal(attributes), nil
	}
	return cty.NilVal, fmt.Errorf("%T is not a JSON value", v)
}
