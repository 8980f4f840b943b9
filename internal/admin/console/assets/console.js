// Keeps the parts of a page with data-live="seconds" current, by asking for the page again
// and putting its new parts in place, and shows the values of a chart under the pointer.
// All pages work without this script, but are then not updated.
'use strict';

const longest = 60; // seconds between two attempts while the broker does not answer

function isInUse(part) {
  const selection = document.getSelection();
  const hasFocus = part.contains(document.activeElement) && !document.activeElement.matches('[data-fold] > summary');
  return hasFocus || part.querySelector('details[open]:not([data-fold]), input:checked, .cursor:not([hidden])') ||
    (selection && !selection.isCollapsed && part.contains(selection.anchorNode));
}

// restoreFolds opens or closes the lists with data-fold as the user last left them in this tab.
function restoreFolds(root) {
  for (const fold of root.querySelectorAll('[data-fold]')) {
    const state = sessionStorage.getItem(fold.id);
    if (state) fold.open = state === 'open';
  }
}

document.addEventListener('click', (event) => {
  if (!event.target.matches('[data-fold] > summary')) return;
  const fold = event.target.parentNode;
  sessionStorage.setItem(fold.id, fold.open ? 'closed' : 'open'); // the browser toggles it after this event
});

document.addEventListener('change', (event) => {
  if (event.target.id !== 'select-all') return;
  for (const box of event.target.closest('table').querySelectorAll('tbody input[type=checkbox]')) box.checked = event.target.checked;
});

// refresh replaces what has changed, but nothing that somebody is using.
async function refresh() {
  const answer = await fetch(location.href);
  if (answer.redirected) { // the login has ended
    location.reload();
    return;
  }
  if (!answer.ok && answer.status !== 404) throw new Error(answer.statusText);
  const page = new DOMParser().parseFromString(await answer.text(), 'text/html');
  const focused = document.activeElement;
  restoreFolds(page);
  for (const part of document.querySelectorAll('[data-live]')) {
    const next = page.getElementById(part.id);
    if (next && !isInUse(part) && next.outerHTML !== part.outerHTML) part.replaceWith(next);
  }
  if (!focused.isConnected) document.getElementById(focused.id)?.focus({ preventScroll: true });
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

// showValues shows the time and the values of a chart at a place between 0 and 1, or the latest values for null.
function showValues(figure, place) {
  const cursor = figure.querySelector('.cursor');
  const when = figure.querySelector('.when');
  cursor.hidden = place === null;
  when.textContent = '';
  for (const value of figure.querySelectorAll('.value')) {
    const number = value.querySelector('b');
    if (place === null) {
      number.textContent = value.dataset.now;
      continue;
    }
    const points = value.dataset.points.split(';');
    const i = Math.round(place * (points.length - 1));
    const { start, step } = figure.closest('.charts').dataset;
    number.textContent = points[i] || '–';
    when.textContent = `${new Date(Number(start) + i * Number(step)).toISOString().slice(11, 19)} UTC`;
    cursor.style.left = `${100 * i / (points.length - 1)}%`;
  }
}

document.addEventListener('pointermove', (event) => {
  const plot = event.target.closest && event.target.closest('.plot');
  for (const other of document.querySelectorAll('.cursor:not([hidden])')) {
    if (other.parentNode !== plot) showValues(other.closest('figure'), null);
  }
  if (!plot) return;
  const box = plot.getBoundingClientRect();
  showValues(plot.closest('figure'), Math.min(Math.max((event.clientX - box.left) / box.width, 0), 1));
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

restoreFolds(document);
keepCurrent();
