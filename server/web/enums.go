package web

import (
	"bytes"
	"encoding/json"
	"io"
	"sync"
	"time"

	gwruntime "github.com/grpc-ecosystem/grpc-gateway/v2/runtime"
	"go.uber.org/zap"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// enumWarningInterval is the minimum time between two warnings about the same field.
const enumWarningInterval = time.Minute

// requestCodec is the gateway's JSON codec. Like etcd's, it ignores unknown enum names, but it also logs them.
type requestCodec struct {
	*gwruntime.JSONPb
	log    *zap.Logger
	now    func() time.Time
	opsMax int // --max-txn-ops; 0 is no limit

	mu     sync.Mutex                             // guards fields, which all request handlers update
	fields map[protoreflect.FullName]enumWarnings // bounded by the number of enum fields in the API
}

type enumWarnings struct {
	next       time.Time
	suppressed int
}

func newRequestCodec(log *zap.Logger) *requestCodec {
	return &requestCodec{JSONPb: marshaler(), log: log, now: time.Now, fields: map[protoreflect.FullName]enumWarnings{}}
}

// NewDecoder implements gwruntime.Marshaler.
func (c *requestCodec) NewDecoder(r io.Reader) gwruntime.Decoder {
	decoder := json.NewDecoder(r)
	return gwruntime.DecoderFunc(func(into any) error {
		var text json.RawMessage
		if err := decoder.Decode(&text); err != nil {
			return err
		}
		return c.Unmarshal(text, into)
	})
}

// Unmarshal implements gwruntime.Marshaler. A request without unknown names is parsed only once.
func (c *requestCodec) Unmarshal(text []byte, into any) error {
	message, isMessage := into.(proto.Message)
	if isMessage {
		if err := checkLists(text, message, c.opsMax); err != nil {
			return err
		}
		if protojson.Unmarshal(text, message) == nil {
			return nil
		}
	}
	if err := c.JSONPb.Unmarshal(text, into); err != nil || !isMessage {
		return err
	}
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.UseNumber()
	_ = c.scan(decoder, message.ProtoReflect().Descriptor(), nil) // the request is valid whatever the scan finds
	return nil
}

// scan reads one JSON value and reports its unknown enum names. At most one of message and enum describes the value.
func (c *requestCodec) scan(d *json.Decoder, message protoreflect.MessageDescriptor,
	enum protoreflect.FieldDescriptor,
) error {
	if message == nil && enum == nil {
		return d.Decode(new(json.RawMessage))
	}
	token, err := d.Token()
	if name, ok := token.(string); ok && enum != nil && enum.Enum().Values().ByName(protoreflect.Name(name)) == nil {
		c.warn(enum, name)
	}
	opening, nested := token.(json.Delim)
	if !nested {
		return err
	}
	for d.More() && err == nil {
		if opening == '[' {
			err = c.scan(d, message, enum)
		} else {
			err = c.scanField(d, message)
		}
	}
	if err == nil {
		_, err = d.Token() // the closing bracket
	}
	return err
}

// nextField reads a field name in either spelling. It returns nil if message is nil or has no such field.
func nextField(d *json.Decoder, message protoreflect.MessageDescriptor) (protoreflect.FieldDescriptor, error) {
	token, err := d.Token()
	name, ok := token.(string)
	if !ok || message == nil {
		return nil, err
	}
	if field := message.Fields().ByJSONName(name); field != nil {
		return field, nil
	}
	return message.Fields().ByTextName(name), nil
}

func (c *requestCodec) scanField(d *json.Decoder, message protoreflect.MessageDescriptor) error {
	field, err := nextField(d, message)
	if err != nil {
		return err
	}
	switch {
	case field == nil:
		return c.scan(d, nil, nil)
	case field.Enum() != nil:
		return c.scan(d, nil, field)
	}
	return c.scan(d, field.Message(), nil)
}

func (c *requestCodec) warn(field protoreflect.FieldDescriptor, value string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	now, w := c.now(), c.fields[field.FullName()]
	if now.Before(w.next) {
		w.suppressed++
		c.fields[field.FullName()] = w
		return
	}
	c.fields[field.FullName()] = enumWarnings{next: now.Add(enumWarningInterval)}
	var valid []string
	for i := range field.Enum().Values().Len() {
		valid = append(valid, string(field.Enum().Values().Get(i).Name()))
	}
	const valueBytesMax = 64
	c.log.Warn("ignored an unknown enum value in a JSON request", zap.String("field", string(field.FullName())),
		zap.String("value", value[:min(len(value), valueBytesMax)]), zap.Strings("valid-values", valid),
		zap.Int("suppressed", w.suppressed))
}
