// Keeps the overview up to date. The server renders and escapes all HTML.
'use strict';

const byId = id => document.getElementById(id);
const colour = name => () => getComputedStyle(document.documentElement).getPropertyValue('--' + name);

const box = byId('chart');
const labels = box.dataset.labels.split(',');
const size = () => ({width: box.clientWidth, height: 180});
const axis = {stroke: colour('soft'), grid: {stroke: colour('line'), width: 1}, ticks: {show: false}};
const compact = new Intl.NumberFormat(document.documentElement.lang, {notation: 'compact'});
const chart = new uPlot({
  ...size(),
  cursor: {drag: {x: false}, y: false},
  scales: {y: {range: (_, least, most) => [0, Math.max(most * 1.1, 10)]}},
  axes: [
    {...axis, size: 24, space: 70, values: '{HH}:{mm}', grid: {show: false}},
    {...axis, size: 44, values: (_, all) => all.map(compact.format)},
  ],
  series: [
    {label: labels[0], value: '{HH}:{mm}'},
    ...['ran', 'prevented', 'deferred', 'failed'].map((name, i) =>
      ({label: labels[i + 1], stroke: colour(name), width: 2, points: {show: false}})),
  ],
}, labels.map(() => []), box);
new ResizeObserver(() => chart.setSize(size())).observe(box);

// replace keeps the focus on the same link, and leaves a part alone while its text is selected.
function replace(part, html) {
  const selection = getSelection();
  if (part.shown === html || !selection.isCollapsed && part.contains(selection.anchorNode)) return;
  const focused = part.contains(document.activeElement) && document.activeElement.href;
  part.innerHTML = part.shown = html;
  [...part.querySelectorAll('a')].find(a => a.href === focused)?.focus({preventScroll: true});
}

// A hidden tab costs the store nothing.
let events;
function connect() {
  events?.close();
  if (document.hidden) return;
  events = new EventSource('events?lang=' + document.documentElement.lang);
  events.onerror = () => {
    byId('offline').hidden = false;
    if (events.readyState === EventSource.CLOSED) setTimeout(connect, 5000);
  };
  events.onmessage = message => {
    const update = JSON.parse(message.data);
    byId('offline').hidden = true;
    for (const [id, html] of Object.entries(update.parts)) replace(byId(id), html);
    if (update.chart) chart.setData(update.chart);
  };
}
document.addEventListener('visibilitychange', connect);
connect();
