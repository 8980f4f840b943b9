package rest

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// statusOf maps the status of gRPC to that of HTTP. All others are 500.
var statusOf = map[codes.Code]int{
	codes.InvalidArgument: http.StatusBadRequest, codes.OutOfRange: http.StatusBadRequest,
	codes.Unauthenticated: http.StatusUnauthorized, codes.PermissionDenied: http.StatusForbidden,
	codes.NotFound: http.StatusNotFound, codes.AlreadyExists: http.StatusConflict,
	codes.FailedPrecondition: http.StatusConflict, codes.Aborted: http.StatusConflict,
	codes.ResourceExhausted: http.StatusTooManyRequests, codes.Unimplemented: http.StatusNotImplemented,
	codes.Unavailable: http.StatusServiceUnavailable, codes.DeadlineExceeded: http.StatusGatewayTimeout, codes.Canceled: http.StatusServiceUnavailable,
}

// failure is the body of an answer that is an error.
type failure struct {
	Error struct {
		// Code is a reason of ErrorReason, or the status of gRPC.
		Code     string            `json:"code"`
		Message  string            `json:"message"`
		Metadata map[string]string `json:"metadata,omitempty"`
	} `json:"error"`
}

// WriteError answers with an error of the admin API, or of a request that cannot be read.
func WriteError(w http.ResponseWriter, err error) {
	var f failure
	st := status.Convert(err)
	f.Error.Code, f.Error.Message = strings.ToUpper(st.Code().String()), st.Message()
	code := statusOf[st.Code()]
	for _, d := range st.Details() {
		if info, ok := d.(*errdetails.ErrorInfo); ok {
			f.Error.Code, f.Error.Metadata = info.GetReason(), info.GetMetadata()
		}
	}
	if bad, ok := errors.AsType[*badRequest](err); ok {
		code, f.Error.Code, f.Error.Message = http.StatusBadRequest, "INVALID_ARGUMENT", bad.text
	}
	if isTooLarge(err) {
		code, f.Error.Code = http.StatusRequestEntityTooLarge, "TOO_LARGE"
		f.Error.Message = fmt.Sprintf("the body is longer than %d bytes", MaxBody)
	}
	if code == 0 {
		code = http.StatusInternalServerError
	}
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(code)
	_ = json.NewEncoder(w).Encode(f) // fails when the caller has left
}

// statusCodes are the codes of errors that the HTTP server answers itself, where they differ from the
// name of the status.
var statusCodes = map[int]string{
	http.StatusRequestURITooLong: "TOO_LARGE", http.StatusRequestHeaderFieldsTooLarge: "TOO_LARGE",
	http.StatusUnauthorized: "NOT_AUTHENTICATED", http.StatusRequestEntityTooLarge: "TOO_LARGE", http.StatusTooManyRequests: "LOGIN_LIMITED",
}

// JSONErrors returns a ResponseWriter that turns the plain text of http.Error into the JSON of this API.
// The OpenAPI document promises JSON for all errors, also those of the router and of the key check.
func JSONErrors(w http.ResponseWriter) http.ResponseWriter { return &jsonErrors{ResponseWriter: w} }

type jsonErrors struct {
	http.ResponseWriter
	code string // not empty once a plain error has begun
}

// WriteHeader implements http.ResponseWriter.
func (w *jsonErrors) WriteHeader(status int) {
	if status >= http.StatusBadRequest && strings.HasPrefix(w.Header().Get("Content-Type"), "text/plain") {
		w.code = cmp.Or(statusCodes[status], strings.ToUpper(strings.ReplaceAll(http.StatusText(status), " ", "_")))
		w.Header().Set("Content-Type", "application/json")
	}
	w.ResponseWriter.WriteHeader(status)
}

// Write implements http.ResponseWriter. http.Error writes its text in one piece.
func (w *jsonErrors) Write(text []byte) (int, error) {
	if w.code == "" {
		return w.ResponseWriter.Write(text)
	}
	var f failure
	f.Error.Code, f.Error.Message = w.code, strings.TrimSpace(string(text))
	return len(text), json.NewEncoder(w.ResponseWriter).Encode(f)
}

// Unwrap is for http.ResponseController.
func (w *jsonErrors) Unwrap() http.ResponseWriter { return w.ResponseWriter }

// maxBuffered is how many bytes of a Body wait for the end of the call.
const maxBuffered = 1 << 20

// Body is the JSON of a successful answer. Its beginning is buffered, so that a failure can still replace
// it and choose the status. Longer answers are sent as they come.
type Body struct {
	w      http.ResponseWriter
	buffer bytes.Buffer
	isSent bool
}

// NewBody returns an empty body for w.
func NewBody(w http.ResponseWriter) *Body { return &Body{w: w} }

// Write implements io.Writer.
func (b *Body) Write(p []byte) (int, error) {
	if !b.isSent && b.buffer.Len()+len(p) <= maxBuffered {
		return b.buffer.Write(p)
	}
	b.Send()
	return b.w.Write(p)
}

// IsEmpty reports whether nothing was written.
func (b *Body) IsEmpty() bool { return !b.isSent && b.buffer.Len() == 0 }

// IsComplete reports whether the body is still buffered, and is a whole JSON value.
func (b *Body) IsComplete() bool { return !b.isSent && json.Valid(b.buffer.Bytes()) }

// Send writes the part that was buffered.
func (b *Body) Send() {
	if !b.isSent {
		b.isSent = true
		b.w.Header().Set("Content-Type", "application/json")
	}
	_, _ = b.buffer.WriteTo(b.w) // fails when the caller has left
}

// Discard gives up the body after a failure. If the status 200 was already sent, it aborts the handler and
// the connection, so that the caller cannot take a part of the answer for all of it.
func (b *Body) Discard() {
	if b.isSent {
		panic(http.ErrAbortHandler)
	}
	b.buffer.Reset()
}
