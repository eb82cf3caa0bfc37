//go:build browser

package main

import (
	"testing"
	"time"
)

// The preview must show the replicas that each node gains and loses, and its warnings.
func TestBrowserPreviewsReplicas(t *testing.T) {
	nodes, _ := startRing(t, "--replicas", "2", "--zone", "east")
	b := open(t, browser(t), nodes[0].page, "light", 1366)
	b.until(agreed, 10*time.Second)
	preview := func(what, who, zone string) {
		t.Helper()
		evaluate[bool](b, `(() => {
			const $ = id => document.getElementById(id);
			[$('what').value, $('who').value, $('zone').value] = ['`+what+`', '`+who+`', '`+zone+`'];
			$('what').dispatchEvent(new Event('change'));
			$('plan').requestSubmit();
			return true;
		})()`)
	}
	const replicated, warning = `document.querySelector('#replicated').textContent`, `document.querySelector('#warning').textContent`

	// Alone in its zone, a node holds a replica of every key, although no key changes its first owner.
	preview("rezone", "fra-1", "west")
	b.until(`document.querySelector('#moved').textContent.startsWith('0.00 % of all keys would get another first owner')`, 30*time.Second)
	b.until(`/^With 2 replicas of each key, [1-9]/.test(`+replicated+`) && `+warning+` === ''`, 30*time.Second)
	b.until(column("replicas", 1)+`[0] === 'fra-1' && `+column("replicas", 2)+`.filter(Boolean).length === 1 && `+column("replicas", 3)+`.filter(Boolean).length === 2`, 30*time.Second)

	preview("insert", "constructor", "")
	b.until(warning+` === 'Warning: other members have a zone, but constructor would have none. Enter a zone.'`, 30*time.Second)
	b.until(column("replicas", 2)+`[0] === '100.0 %' && `+column("replicas", 3)+`[0] === ''`, 30*time.Second)
	b.picture("replicas.png")

	preview("insert", "lon-1", "east")
	b.until(column("replicas", 1)+`[0] === 'lon-1' && `+warning+` === ''`, 30*time.Second)

	preview("remove", "fra-1, ams-1", "")
	b.until(`/^Warning: [0-9.]+ % of all keys would keep none of their replicas. Change one node at a time.$/.test(`+warning+`)`, 30*time.Second)
	b.picture("no-survivor.png")

	preview("remove", "nobody", "")
	b.until(replicated+` === '' && `+warning+` === '' && document.querySelector('#recopied').hidden`, 30*time.Second)
}
