package mutant

import (
	"context"
	"encoding/json"
	"reflect"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/wire/driverv1"
)

func (f *Fault) interceptCall(
	ctx context.Context, request any, _ *grpc.UnaryServerInfo, handle grpc.UnaryHandler,
) (any, error) {
	answer, err := handle(ctx, f.spoilCopy(request))
	if err != nil {
		return nil, f.spoilError(err)
	}
	return f.spoilCopy(answer), nil
}

func (f *Fault) interceptStream(
	server any, s grpc.ServerStream, _ *grpc.StreamServerInfo, handle grpc.StreamHandler,
) error {
	return f.spoilError(handle(server, stream{s, f}))
}

type stream struct {
	grpc.ServerStream
	fault *Fault
}

// SendMsg implements grpc.ServerStream.
func (s stream) SendMsg(m any) error { return s.ServerStream.SendMsg(s.fault.spoilCopy(m)) }

// RecvMsg implements grpc.ServerStream.
func (s stream) RecvMsg(m any) error {
	if err := s.ServerStream.RecvMsg(m); err != nil {
		return err
	}
	s.fault.spoil(m.(proto.Message).ProtoReflect())
	return nil
}

func (f *Fault) spoilError(err error) error {
	s := status.Convert(err)
	if len(s.Details()) == 0 {
		return err
	}
	s, err = status.New(s.Code(), s.Message()).WithDetails(f.spoilCopy(s.Details()[0]).(*driverv1.ErrorDetail))
	if err != nil {
		return err
	}
	return s.Err()
}

// spoilCopy leaves the original alone, because it may share memory with the driver.
func (f *Fault) spoilCopy(original any) proto.Message {
	m := proto.Clone(original.(proto.Message))
	f.spoil(m.ProtoReflect())
	return m
}

// spoil changes the field at any depth of a message.
func (f *Fault) spoil(m protoreflect.Message) {
	if route, ok := m.Interface().(*driverv1.Route); ok {
		var filters sdk.Filters
		if json.Unmarshal(route.GetFilters(), &filters) == nil {
			f.spoilFilters(reflect.ValueOf(&filters))
			route.Filters, _ = json.Marshal(filters) // cannot fail for these types
		}
	}

	fields := m.Descriptor().Fields()
	for n := range fields.Len() {
		field := fields.Get(n)
		isHit := protoName(field) == f.field
		switch {
		case isHit && f.isFalsified:
			m.Set(field, falseValue(m, field))
			f.hasOccurred.Store(true)
		case !m.Has(field):
		case isHit:
			m.Clear(field)
			f.hasOccurred.Store(true)
		case field.Message() == nil, field.IsMap():
		case field.IsList():
			list := m.Get(field).List()
			for i := range list.Len() {
				f.spoil(list.Get(i).Message())
			}
		default:
			f.spoil(m.Get(field).Message())
		}
	}
}

// falseValue returns another value of a field's type.
func falseValue(m protoreflect.Message, field protoreflect.FieldDescriptor) protoreflect.Value {
	fresh := m.NewField(field)
	switch old := m.Get(field).Interface().(type) {
	case bool:
		return protoreflect.ValueOf(!old)
	case int64:
		return protoreflect.ValueOf((old + 1) * 1000)
	case uint64:
		return protoreflect.ValueOf((old + 1) * 1000)
	case string:
		return protoreflect.ValueOf(old + "-false")
	case []byte:
		return protoreflect.ValueOf([]byte(`{"false": []}`))
	case protoreflect.List:
		fresh.List().Append(fresh.List().NewElement())
	case protoreflect.Message: // it is empty, unless it is a time
		switch value := fresh.Message().Interface().(type) {
		case *durationpb.Duration:
			value.Seconds = 3600
		case *timestamppb.Timestamp:
			value.Seconds = time.Now().AddDate(1, 0, 0).Unix()
		}
	}
	return fresh
}

// spoilFilters is spoil for the filters of a route, which the protocol has as JSON. It can falsify only numbers.
func (f *Fault) spoilFilters(v reflect.Value) {
	switch v.Kind() {
	case reflect.Pointer:
		f.spoilFilters(v.Elem())
	case reflect.Slice:
		for n := range v.Len() {
			f.spoilFilters(v.Index(n))
		}
	case reflect.Struct:
		for field, value := range v.Fields() {
			switch {
			case !field.IsExported(), value.IsZero():
			case jsonName(v.Type(), field) != f.field:
				f.spoilFilters(value)
			case f.isFalsified:
				value.SetInt(value.Int() * 3600)
				f.hasOccurred.Store(true)
			default:
				value.SetZero()
				f.hasOccurred.Store(true)
			}
		}
	}
}

func protoName(field protoreflect.FieldDescriptor) string {
	return string(field.Parent().Name() + "." + field.Name())
}

func jsonName(parent reflect.Type, field reflect.StructField) string {
	name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
	return parent.Name() + "." + name
}
