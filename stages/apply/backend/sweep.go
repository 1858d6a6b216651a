package backend

// Sweep is r.Scan.
//
// Deprecated: Call r.Scan.
func Sweep(r Reader, b Bucket, from, to []byte, fn func(key, value []byte) bool) {
	r.Scan(b, from, to, fn)
}
