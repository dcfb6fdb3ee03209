package ec2

import (
	"errors"
	"net/http"
	"slices"
	"strings"
	"time"

	awsretry "github.com/aws/aws-sdk-go-v2/aws/retry"
	awshttp "github.com/aws/aws-sdk-go-v2/aws/transport/http"
	"github.com/aws/smithy-go"
	smithyhttp "github.com/aws/smithy-go/transport/http"

	"github.com/instarhq/instar/sdk"
)

// attributeOf has the attribute that causes an error of AWS, by the part of its code before the dot.
var attributeOf = map[string]string{
	"InvalidAMIID": "artifact.source", "InvalidLaunchTemplateId": "artifact.source",
	"InvalidLaunchTemplateName": "artifact.source",
	"InvalidSubnetID":           "subnets", "InvalidGroup": "security_groups", "InvalidGroupId": "security_groups",
	"InvalidSecurityGroupID": "security_groups", "InvalidKeyPair": "key_name", "InvalidInstanceType": "instance_types",
	"InvalidBlockDeviceMapping": "disk_gib", "InvalidVolume": "volumes", "TagLimitExceeded": "tags",
	"NoSuchBucket": "bucket",
}

// codeOf returns the error code of AWS, or "" if AWS has not answered.
func codeOf(err error) string {
	if e, ok := errors.AsType[smithy.APIError](err); ok {
		return e.ErrorCode()
	}
	return ""
}

func hasCode(err error, codes ...string) bool { return slices.Contains(codes, codeOf(err)) }

func isThrottled(err error) bool {
	_, ok := awsretry.DefaultThrottleErrorCodes[codeOf(err)]
	return ok
}

// isOutOfCapacity reports whether a launch may succeed in another subnet, with another type, or in another market.
func isOutOfCapacity(err error) bool {
	return hasCode(err, "InsufficientInstanceCapacity", "InsufficientCapacity", "InsufficientFreeAddressesInSubnet",
		"UnfulfillableCapacity",
		"Unsupported", "SpotMaxPriceTooLow", "MaxSpotInstanceCountExceeded", "InstanceLimitExceeded", "VcpuLimitExceeded")
}

func isClientError(err error) bool {
	e, ok := errors.AsType[*awshttp.ResponseError](err)
	return ok && e.HTTPStatusCode() >= http.StatusBadRequest && e.HTTPStatusCode() < http.StatusInternalServerError
}

// explain converts an error of the AWS SDK into one of the driver contract. The message has no request id, so that the
// same cause always has the same text.
func explain(err error) error {
	op, ok := errors.AsType[*smithy.OperationError](err)
	if !ok {
		return err
	}
	action := strings.ToLower(op.Service()) + ":" + op.Operation()
	answer, ok := errors.AsType[smithy.APIError](err)
	if !ok {
		if e, ok := errors.AsType[*smithyhttp.RequestSendError](err); ok && !strings.Contains(err.Error(), "credentials") {
			cause := e.Err
			for errors.Unwrap(cause) != nil { // the outer errors have addresses that change
				cause = errors.Unwrap(cause)
			}
			return sdk.Unavailable(0, "%s: AWS is unreachable: %w; behind a proxy, check the node's outbound block",
				action, cause)
		}
		return sdk.Unavailable(0, "%s has failed; check the target's region and credentials: %w", action, op.Err)
	}
	message, _, _ := strings.Cut(answer.ErrorMessage(), " Encoded authorization failure message")
	text := action + ": " + answer.ErrorCode() + ": " + strings.TrimSuffix(message, ".")
	kind, _, _ := strings.Cut(answer.ErrorCode(), ".")
	switch {
	case isThrottled(err), isOutOfCapacity(err):
		return sdk.Unavailable(2*time.Second, "%s", text)
	case hasCode(err, "AuthFailure", "RequestExpired", "ExpiredToken", "InvalidClientTokenId", "SignatureDoesNotMatch"):
		return sdk.Unavailable(5*time.Second, "%s; check the target's credentials and the clock of the node", text)
	case hasCode(err, "UnauthorizedOperation", "AccessDenied"):
		return sdk.InvalidConfig("", "%s; allow it in the IAM policy of the target's credentials", text)
	case hasCode(err, "OperationNotPermitted"):
		return sdk.Conflict("%s", text)
	case !isClientError(err), hasCode(err, "InvalidInstanceID.NotFound", "IncorrectState", "IncorrectInstanceState",
		"VolumeInUse"),
		strings.Contains(message, "Invalid IAM Instance Profile"): // EC2 learns about a new profile after some seconds
		return sdk.Unavailable(0, "%s", text)
	}
	return sdk.InvalidConfig(attributeOf[kind], "%s", text)
}
