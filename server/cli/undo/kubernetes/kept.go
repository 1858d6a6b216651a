package kubernetes

import (
	"maps"
)

// keep decides about an object whose name another one has.
func (p *planner) keep(old, live *object) fate {
	const exists = "an object of this name exists"
	switch {
	case old.resource == claims:
		return p.replacedClaim(old, live)
	case old.resource != secrets && old.resource != configMaps:
	case !old.readable() || !live.readable():
		return p.leave(old, Taken, exists+", and its data may differ: it is encrypted")
	case !maps.Equal(readData(old), readData(live)):
		return p.leave(old, Taken, exists+", and its data differs")
	}
	return p.leave(old, Taken, exists)
}

// readData returns the entries of a Secret or a ConfigMap.
func readData(o *object) map[string]string {
	const fieldData, fieldBinaryData, fieldKey, fieldValue = 2, 3, 1, 2
	data := map[string]string{}
	fields, ok := fromProtobuf(o.kv.Value)
	if !ok {
		parsed := fromJSON[struct{ Data, BinaryData map[string]string }](o.kv.Value)
		maps.Copy(data, parsed.Data)
		maps.Copy(data, parsed.BinaryData)
		return data
	}
	entries := fields[fieldData]
	if o.resource == configMaps { // in a Secret, this field is the type
		entries = append(entries, fields[fieldBinaryData]...)
	}
	for _, encoded := range entries {
		entry := decode(encoded)
		data[entry.text(fieldKey)] = entry.text(fieldValue)
	}
	return data
}
