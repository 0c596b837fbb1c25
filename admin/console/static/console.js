// Keeps the overview and the list of keys up to date, and handles the selection of rows. The server renders and
// escapes all HTML.
'use strict';

const byId = id => document.getElementById(id);
const source = document.currentScript.dataset.events;

// replace keeps the focus on the same link or checkbox. It leaves a part alone during a click, which would be lost, and
// while its text is selected. Selected rows pause all updates except errors, so that a visitor acts on the rows that
// they saw.
function replace(part, html) {
  const text = getSelection();
  const inUse = part.querySelector(':active') || !text.isCollapsed && part.contains(text.anchorNode);
  const paused = part.id !== 'failure' && document.querySelector('.keys :checked');
  if (inUse || paused || part.shown === html) return;
  const identity = element => element.href ?? element.value;
  const focused = part.contains(document.activeElement) && identity(document.activeElement);
  part.innerHTML = part.shown = html;
  [...part.querySelectorAll('a, input')].find(element => identity(element) === focused)?.focus({preventScroll: true});
}

// showSelection counts the selected rows, and offers the actions that apply to at least one of them.
function showSelection(event) {
  const all = byId('all');
  if (!all) return;
  const rows = [...all.form.querySelectorAll('[data-actions]')];
  if (event.target === all) rows.forEach(row => row.checked = all.checked);
  const selected = rows.filter(row => row.checked);
  all.checked = selected.length === rows.length;
  all.indeterminate = selected.length > 0 && !all.checked;
  byId('selected').textContent = selected.length;
  for (const button of all.form.querySelectorAll('[name=action]')) {
    button.disabled = !selected.some(row => row.dataset.actions.split(' ').includes(button.value));
  }
}
addEventListener('change', showSelection);
addEventListener('reset', event => setTimeout(showSelection, 0, event)); // the event comes before the form is cleared

// readAt has, for each source of updates, the time at which its data was read. A source whose query hangs sends nothing,
// so the browser counts the seconds itself.
const stale = byId('stale');
const pageReadAt = performance.now() - 1000 * stale.dataset.age;
const readAt = new Map([['page', pageReadAt]]);
function showAge() {
  const age = (performance.now() - Math.min(...readAt.values())) / 1000;
  stale.hidden = age < Number(stale.dataset.limit);
  stale.querySelector('span').textContent = Math.floor(age);
}
setInterval(showAge, 1000);

// A hidden tab costs the store nothing.
let events;
let offlineTimer;
function connect() {
  events?.close();
  if (document.hidden) return;
  events = new EventSource(source);
  events.onerror = () => {
    offlineTimer ??= setTimeout(() => byId('offline').hidden = false, 6000); // a stream that just ends resumes sooner
    if (events.readyState === EventSource.CLOSED) setTimeout(connect, 5000);
  };
  events.onmessage = message => {
    const update = JSON.parse(message.data);
    clearTimeout(offlineTimer);
    offlineTimer = undefined;
    byId('offline').hidden = true;
    readAt.delete('page');
    const earlier = readAt.get(update.source) ?? pageReadAt;
    readAt.set(update.source, update.failed ? earlier : performance.now() - 1000 * update.age);
    showAge();
    for (const [id, html] of Object.entries(update.parts)) replace(byId(id), html);
    if (update.chart) document.dispatchEvent(new CustomEvent('chart', {detail: update}));
  };
}
document.addEventListener('visibilitychange', connect);
addEventListener('pageshow', connect);
addEventListener('pagehide', () => events?.close());
