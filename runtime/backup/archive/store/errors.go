package store

import (
	"crypto/tls"
	"errors"
	"io/fs"
	"net"
	"net/http"
	"slices"
	"syscall"

	"github.com/minio/minio-go/v7"
)

var (
	// ErrNotFound is returned by Get for a missing object, and for nothing else that is missing.
	ErrNotFound = errors.New("no such object")
	// ErrTooLarge is matched by the error of a Put that the store refuses for the object's size.
	ErrTooLarge = errors.New("the store refuses an object of this size")
)

// setupError is a fault in the store's settings or surroundings, which only an operator can correct.
type setupError struct{ error }

func (e setupError) Unwrap() error { return e.error }

// Permanent reports whether repeating the operation that returned err cannot help. That includes ErrNotFound and
// ErrTooLarge. An unknown error is not permanent.
func Permanent(err error) bool {
	if response, ok := errors.AsType[minio.ErrorResponse](err); ok {
		return refused(response)
	}
	if _, ok := errors.AsType[*net.OpError](err); ok && errors.Is(err, fs.ErrPermission) {
		return false // a firewall gives this error while its rules are reloaded
	}
	_, setup := errors.AsType[setupError](err)
	return setup || refusesCertificate(err) || slices.ContainsFunc([]error{
		ErrNotFound, ErrTooLarge, fs.ErrPermission, syscall.EROFS, syscall.ENOTDIR, syscall.EISDIR,
		http.ErrSchemeMismatch,
	}, func(kind error) bool { return errors.Is(err, kind) })
}

// Denied reports whether err is a lack of permission.
func Denied(err error) bool {
	return Permanent(err) && (responseOf(err).StatusCode == http.StatusForbidden || errors.Is(err, fs.ErrPermission))
}

func refusesCertificate(err error) bool {
	_, ok := errors.AsType[*tls.CertificateVerificationError](err)
	return ok
}

// responseOf returns the server's response in err, or the zero value.
func responseOf(err error) minio.ErrorResponse {
	response, _ := errors.AsType[minio.ErrorResponse](err)
	return response
}

// refused reports whether the server would give the same response again.
func refused(response minio.ErrorResponse) bool {
	const clientClosedRequest = 499 // from nginx
	switch response.Code {
	case "RequestTimeout", "IncompleteBody", "BadDigest", "OperationAborted", "ExpiredToken", "ExpiredTokenException",
		"SlowDown", "Throttling", "ThrottlingException", "RequestLimitExceeded", "RequestThrottled",
		"KMS.ThrottlingException":
		return false
	}
	switch response.StatusCode {
	case http.StatusRequestTimeout, http.StatusTooManyRequests, http.StatusTemporaryRedirect, clientClosedRequest:
		return false
	}
	return response.StatusCode >= http.StatusMultipleChoices && response.StatusCode < http.StatusInternalServerError
}
