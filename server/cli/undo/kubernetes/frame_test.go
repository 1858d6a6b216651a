package kubernetes

import (
	"bytes"
	"compress/flate"
	"encoding/binary"
	"encoding/hex"
	"hash/crc32"
	"strings"
	"testing"

	"go.etcd.io/etcd/api/v3/mvccpb"
)

func frame(algorithm, body string) string {
	head := "\x00k8s" + algorithm
	sum := crc32.Checksum([]byte(head+body), crc32.MakeTable(crc32.Castagnoli))
	return string(binary.LittleEndian.AppendUint32([]byte(head), sum)) + body
}

func deflated(length int, value string) string {
	body := bytes.NewBuffer(binary.AppendUvarint(nil, uint64(length)))
	w, _ := flate.NewWriter(body, flate.BestSpeed) // the level is valid, and a buffer cannot fail
	_, _ = w.Write([]byte(value))
	_ = w.Close()
	return body.String()
}

func compressed(value string) string { return frame("\x01", deflated(len(value), value)) }

// compressed returns the keys as an API server stores them that compresses everything.
func (k keys) compressed() keys {
	all := keys{"clusterroles/admin": compressed(stored("admin"))}
	for key, value := range k {
		all[key] = value
		if !strings.HasPrefix(value, encryptedMagic) {
			all[key] = compressed(value)
		}
	}
	return all
}

func verdictOfWrite(t *testing.T, past, now keys, key, value string) (verdict Verdict) {
	write := Write{Target: &mvccpb.KeyValue{Key: []byte("/registry/" + key), Value: []byte(value)}}
	for _, note := range CheckWrites(past.state(t).survey, now.state(t).survey, []Write{write}, false) {
		verdict = note.Verdict
	}
	return verdict
}

// The encoder of k8s.io/apiserver v0.38.0 wrote these frames.
func TestTheAPIServersOwnFramesAreRead(t *testing.T) {
	for _, text := range []string{
		"006b387301f92b511c13001300ecff7b2261706956657273696f6e223a227631227d010000ffff",
		"006b38730065f828ac7b2261706956657273696f6e223a227631227d",
	} {
		if value, err := hex.DecodeString(text); err != nil || string(unwrap(value)) != `{"apiVersion":"v1"}` {
			t.Errorf("%s: got %q, %v", text, unwrap(value), err)
		}
	}
}

func TestAnUnknownOrDamagedEncodingIsNeverSafe(t *testing.T) {
	object, live := stored("a"), keys{}.compressed()
	for _, value := range []string{object, compressed(object), frame("\x00", object)} {
		if got := verdictOfWrite(t, live, live, "pods/shop/a", value); got != "" {
			t.Errorf("%q: got %q", value, got)
		}
	}
	body := deflated(len(object), object)
	for name, value := range map[string]string{
		"CBOR":            "\xd9\xd9\xf7\xa1\x4aapiVersion\x42v1",
		"a new algorithm": frame("\x02", object),
		"a short header":  "\x00k8s\x01",
		"a bad checksum":  "\x00k8s\x00abcd" + object,
		"no length":       frame("\x01", ""),
		"a low length":    frame("\x01", deflated(len(object)-1, object)),
		"a high length":   frame("\x01", deflated(len(object)+1, object)),
		"a cut stream":    frame("\x01", body[:len(body)-1]),
		"trailing bytes":  frame("\x01", body+"x"),
		"too large":       compressed(withSpec("a", strings.Repeat("x", inflatedBytesMax))),
		"nested":          compressed(compressed(`{"apiVersion":"v1"}`)),
	} {
		if got := verdictOfWrite(t, live, live, "pods/shop/a", value); got != Lost {
			t.Errorf("%s: got %q", name, got)
		}
	}
}

func TestACompressedCustomResourceMustFitItsDefinition(t *testing.T) {
	defining := func(version string) keys {
		definition := `{"spec":{"versions":[{"name":"` + version + `"}]}}`
		return keys{definitions + "/carts.example.com": definition}.compressed()
	}
	for version, want := range map[string]Verdict{"v1alpha1": Lost, "v1": ""} {
		cart := compressed(`{"apiVersion":"example.com/` + version + `"}`)
		if got := verdictOfWrite(t, defining("v1alpha1"), defining("v1"), "example.com/carts/a", cart); got != want {
			t.Errorf("%s: got %q, want %q", version, got, want)
		}
	}
}

func TestOtherApplicationsTextPassesBesideAnAPIServerAtTheRoot(t *testing.T) {
	live := NewSurvey("/")
	for key, value := range map[string]string{
		"/pods/shop/a": stored("a"), "/secrets/shop/a": encryptedMagic + "aescbc:v1:a:", "/service/db/leader": "a",
	} {
		live.Add(&mvccpb.KeyValue{Key: []byte(key), Value: []byte(value)})
	}
	for key, c := range map[string]struct {
		value string
		lost  bool
	}{
		"/service/db/config":   {`{"ttl":30}`, false},
		"/deleted/a":           {"text", false},
		"/pods/shop/b":         {"text", true},
		"/secrets/shop/b":      {"text", true},
		"/example.com/carts/a": {"\xd9\xd9\xf7\xa0", true},
		"/example.com/carts/b": {"\x00new", true},
	} {
		write := Write{Target: &mvccpb.KeyValue{Key: []byte(key), Value: []byte(c.value)}}
		notes := CheckWrites(live, live, []Write{write}, false)
		if lost := len(notes) > 0 && notes[0].Verdict == Lost; lost != c.lost {
			t.Errorf("%s: got %v", key, notes)
		}
	}
}
