package event

import (
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"
)

func TestEventIsRecordedAtAnyLogLevelAndNeverLogged(t *testing.T) {
	for level, want := range map[zapcore.Level]string{zap.InfoLevel: `{"msg":"done"}`, zap.ErrorLevel: ""} {
		var out strings.Builder
		var events Log
		encoder := zapcore.NewJSONEncoder(zapcore.EncoderConfig{MessageKey: "msg"})
		log := events.Tap(zap.New(zapcore.NewCore(encoder, zapcore.AddSync(&out), level)))
		log.With().Named("worker").Info("done", Field(Job, "Job %d is done.", 1))
		got := events.Recent(time.Minute)
		if strings.TrimSpace(out.String()) != want || len(got) != 1 || got[0].Text != "Job 1 is done." {
			t.Errorf("at %v, the log has %q and the events are %v", level, out.String(), got)
		}
	}
}

func TestFullLogKeepsTheRareEvents(t *testing.T) {
	var events Log
	events.Add(New(Election, "elected"))
	for i := range 3 * keptMax {
		events.Add(New(Job, "%d", i))
	}
	got := events.Recent(time.Minute)
	if len(got) != keptMax || got[0].Kind != Election || got[keptMax-1].Text != "191" {
		t.Errorf("got %v", got)
	}
}

func TestUnusualWarningsBecomeEventsWithoutTheirData(t *testing.T) {
	var events Log
	log := events.Tap(zap.NewNop())
	for range 3 {
		log.Warn("cannot write", zap.String("key", "/secret"), zap.String("remote-addr", "10.0.0.9:1234"),
			zap.Error(&os.PathError{Op: "write", Path: "/secret", Err: syscall.EROFS}))
	}
	log.Warn("slow request")
	log.Named("raft").Warn("stepped down in term 7")
	log.Info("serving")
	got := events.Recent(time.Minute)
	if want := "{member} logged: cannot write (from 10.0.0.9, read-only file system)."; len(got) != 1 || got[0].Text != want {
		t.Errorf("got %+v, want %s", got, want)
	}
}
