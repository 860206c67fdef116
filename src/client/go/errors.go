package holdfast

import (
	"errors"
	"fmt"
	"strings"
	"time"
)

// Values of [Error.Code]. The server's other codes are listed under FAILURE CODES in holdfast-protocol(7).
const (
	CodeWrongLogin      = 107
	CodeQueueFull       = 210
	CodeQueueMemoryFull = 211
	CodeNoSuchJob       = 226
	CodeJobInFlight     = 227
	CodeNoSuchQueue     = 600
	CodeTooLarge        = 605
	CodeNotFound        = 609
	CodeNotPermitted    = 660
	CodeInvalid         = 901
	CodeClosed          = 902
	CodeTimeout         = 903
	CodeCertificate     = 904
	CodeUncertain       = 905
	CodeConnection      = 906
	CodeRevoked         = 907
)

// The server's codes that the library handles itself.
const (
	codeCannotResume       = 109
	codeOutcomeForgotten   = 219
	codeNotInFlight        = 301
	codeCannotBeDeadLetter = 305
	codeTransactionSize    = 616
	codeDeliveryEnded      = 617
	codeClientLimit        = 620
)

// CodeMemoryShare means that the access key has used its share of the server's memory.
const CodeMemoryShare = 649

// Codes for an exceeded quota of the access key. Each is named after its quota, such as max-queues.
const (
	CodeQuotaConnections      = 670
	CodeQuotaQueues           = 673
	CodeQuotaStoredBytes      = 674
	CodeQuotaPublishRate      = 675
	CodeQuotaPublishBytesRate = 676
)

// Targets for [errors.Is]. Each matches every [*Error] with its code.
var (
	ErrWrongLogin      error = errorf(CodeWrongLogin, "the access key is unknown or has expired, or its secret is wrong")
	ErrQueueFull       error = errorf(CodeQueueFull, "the queue has reached max-messages")
	ErrQueueMemoryFull error = errorf(CodeQueueMemoryFull, "the queue has reached max-messages-memory")
	ErrNoSuchJob       error = errorf(CodeNoSuchJob, "no pending job has this id")
	ErrJobInFlight     error = errorf(CodeJobInFlight, "the job is in flight, and was not changed")
	ErrNoSuchQueue     error = errorf(CodeNoSuchQueue, "the queue or topic does not exist")
	ErrTooLarge        error = errorf(CodeTooLarge, "the message is too large")
	ErrNotFound        error = errorf(CodeNotFound, "the schedule or other object does not exist")
	ErrNotPermitted    error = errorf(CodeNotPermitted, "the access key lacks the permission")
	ErrInvalid         error = errorf(CodeInvalid, "an argument or option is invalid")
	ErrClosed          error = errorf(CodeClosed, "the client is closed")
	ErrTimeout         error = errorf(CodeTimeout, "a timeout expired or the operation was cancelled")
	ErrCertificate     error = errorf(CodeCertificate, "the server's certificate could not be verified")
	ErrUncertain       error = errorf(CodeUncertain, "the message may or may not be stored: the server can no longer check a retry")
	ErrRevoked         error = errorf(CodeRevoked, "the message is already settled or was revoked")
)

// Error is the type of every error of this package. If a context ended the operation, the Error wraps the context's
// cause.
type Error struct {
	Code   int
	Reason string
	cause  error
}

func (e *Error) Error() string { return fmt.Sprintf("holdfast: %s (code %d)", e.Reason, e.Code) }

// Unwrap returns the underlying error, if there is one.
func (e *Error) Unwrap() error { return e.cause }

// Is reports whether target is an *Error with the same code.
func (e *Error) Is(target error) bool {
	other, ok := target.(*Error)
	return ok && other.Code == e.Code
}

func errorf(code int, format string, args ...any) *Error {
	formatted := fmt.Errorf(format, args...)
	return &Error{code, formatted.Error(), errors.Unwrap(formatted)}
}

// isTransient reports whether the code means a temporary failure of the server.
func isTransient(code int) bool {
	return (code >= 500 && code <= 505) || code == 508 || code == 643 || code == 644 || code >= 960
}

// A nackError is a handler's result that selects the settlement of its message.
type nackError struct {
	settlement settlement
	cause      error
}

func (e *nackError) Error() string {
	return orDefault(e.settlement.Reason, "the handler declined the message")
}
func (e *nackError) Unwrap() error { return e.cause }

// RetryAfter returns an error with which a handler requests a new delivery after the delay, of up to 365 days. cause
// may be nil. Its text is stored as the reason and is not logged. The retry counts towards the queue's max-deliveries.
func RetryAfter(delay time.Duration, cause error) error {
	return &nackError{retryAfter(delay, textOf(cause)), cause}
}

// Snooze works like [RetryAfter], but uses no attempt and does not count as a delivery. The delay is at least a second.
func Snooze(delay time.Duration, cause error) error {
	return &nackError{snooze(delay, textOf(cause)), cause}
}

// SnoozeQueue works like [Snooze], and stops all deliveries of the queue for the delay, but for at most an hour.
func SnoozeQueue(delay time.Duration, cause error) error {
	return &nackError{snoozeQueue(delay, textOf(cause)), cause}
}

// Reject returns an error with which a handler dead-letters its message. The text of cause is stored as the reason.
func Reject(cause error) error { return &nackError{reject(textOf(cause)), cause} }

func textOf(err error) string {
	if err == nil {
		return ""
	}
	return fmt.Sprint(err) // Unlike a call of Error, this survives a nil pointer inside the interface.
}

// A panicError is the result of a handler that panicked.
type panicError struct {
	value any
	stack []byte
}

func (e *panicError) Error() string { return fmt.Sprint(e.value) }

// TypeName returns the name of the first type in the error's chain that is not defined by the packages errors and fmt,
// such as "fs.PathError", or else "error". The stored reason of a failure begins with this name.
func TypeName(err error) string {
	if _, ok := err.(*panicError); ok {
		return "panic"
	}
	for ; err != nil; err = errors.Unwrap(err) {
		name := strings.TrimPrefix(fmt.Sprintf("%T", err), "*")
		if !strings.HasPrefix(name, "errors.") && !strings.HasPrefix(name, "fmt.") {
			return name
		}
	}
	return "error"
}
