package browser

import (
	"fmt"
	"testing"
)

func awaitText(t *testing.T, b *tab, selector, pattern string) {
	t.Helper()
	mustAwait(t, b, fmt.Sprintf(`new RegExp(%q).test(document.querySelector(%q)?.innerText)`, pattern, selector))
}

func awaitLongest(t *testing.T, b *tab, box, pattern string) {
	t.Helper()
	awaitText(t, b, "#steps [data-longest=true]", pattern)
	mustAwait(t, b, fmt.Sprintf(`document.querySelector("#map [data-longest=true]")?.dataset.stage === %q`, box))
}
