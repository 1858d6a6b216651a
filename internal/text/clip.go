package text

// Limits, in bytes, of what a log line shows of a client's input.
const (
	nameBytesMax    = 256
	requestBytesMax = 4 << 10
)

// Clip shortens a key or name that a client has chosen.
func Clip[T string | []byte](name T) string { return clip(name, nameBytesMax) }

// ClipRequest shortens the description of a whole request.
func ClipRequest(request string) string { return clip(request, requestBytesMax) }

func clip[T string | []byte](text T, bytesMax int) string {
	if len(text) > bytesMax {
		return string(text[:bytesMax]) + "..."
	}
	return string(text)
}
