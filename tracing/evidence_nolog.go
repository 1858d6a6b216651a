//go:build !evidence

package tracing

// logEvidence does something only in a build with the tag evidence, which records trials.
func (*lookup) logEvidence(*evidence) {}
