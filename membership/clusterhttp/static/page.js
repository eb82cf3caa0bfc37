// The live page. It polls its node once a second and holds no stream open, because a browser
// has only six connections per host for all tabs. URLs are relative, so any prefix works.
// Everything from the node is untrusted, and is shown only as text.

const $ = id => document.getElementById(id);
const percent = share => (100 * share).toFixed(1) + ' %';
const states = { alive: 'alive', suspect: 'not responding', down: 'down', stopped: 'stopped', unheard: 'not seen yet' };

// color returns the color of the i-th member. The hues leave out red and amber, which mark
// failures, and neighbors also differ in lightness.
function color(i) {
  const round = Math.floor(i / 6), hue = [255, 155, 320, 205, 290, 130][i % 6] + 7 * (Math.floor(i / 18) % 4);
  return `oklch(${[0.58, 0.76, 0.48][(i + round) % 3]} 0.15 ${hue})`;
}
const alarms = { down: 'var(--down)', suspect: 'var(--suspect)' };
const colors = () => new Map(now.members.map((m, i) => [m.id, alarms[m.status] ?? color(i)]));

let now; // the last answer to /api/v1/state
let ring; // that to /api/v1/ring
let chosen; // the id of the node whose part of the ring is marked
let place; // the position of the key that was asked for
let seen = new Date();

async function ask(path, query) {
  const answer = await fetch(path + (query ? '?' + new URLSearchParams(query) : ''), { signal: AbortSignal.timeout(5000) });
  if (answer.status === 401) throw new Error('token');
  return answer.json();
}

// plain writes as escapes what would turn the direction of reading, or cannot be seen.
const plain = text => text.replace(/[\p{Cc}\p{Cf}\p{Zl}\p{Zp}]/gu, c => '\\u' + c.codePointAt(0).toString(16).padStart(4, '0'));

function say(element, text) {
  text = plain(text);
  if (element.textContent !== text) element.textContent = text;
}

// fill has a table say what rows do. What says it already stays as it is, and so do the
// focus and what was selected.
function fill(table, rows) {
  const body = table.tBodies[0];
  const keys = new Set(rows.map(row => row.key));
  for (const tr of [...body.rows]) {
    if (!keys.has(tr.key)) tr.remove();
  }
  rows.forEach((row, i) => {
    let tr = body.rows[i];
    if (tr?.key !== row.key) {
      tr = body.insertRow(i);
      tr.key = row.key;
    }
    if (tr.className !== (row.state ?? '')) tr.className = row.state ?? '';
    if (row.color) tr.style.setProperty('--member', row.color);
    row.cells.forEach((text, j) => {
      const td = tr.cells[j] ?? tr.insertCell();
      if (typeof text === 'number') text = String(text);
      const th = table.tHead.rows[0].cells[j];
      td.dataset.label = th.textContent;
      if (th.className) td.className = th.className;
      if (row.choose && j === 0) {
        let button = td.querySelector('button');
        if (!button) {
          button = document.createElement('button');
          button.type = 'button';
          button.addEventListener('click', () => choose(tr.key === chosen ? undefined : tr.key));
          td.replaceChildren(button);
        }
        button.setAttribute('aria-pressed', String(row.key === chosen));
        say(button, text);
      } else {
        say(td, text);
      }
    });
  });
  while (body.rows.length > rows.length) body.deleteRow(-1);
}

function show() {
  say($('node'), now.node);
  say($('ring'), now.ring || '(none)');
  headline(now.sentence, now.trouble);
  const colorOf = colors();
  $('sentence').dataset.worst = ['down', 'suspect'].find(s => now.members.some(m => m.status === s)) ?? '';
  fill($('legend'), now.members.map(m => ({
    key: m.id, state: m.status, choose: true, color: colorOf.get(m.id),
    cells: [m.id, m.status === 'alive' ? '' : states[m.status] ?? m.status, percent(m.share)],
  })));
  fill($('members'), now.members.map(m => ({
    key: m.id, state: m.status, choose: true, color: colorOf.get(m.id),
    cells: [m.id, states[m.status] ?? m.status, percent(m.share), m.weight, m.addr, m.zone ?? ''],
  })));
  $('members').classList.toggle('zoneless', !now.members.some(m => m.zone));
  fill($('links'), now.links.map(l => ({
    key: l.node, state: l.error ? 'down' : l.via ? 'suspect' : '',
    cells: [l.node, l.via ? 'relayed by ' + l.via : l.connected ? 'connected' : l.error || 'not connected',
      l.round_trip ? (l.round_trip / 1e6).toFixed(2) + ' ms' : '', l.queued, l.calls, l.addr],
  })));
  fill($('servers'), now.servers.map(s => ({ key: s.name, cells: [s.name, s.waiting, s.handled, s.failed, s.lost, s.crashes] })));
  $('hosted').hidden = now.entities.length === 0;
  fill($('entities'), now.entities.map(e => ({
    key: e.kind,
    cells: [e.kind + (e.draining ? ' (draining)' : ''), e.active, e.dormant, e.moving, e.moved_in, e.moved_out, e.merged, e.discarded, e.expired, e.conflicts, e.refused],
  })));
  const ids = now.members.map(m => m.id);
  if (ids.join('\n') !== [...$('ids').children].map(o => o.value).join('\n')) {
    $('ids').replaceChildren(...ids.map(id => Object.assign(document.createElement('option'), { value: id })));
  }
}

function headline(text, trouble) {
  say($('sentence'), text);
  $('sentence').classList.toggle('trouble', trouble);
  document.title = text;
}

const svg = name => document.createElementNS('http://www.w3.org/2000/svg', name);
const at = (position, radius) => {
  const angle = 2 * Math.PI * position / ring.circle - Math.PI / 2;
  return (radius * Math.cos(angle)).toFixed(4) + ' ' + (radius * Math.sin(angle)).toFixed(4);
};

// draw makes one path for each node, of all its arcs.
function draw() {
  const paths = ring.nodes.map(() => []);
  let from = 0;
  for (const [length, node] of ring.arcs) {
    const half = from + length / 2, to = from + length; // in two, for an arc cannot end where it began
    paths[node].push(`M${at(from, 95)}A95 95 0 0 1 ${at(half, 95)}A95 95 0 0 1 ${at(to, 95)}`);
    from = to;
  }
  $('circle').replaceChildren(...ring.nodes.map((id, i) => {
    const path = svg('path'), title = svg('title');
    path.setAttribute('d', paths[i].join(''));
    path.dataset.node = id;
    say(title, id);
    path.append(title);
    path.addEventListener('click', () => choose(id));
    return path;
  }), svg('line'), svg('text'));
  mark();
}

// mark shows on the ring who is chosen, who is away, and where the key is.
function mark() {
  const away = new Set(now.members.filter(m => m.status !== 'alive').map(m => m.id));
  const colorOf = colors();
  $('circle').querySelectorAll('path').forEach(path => {
    const id = path.dataset.node;
    path.style.stroke = colorOf.get(id) ?? '';
    path.classList.toggle('chosen', id === chosen);
    path.classList.toggle('away', away.has(id));
  });
  const line = $('circle').querySelector('line');
  if (place !== undefined && line) {
    const [x1, y1] = at(place, 78).split(' '), [x2, y2] = at(place, 109).split(' ');
    for (const [name, value] of Object.entries({ x1, y1, x2, y2 })) line.setAttribute(name, value);
  }
  const share = now.members.find(m => m.id === chosen)?.share;
  const count = ring.nodes.length + (ring.nodes.length === 1 ? ' node' : ' nodes');
  const text = $('circle').querySelector('text');
  if (text) say(text, share === undefined ? count : percent(share));
  $('circle').setAttribute('aria-label', `the ring of ${count}` + (share === undefined ? '' : `; ${chosen} owns ${percent(share)}`));
}

function choose(id) {
  chosen = id;
  show();
  if (ring) mark();
}

async function owners() {
  const key = $('key').value;
  if (!key) return;
  const answer = await ask('api/v1/owners', { key, n: 3 });
  if (key !== $('key').value) return; // typed on meanwhile
  if (answer.error) return say($('owners'), answer.error);
  place = answer.position;
  const [owner, ...copies] = answer.owners;
  say($('owners'), `${key} is at ${percent(place / ring.circle)} of the circle and belongs to ${owner}` +
    (copies.length ? `; next in its preference list: ${copies.join(', then ')}.` : '.'));
  choose(owner);
}

async function preview() {
  const what = $('what').value, who = $('who').value;
  const query = { [what]: who };
  if (what !== 'remove') query.weight = $('weight').value;
  const answer = await fetch('api/v1/plan?' + new URLSearchParams(query)).then(a => a.json());
  const flows = answer.flows ?? [];
  say($('moved'), answer.error ?? `${percent(answer.moved)} of all keys would move.`);
  $('flows').hidden = flows.length === 0;
  fill($('flows'), flows.map(f => ({ key: f.from + '\n' + f.to, cells: [f.from || '(nobody)', f.to || '(nobody)', percent(f.share)] })));
}

let last = ''; // ID of the newest event shown
async function history() {
  const past = await ask('api/v1/history', { after: last });
  last = past.last;
  const body = $('events').tBodies[0];
  for (const e of past.events.slice(-200)) {
    const tr = body.insertRow(0);
    tr.dataset.kind = e.kind;
    for (const text of [new Date(e.time).toLocaleString(), e.node ?? '', e.kind, e.meaning]) say(tr.insertCell(), text);
    if (body.rows.length > 200) body.deleteRow(-1);
  }
}

let asking = false;
async function refresh() {
  if (asking) return;
  asking = true;
  try {
    now = await ask('api/v1/state');
    seen = new Date();
    document.body.classList.remove('stale');
    show();
    if (ring?.fingerprint !== now.fingerprint) {
      ring = await ask('api/v1/ring');
      draw();
      await owners();
    }
    mark();
    await history();
  } catch (error) {
    document.body.classList.add('stale');
    headline(error.message === 'token' ? 'The node rejected the token: open this page again with ?token=TOKEN.'
      : `No response from this node since ${seen.toLocaleTimeString()}. Retrying.`, true);
  }
  asking = false;
}

const quietly = work => event => {
  event.preventDefault();
  work().catch(() => {}); // the headline says that the node does not answer
};
$('ask').addEventListener('submit', quietly(owners));
$('key').addEventListener('input', quietly(owners));
$('plan').addEventListener('submit', quietly(preview));
$('what').addEventListener('change', () => { $('heavy').hidden = $('what').value === 'remove'; });
for (const id of ['wheel', 'whatif', 'happened']) $(id).hidden = false;
document.body.classList.add('live');
document.addEventListener('visibilitychange', refresh); // timers are slow in a hidden tab
refresh();
setInterval(refresh, 1000);
