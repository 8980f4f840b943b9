// Shows the values of a chart under the pointer, and adds a few conveniences. All pages work without scripts, but are then not updated.
'use strict';

/**
 * Opens or closes the lists with data-fold as the user last left them in this tab.
 * @param {Document} root
 */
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

/** @type {?{figure: Element, place: number}} The chart under the pointer, and a place in it between 0 and 1. */
let pointed = null;

/** Shows the time and the values under the pointer, and the latest values of all other charts. */
function showValues() {
  for (const figure of document.querySelectorAll('.charts figure')) {
    const cursor = figure.querySelector('.cursor');
    const when = figure.querySelector('.when');
    cursor.hidden = figure !== pointed?.figure;
    when.textContent = '';
    for (const value of figure.querySelectorAll('.value')) {
      const number = value.querySelector('b');
      if (cursor.hidden) {
        if (number.textContent !== value.dataset.now) number.textContent = value.dataset.now;
        continue;
      }
      const points = value.dataset.points.split(';');
      const i = Math.round(pointed.place * (points.length - 1));
      const { start, step } = figure.closest('.charts').dataset;
      number.textContent = points[i] || '–';
      when.textContent = `${new Date(Number(start) + i * Number(step)).toISOString().slice(11, 19)} UTC`;
      cursor.style.left = `${100 * i / (points.length - 1)}%`;
    }
  }
}

for (const type of ['pointermove', 'pointercancel']) {
  document.addEventListener(type, (event) => {
    const plot = type === 'pointermove' && event.target.closest?.('.plot');
    if (!plot && !pointed) return;
    const box = plot && plot.getBoundingClientRect();
    pointed = plot ? { figure: plot.closest('figure'), place: Math.min(Math.max((event.clientX - box.left) / box.width, 0), 1) } : null;
    showValues();
  });
}

document.addEventListener('keydown', (event) => {
  const search = document.querySelector('input[type=search]');
  if (event.key !== '/' || !search || event.ctrlKey || event.metaKey || event.altKey || event.target.matches('input, select, textarea, dialog *')) return;
  event.preventDefault();
  search.focus();
  search.select();
});

// On a phone the bar may be longer than the screen.
const bar = document.querySelector('.top nav');
const current = bar && bar.querySelector('[aria-current]');
if (current) bar.scrollLeft = current.offsetLeft - (bar.clientWidth - current.offsetWidth) / 2 - bar.offsetLeft;

restoreFolds(document);
