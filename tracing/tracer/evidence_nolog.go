//go:build !evidence

package tracer

// logEvidence does something only in a build with the tag evidence, which records trials.
func (*lookup) logEvidence(*evidence) {}
