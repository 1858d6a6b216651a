package browser

import (
	"bytes"
	"compress/flate"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"sluice/bench/process"
	"sluice/tests/testkit"
)

// storeMinutes adds a member's past minutes in the format of 0.11.0. fields returns further keys of a summary, or
// false for a gap.
func storeMinutes(t *testing.T, d *process.Daemon, from, to time.Time, fields func(time.Time) (string, bool)) {
	t.Helper()
	var detail bytes.Buffer
	deflate, _ := flate.NewWriter(&detail, flate.BestSpeed) // the level is valid
	_, err := io.WriteString(deflate, `{"seen_by":"m1","judged_at":"2020-01-01T00:00:00Z","findings":[],
		"advice":{"bottleneck":"disk","summary":"Stored advice.","evidence":[]},
		"members":[{"name":"m1","covered_s":60,"stages":[{"name":"persist","busy":0.5,"service_us":3800}]}],
		"mean_request":{"n":60,"mean_us":10000,"steps":[
			{"name":"forward","group":"peers","mean_us":3000,"members":["m1"]},
			{"name":"fsync","group":"persist","mean_us":4000,"members":["m1"]},
			{"name":"quorum","group":"peers","mean_us":3000,"members":["m1"]}]},
		"top":{"users":{"rows":[{"name":"CN=vault","writes":7}]},"hosts":{"rows":[]},"prefixes":{"rows":[]}}}`)
	testkit.Check(t, errors.Join(err, deflate.Close()))
	dir := filepath.Join(d.Dir, "member", "incidents")
	testkit.Check(t, os.MkdirAll(dir, 0o700))
	files := map[int][]byte{}
	for at := from; at.Before(to); at = at.Add(time.Minute) {
		more, recorded := fields(at)
		if !recorded {
			continue
		}
		summary := fmt.Appendf(nil, `{"at":%q,"covered_s":60,"writes":77,"p50_us":9000,"p99_us":30000%s}`,
			at.Format(time.RFC3339), more)
		rest := binary.BigEndian.AppendUint64(nil, uint64(at.Unix()))
		rest = binary.BigEndian.AppendUint32(rest, uint32(len(summary)))
		rest = slices.Concat(binary.BigEndian.AppendUint32(rest, uint32(detail.Len())), summary, detail.Bytes())
		day := 1 + int(at.Sub(from).Hours()/24) // a file has at most 1 MiB, and the member may have begun number 0
		files[day] = append(binary.BigEndian.AppendUint32(append(files[day], "\x00SH1"...), crc32.ChecksumIEEE(rest)),
			rest...)
	}
	for number, content := range files {
		write(t, filepath.Join(dir, fmt.Sprintf("%010d", number)), string(content))
	}
}

const (
	// noLiveFigures holds if nothing of the present can be seen, apart from the chart's axis of time.
	noLiveFigures = `["verdict", "health", "capacity", "cluster", "pulse"].every((id) => !byID(id).checkVisibility()) &&
		document.querySelectorAll("#map .flow:not([data-rate='0'])").length === 0`
	zoneName = "Asia/Kolkata"
)

// storedPage opens the page, in a zone far from UTC, on five days of history. Four days ago an incident of 179 minutes
// began, two days ago a gap of ten hours, and five hours ago an incident of one minute.
func storedPage(t *testing.T) (b *tab, d *process.Daemon, old time.Time) {
	t.Helper()
	needBrowser(t)
	d = testkit.StartMember(t)
	now := time.Now().UTC().Truncate(time.Minute)
	old = now.Add(-96 * time.Hour)
	storeMinutes(t, d, now.Add(-120*time.Hour), now.Add(-2*time.Minute), func(at time.Time) (string, bool) {
		switch age := now.Sub(at); {
		case age == 5*time.Hour:
			return `,"trouble":{"level":"bad","cause":"alarm","text":"The recent one.","client":"10.0.0.9"}`, true
		case !at.Before(old) && at.Sub(old) < 179*time.Minute:
			return `,"slow":1,"trouble":{"level":"warn","cause":"disk","text":"The old one."}`, true
		default:
			return "", age > 48*time.Hour || age <= 38*time.Hour
		}
	})
	return open(t, d.Client+"/pipeline", chromedp.Env("TZ="+zoneName)), d, old
}

func TestDayAndWeekOpenAnyStoredMinute(t *testing.T) {
	b, _, old := storedPage(t)
	local := old.In(time.FixedZone(zoneName, 5*3600+1800))
	click(t, b, `#ranges [data-range="24h"]`)
	awaitText(t, b, "#incidents", `1 min\s+The recent one.*Heaviest client: 10\.0\.0\.9`)
	check(t, b, "a day has hours as labels, and no older incident", `!/old one/.test(byID("incidents").innerText) &&
		[...document.querySelectorAll("#chart .time")].filter((e) => /^\d\d:00$/.test(e.textContent)).length >= 3`)
	click(t, b, `#ranges [data-range="168h"]`)
	awaitText(t, b, "#incidents", local.Format("Jan 2 15:04")+`, 3 h\s+The old one`)
	check(t, b, "a week has days as labels",
		`[...document.querySelectorAll("#chart .time")].filter((e) => /^\w+ \d+$/.test(e.textContent)).length >= 4`)

	eval[bool](t, b, `function point(type, kind) {
			const box = document.querySelector("#chart .band[data-kind=" + kind + "]").getBoundingClientRect();
			return byID("chart").dispatchEvent(new MouseEvent(type, { clientX: box.left + box.width / 2 }));
		}
		point("pointermove", "warn")`)
	awaitText(t, b, "#chart-readout", `\d\d:\d\d · p50 ~9 ms, p99 ~30 ms\. The old one`)
	eval[bool](t, b, `point("click", "gap")`)
	awaitText(t, b, "#chosen-text", `^The past minute of [\w ]+:\d\d\. Nothing can be shown: no member has a record`)
	check(t, b, "a gap has no figures", noLiveFigures+` && byID("advice").hidden && byID("chart-p50").innerText === "–" &&
		!/\d/.test(byID("map").textContent + byID("rate").innerText + byID("steps").innerText)`)

	click(t, b, `#incidents [data-kind=warn] button`)
	awaitText(t, b, "#minute-verdict", `^The old one`)
	awaitText(t, b, "#rate", `^77 requests a second$`)
	awaitText(t, b, "#minute-panel", `time per batch[^]*3\.8 ms[^]*User or certificate[^]*CN=vault`)
	awaitLongest(t, b, "peer", `^fsync`)
	check(t, b, "a minute has no live figures", noLiveFigures)
	b.as(t, look{"past-week", 1280, 900, false, "light"})
	click(t, b, "#later")
	next := local.Add(time.Minute).Format("Jan 2 15:04")
	awaitText(t, b, "#chosen-text", next+`\. As m1 saw it`)
	fragment := old.Add(time.Minute).Format("#at=2006-01-02T15:04Z")
	check(t, b, "the URL ends in "+fragment, fmt.Sprintf(`location.hash === %q`, fragment))
	testkit.Check(t, chromedp.Run(b.ctx, chromedp.Reload()))
	awaitText(t, b, "#chosen-text", next+`\. As m1 saw it`)
	awaitText(t, b, "#incidents [aria-current=true]", `The old one`)

	eval[bool](t, b, fmt.Sprintf(`byID("minute-input").value = %q;
		byID("minute-input").dispatchEvent(new Event("change"))`, local.Add(-7*time.Minute).Format("2006-01-02T15:04")))
	awaitText(t, b, "#chosen-text", local.Add(-7*time.Minute).Format("Jan 2 15:04")+`\. As m1 saw it`)
	awaitText(t, b, "#minute-verdict", `^This minute is not part of an incident`)
	eval[bool](t, b, `history.back(), true`)
	awaitText(t, b, "#minute-verdict", `^The old one`)
	click(t, b, "#present")
	check(t, b, "the present is back", `byID("verdict").checkVisibility() && !byID("chosen").checkVisibility()`)
}
