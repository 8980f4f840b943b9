// Keeps the parts of a page with data-live="seconds" current, by asking for the page again
// and putting its new parts in place, and shows the values of a chart under the pointer.
// All pages work without this script, but are then not updated.
'use strict';

const longest = 60; // seconds between two attempts while the broker does not answer

function isInUse(part) {
  const selection = document.getSelection();
  return part.contains(document.activeElement) || part.querySelector('details[open]') || part.querySelector('.cursor:not([hidden])') ||
    (selection && !selection.isCollapsed && part.contains(selection.anchorNode));
}

// refresh replaces what has changed, but nothing that somebody is using.
async function refresh() {
  const answer = await fetch(location.href);
  if (answer.redirected) { // the login has ended
    location.reload();
    return;
  }
  if (!answer.ok && answer.status !== 404) throw new Error(answer.statusText);
  const page = new DOMParser().parseFromString(await answer.text(), 'text/html');
  for (const part of document.querySelectorAll('[data-live]')) {
    const next = page.getElementById(part.id);
    if (next && !isInUse(part) && next.outerHTML !== part.outerHTML) part.replaceWith(next);
  }
}

function keepCurrent() {
  const pauses = Array.from(document.querySelectorAll('[data-live]'), (part) => Number(part.dataset.live));
  if (pauses.length === 0) return;
  const usual = Math.min(...pauses);
  let pause = usual;
  const next = async () => {
    if (!document.hidden) {
      try {
        await refresh();
        pause = usual;
        document.body.classList.remove('stale');
      } catch {
        pause = Math.min(2 * pause, longest);
        document.body.classList.add('stale');
      }
    }
    setTimeout(next, pause * 1000);
  };
  setTimeout(next, pause * 1000);
}

// tell shows the values of a chart at a place between 0 and 1, or the latest ones.
function tell(figure, place) {
  const cursor = figure.querySelector('.cursor');
  cursor.hidden = place === null;
  if (place !== null) cursor.style.left = `${place * 100}%`;
  for (const value of figure.querySelectorAll('.value')) {
    const points = value.dataset.points.split(';');
    value.querySelector('b').textContent = points[Math.round((place === null ? 1 : place) * (points.length - 1))] || '–';
  }
}

document.addEventListener('pointermove', (event) => {
  const plot = event.target.closest && event.target.closest('.plot');
  for (const other of document.querySelectorAll('.cursor:not([hidden])')) {
    if (other.parentNode !== plot) tell(other.closest('figure'), null);
  }
  if (!plot) return;
  const box = plot.getBoundingClientRect();
  tell(plot.closest('figure'), Math.min(Math.max((event.clientX - box.left) / box.width, 0), 1));
});

document.addEventListener('keydown', (event) => {
  const search = document.querySelector('input[type=search]');
  if (event.key !== '/' || !search || event.ctrlKey || event.metaKey || event.altKey || event.target.matches('input, select, textarea')) return;
  event.preventDefault();
  search.focus();
  search.select();
});

// On a phone the bar may be longer than the screen.
const bar = document.querySelector('.top nav');
const current = bar && bar.querySelector('[aria-current]');
if (current) bar.scrollLeft = current.offsetLeft - (bar.clientWidth - current.offsetWidth) / 2 - bar.offsetLeft;

keepCurrent();
