package settings

import (
	"errors"
	"strconv"
	"strings"
	"testing"
	"time"

	"sluice/tests/testkit/bubble"
	"sluice/tests/testkit/wait"
)

// numbers returns a registry with a, b and keep, which start at 5. Lowering keep needs a confirmation.
func numbers() *Registry {
	number := func(name string) Setting {
		n := int64(5)
		return Number(name, Count, 0, 9, "", func() int64 { return n }, func(to int64) { n = to })
	}
	r := New(Config{})
	r.Add(number("a"), number("b"), number("keep").Guarded(func(value string) string {
		if n, _ := strconv.Atoi(value); n < 5 {
			return "deletes backups"
		}
		return ""
	}))
	return r
}

func requestOf(pairs string, d time.Duration) (req Request) {
	for pair := range strings.FieldsSeq(pairs) {
		name, value, _ := strings.Cut(pair, "=")
		req.Changes = append(req.Changes, Change{name, value})
	}
	req.For, req.By = d, "test"
	return req
}

func applyFor(t *testing.T, r *Registry, pairs string, d time.Duration) {
	t.Helper()
	if _, err := r.Apply(requestOf(pairs, d)); err != nil {
		t.Fatal(err)
	}
}

func wantAfter(t *testing.T, r *Registry, d time.Duration, want string) {
	t.Helper()
	wait.Advance(d)
	a, _ := r.Get("a")
	b, _ := r.Get("b")
	if a+b != want {
		t.Errorf("a and b are %s and %s, want %s", a, b, want)
	}
}

func TestTemporaryChangesEndTogether(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		r, seen := numbers(), 0
		r.Observe(func() { seen++ })
		applyFor(t, r, "a=1 b=2", time.Minute)
		if v := r.List()[0]; v.Then != "5" || time.Until(*v.Until) != time.Minute || v.Origin != FromChange {
			t.Errorf("during the change: %+v", v)
		}
		wantAfter(t, r, 59*time.Second, "12")
		wantAfter(t, r, time.Second, "55")
		if v := r.List()[0]; v.Until != nil || v.Origin != FromDefault || seen != 2 {
			t.Errorf("after the change: %+v, with %d notifications", v, seen)
		}
	})
}

func TestALaterChangeReplacesTheEndOfATemporaryOne(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		r := numbers()
		applyFor(t, r, "a=1 b=1", time.Minute)
		applyFor(t, r, "a=2", time.Hour)
		wantAfter(t, r, time.Minute, "25")
		wantAfter(t, r, time.Hour, "55")

		applyFor(t, r, "a=1 b=1", time.Minute)
		applyFor(t, r, "b=3", 0)
		wantAfter(t, r, time.Hour, "53")

		applyFor(t, r, "a=1", time.Minute)
		r.Close()
		wantAfter(t, r, time.Hour, "13")
	})
}

func TestHarmfulChangesNeedAConfirmationAndAreNeverTemporary(t *testing.T) {
	for _, c := range []struct {
		pairs     string
		lasts     time.Duration
		confirmed bool
		refusal   string
	}{
		{"a=1 keep=1", 0, false, "keep=1 deletes backups; add --yes"},
		{"a=1 keep=1", 0, true, ""},
		{"a=1 keep=9", 0, false, ""},
		{"a=1 keep=1", time.Minute, true, "keep cannot be changed with --for"},
		{"a=1 keep=9", time.Minute, true, "keep cannot be changed with --for"},
		{"a=1", ForMin - 1, false, "--for must be between"},
		{"a=1", ForMin, false, ""},
		{"a=1", ForMax, false, ""},
		{"a=1", ForMax + 1, false, "--for must be between"},
	} {
		r, req := numbers(), requestOf(c.pairs, c.lasts)
		req.Confirmed = c.confirmed
		verified := r.Verify(req)
		if a, _ := r.Get("a"); a != "5" {
			t.Errorf("%+v: Verify has made a change", c)
		}
		_, err := r.Apply(req)
		r.Close()
		a, _ := r.Get("a")
		refused := errors.Is(err, ErrInvalid) && strings.Contains(err.Error(), c.refusal) && a == "5" && verified != nil
		if c.refusal == "" && (err != nil || verified != nil || a != "1") || c.refusal != "" && !refused {
			t.Errorf("%+v: a is %s after the errors %v and %v", c, a, verified, err)
		}
	}
}
