package wire

import (
	"testing"

	"google.golang.org/protobuf/encoding/protowire"
)

func v2Entry(fields ...string) []byte {
	data := []byte{tagV2ID, 7}
	for i, text := range fields {
		data = protowire.AppendString(protowire.AppendTag(data, protowire.Number(i+2), protowire.BytesType), text)
	}
	return data
}

func TestV2EntriesAboutTheClusterAreTranslated(t *testing.T) {
	var r Request
	err := r.Decode(v2Entry("PUT", "/0/members/ab/attributes", `{"name":"m","clientURLs":["http://m"]}`))
	set := r.Other.GetClusterMemberAttrSet()
	if err != nil || r.ID != 7 || set.GetMember_ID() != 0xab || set.GetMemberAttributes().GetName() != "m" ||
		len(set.GetMemberAttributes().GetClientUrls()) != 1 {
		t.Errorf("attributes: %v, %v", r.Other, err)
	}
	err = r.Decode(v2Entry("PUT", "/0/version", "3.5.0"))
	if err != nil || r.Other.GetClusterVersionSet().GetVer() != "3.5.0" {
		t.Errorf("version: %v, %v", r.Other, err)
	}
	if err := r.Decode(v2Entry("PUT", "/1/key", "value")); err == nil {
		t.Errorf("a v2 key decodes as %+v", r)
	}
}
