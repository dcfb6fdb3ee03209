package wire

import (
	"context"
	"errors"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/instarhq/instar/sdk"
	"github.com/instarhq/instar/sdk/wire/driverv1"
)

// maxMessage is the largest length of an error's text. Status details are HTTP/2 headers, whose size is limited.
const maxMessage = 4 << 10

var statusCodes = map[sdk.Code]codes.Code{
	sdk.CodeNotFound:      codes.NotFound,
	sdk.CodeConflict:      codes.FailedPrecondition,
	sdk.CodeUnavailable:   codes.Unavailable,
	sdk.CodeInvalidConfig: codes.InvalidArgument,
	sdk.CodeUnsupported:   codes.Unimplemented,
	sdk.CodeInternal:      codes.Internal,
}

// sdkCodes maps the status codes of drivers that send no detail, for example because they use another language.
var sdkCodes = map[codes.Code]sdk.Code{
	codes.NotFound:           sdk.CodeNotFound,
	codes.FailedPrecondition: sdk.CodeConflict,
	codes.AlreadyExists:      sdk.CodeConflict,
	codes.Aborted:            sdk.CodeConflict,
	codes.Unavailable:        sdk.CodeUnavailable,
	codes.InvalidArgument:    sdk.CodeInvalidConfig,
	codes.Unimplemented:      sdk.CodeUnsupported,
}

// toStatus converts a driver's error to a gRPC status with an ErrorDetail. If the call itself was cancelled or has
// timed out, it is gRPC's own code. A deadline that the driver has set is an ordinary error.
func toStatus(ctx context.Context, err error) error {
	if err == nil {
		return nil
	}
	if ctx.Err() != nil && (errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded)) {
		return status.FromContextError(ctx.Err()).Err()
	}
	detail := &driverv1.ErrorDetail{Code: driverv1.ErrorCode_ERROR_CODE_INTERNAL, Message: clip(err.Error())}
	var typed *sdk.Error
	if errors.As(err, &typed) {
		detail.Code = errorCodes.toWire(typed.Code)
		detail.Message = clip(fullMessage(err, typed))
		detail.Attribute = text(typed.Attribute)
		if typed.RetryAfter > 0 {
			detail.RetryAfter = durationpb.New(typed.RetryAfter)
		}
	}
	code, ok := statusCodes[sdk.CodeOf(err)]
	if !ok {
		code = codes.Internal
	}
	st, detailErr := status.New(code, clip(err.Error())).WithDetails(detail)
	if detailErr != nil { // only for codes.OK, which statusCodes does not have
		return status.Error(code, clip(err.Error()))
	}
	return st.Err()
}

// fullMessage returns the text of the wrapped error, without the attribute, which has its own field.
func fullMessage(err error, typed *sdk.Error) string {
	return strings.Replace(err.Error(), typed.Error(), typed.Message, 1)
}

// fromStatus converts the error of a call back to the driver's error. ctx is the caller's.
func fromStatus(ctx context.Context, err error) error {
	if err == nil {
		return nil
	}
	st, ok := status.FromError(err)
	if !ok {
		return err
	}
	if ctx.Err() != nil && (st.Code() == codes.Canceled || st.Code() == codes.DeadlineExceeded) {
		return ctx.Err()
	}
	if st.Code() == codes.DeadlineExceeded {
		// The driver has the same deadline, and its clock was faster.
		return context.DeadlineExceeded
	}
	for _, d := range st.Details() {
		detail, ok := d.(*driverv1.ErrorDetail)
		if !ok {
			continue
		}
		e := &sdk.Error{
			Code: errorCodes.fromWire(detail.GetCode()), Message: detail.GetMessage(),
			Attribute: detail.GetAttribute(), RetryAfter: detail.GetRetryAfter().AsDuration(),
		}
		if e.Code == "" {
			e.Code = sdk.CodeInternal
		}
		return e
	}
	if st.Code() == codes.Canceled { // not by the caller, so the connection was closed
		return sdk.Unavailable(0, "%s", st.Message())
	}
	code, ok := sdkCodes[st.Code()]
	if !ok {
		code = sdk.CodeInternal
	}
	return &sdk.Error{Code: code, Message: st.Message()}
}

// clip shortens a text to the size of a header, and returns valid UTF-8.
func clip(s string) string {
	if len(s) > maxMessage {
		s = s[:maxMessage] + " …"
	}
	return text(s)
}

// text replaces invalid UTF-8, because protobuf refuses messages with it.
func text(s string) string { return strings.ToValidUTF8(s, "\uFFFD") }
