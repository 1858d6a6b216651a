// Package httpmethod restricts an HTTP route to one method.
package httpmethod

import "net/http"

// Only reports whether r has this method. Otherwise it responds with status 405. As in etcd, GET excludes HEAD.
func Only(method string, w http.ResponseWriter, r *http.Request) bool {
	if r.Method == method {
		return true
	}
	w.Header().Set("Allow", method)
	http.Error(w, "Method Not Allowed", http.StatusMethodNotAllowed)
	return false
}
