package tracer

import (
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"reflect"
	"testing"
	"time"

	"sluice/tracing"
)

// fillRandomly sets the exported fields below v, so that a field which the compact form lacks is noticed.
func fillRandomly(v reflect.Value, random *rand.Rand) {
	if !v.CanSet() || v.Kind() != reflect.Struct && random.IntN(5) == 0 {
		return
	}
	switch v.Kind() {
	case reflect.Struct:
		for i := range v.NumField() {
			fillRandomly(v.Field(i), random)
		}
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		fillRandomly(v.Elem(), random)
	case reflect.Slice:
		n := 1 + random.IntN(4)
		v.Set(reflect.MakeSlice(v.Type(), n, n))
		for i := range n {
			fillRandomly(v.Index(i), random)
		}
	case reflect.Map:
		v.Set(reflect.ValueOf(map[uint64]int64{random.Uint64(): random.Int64(), 1: 0}))
	case reflect.String:
		v.SetString([]string{VerdictCPU, "défrag"}[random.IntN(2)])
	case reflect.Bool:
		v.SetBool(true)
	case reflect.Float64:
		v.SetFloat(float64(random.Float32()))
	case reflect.Int64:
		v.SetInt(int64(random.Uint64()) >> random.IntN(64))
	default:
		v.SetUint(random.Uint64() >> random.IntN(64))
	}
}

func randomResponse(seed uint64) wireAnswers {
	random := rand.New(rand.NewPCG(seed, 0))
	w := wireAnswers{List: make([]wireStory, 3), rest: time.Duration(seed)}
	for i := range w.List {
		fillRandomly(reflect.ValueOf(&w.List[i]).Elem(), random)
	}
	w.List = append(w.List, w.List[0])
	return w
}

func TestCompactResponseKeepsEveryField(t *testing.T) {
	for seed := range uint64(300) {
		sent, want := randomResponse(seed), randomResponse(seed)
		got, err := decodeAnswers(encodeCompact(&sent), len(want.List))
		if err != nil || !reflect.DeepEqual(got, want) || !reflect.DeepEqual(sent, want) {
			t.Fatalf("seed %d: %v\ngot  %+v\nwant %+v", seed, err, got, want)
		}
	}
}

func TestDamagedCompactResponseIsRefused(t *testing.T) {
	w := randomResponse(1)
	body := encodeCompact(&w)
	for i := range body {
		if _, err := decodeAnswers(body[:i], len(w.List)); !errors.Is(err, ErrKeep) {
			t.Errorf("the first %d of %d bytes: %v", i, len(body), err)
		}
		body[i] ^= 0x55
		got, err := decodeAnswers(body, len(w.List))
		if err == nil && len(got.List) != len(w.List) || err != nil && !errors.Is(err, ErrKeep) {
			t.Errorf("byte %d is changed: %d stories, %v", i, len(got.List), err)
		}
		body[i] ^= 0x55
	}
}

func TestCompactResponseOfAThrottledMemberIsATenthOfItsJSON(t *testing.T) {
	cluster := newMembers(t, nil)
	peer := cluster.tracers[leading-1]
	var questions []question
	for i := range uint64(lowBatch) {
		cluster.write(i+1, 3*time.Second)
		questions = append(questions, question{Term: 3, Index: i + 1, Took: int64(3 * time.Second)})
	}
	for i, now := int64(0), tracing.Clock(); i < 30; i++ {
		from := now + i*int64(pulseEvery)
		peer.stalls.stalls = append(peer.stalls.stalls, stall{from, from + int64(pulseEvery), 9e7, 9e7, VerdictThrottled})
	}
	query, err := wireQuestions{}.encode(questions)
	if err != nil {
		t.Fatal(err)
	}
	body, err := peer.Answer(query)
	if err != nil {
		t.Fatal(err)
	}
	response, err := decodeAnswers(body, len(questions))
	if err != nil {
		t.Fatal(err)
	}
	if plain, err := json.Marshal(response); err != nil || 10*len(body) > len(plain) {
		t.Errorf("%d bytes, and %d as JSON: %v", len(body), len(plain), err)
	}
}

func TestQuestionsThatAPeerHasSplitAreAllRead(t *testing.T) {
	body := fmt.Appendf(nil, `{"v":1,"compact":%d,"ask":[{"i":1}],"more":[{"i":2}]}`, compactVersion)
	_, list, err := decodeQuestions(body)
	if err != nil || len(list) != 2 || list[1].Index != 2 {
		t.Errorf("got %+v, %v, want both questions", list, err)
	}
}
