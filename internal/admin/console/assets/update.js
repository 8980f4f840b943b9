// Keeps a page current, or says that it is not, and sends its forms without leaving it. Both turn the page into a new one from the
// broker, and keep the elements that they have in common, with their focus and their typed text.
//
// A page with data-live="seconds" on any element is fetched again at that interval.
'use strict';

const heartbeat = 2500; // milliseconds between two checks of the node
const heartbeatTimeout = 5000;
const pageTimeout = 30000;
const lateness = 10000; // after which a page says that it is old, even if its node answers
// What a refresh may not even remove: a form whose answer was lost, and a list in which rows are selected.
const unsent = 'form[data-unanswered], section:has(> table tbody :checked)';
const noNode = 'The node that serves it does not answer.';

let interval = 0; // milliseconds; 0 if the page is not live
let updatedAt = Date.now();
let askedAt = 0; // when a dialog last held back a refresh
let trouble = ''; // why the last attempt has failed
/** @type {?AbortController} */
let refreshing = null;
/** @type {?HTMLFormElement} The form of the last action, which a question may have followed. */
let begunIn = null;

/**
 * Returns what tells a node from its siblings. A question must not end up in the row of another object.
 * @param {Node} node
 * @returns {string}
 */
function identify(node) {
  if (node.nodeType !== Node.ELEMENT_NODE) return node.nodeName;
  const parts = [node.nodeName, node.getAttribute('id')]; // the property id of a form can be one of its fields
  if (!parts[1] && node.matches('tr, details, form')) {
    const fields = node.querySelectorAll('[type=hidden]:not([name^=seen_]), [type=checkbox]');
    parts.push((node.querySelector('form') ?? node).getAttribute('action'), ...Array.from(fields, (field) => field.value));
  }
  return parts.join('\n');
}

/**
 * Reports whether a refresh has to leave an element alone.
 * @param {Element} element
 * @returns {boolean}
 */
function isInUse(element) {
  if (element.matches(`#result, form[aria-busy], ${unsent}`)) return true;
  // The question in a closed dialog has to stay current. While one is open, the page is not refreshed at all.
  if (element.matches('form:not(dialog *):has(input:not([type=hidden]), select, textarea, #refusal)')) return true;
  const selection = document.getSelection();
  return !selection.isCollapsed && element.matches('tr, p, dd, h1, .payload') && selection.containsNode(element, true);
}

/**
 * Makes a node equal to another one.
 * @param {Node} node
 * @param {Node} next
 * @param {boolean} isRefresh
 */
function morph(node, next, isRefresh) {
  if (node.nodeType !== Node.ELEMENT_NODE) {
    if (node.nodeValue !== next.nodeValue) node.nodeValue = next.nodeValue;
    return;
  }
  if (node.matches('.stream, [data-stream]') || isRefresh && isInUse(node)) return;
  for (const name of new Set([...node.getAttributeNames(), ...next.getAttributeNames()])) {
    if (isRefresh && name === 'open') continue;
    if (!next.hasAttribute(name)) node.removeAttribute(name);
    else if (node.getAttribute(name) !== next.getAttribute(name)) node.setAttribute(name, next.getAttribute(name));
  }
  const unused = Map.groupBy(node.childNodes, identify);
  const pairs = Array.from(next.childNodes, (child) => [unused.get(identify(child))?.shift(), child]);
  for (const gone of [...unused.values()].flat()) {
    if (!isRefresh || !gone.matches?.(`${unsent}, :has(form[data-unanswered])`)) gone.remove();
  }
  let place = node.firstChild;
  for (const [kept, child] of pairs) {
    if (kept) morph(kept, child, isRefresh);
    if (kept === place) place = place.nextSibling;
    else node.insertBefore(kept ?? child, place);
  }
}

/** @returns {?HTMLDialogElement} */
function findDialog() {
  return document.querySelector('dialog[open]');
}

/** Makes the dialog modal that the broker has sent open. */
function raiseDialog() {
  const dialog = findDialog();
  dialog?.close();
  dialog?.showModal();
}

/**
 * @param {Document} page
 * @param {boolean} isRefresh
 */
function showPage(page, isRefresh) {
  findDialog()?.close();
  restoreFolds(page);
  morph(document.body, page.body, isRefresh);
  raiseDialog();
  readInterval();
  document.title = page.title;
  showValues();
  updatedAt = Date.now();
  trouble = '';
}

/**
 * @param {Response} answer
 * @returns {Promise<{page: Document, error: string|undefined}>} The error is that of an error page, or a response that is no page.
 */
async function parsePage(answer) {
  const text = await answer.text();
  const page = new DOMParser().parseFromString(text, 'text/html');
  const isPage = page.querySelector('main[data-url]');
  return { page: isPage && page, error: isPage ? page.querySelector('#error')?.textContent : `The response was ${answer.status} ${text.slice(0, 200)}` };
}

async function refresh() {
  const attempt = new AbortController();
  refreshing = attempt;
  try {
    const answer = await fetch(location.href, { signal: AbortSignal.any([attempt.signal, AbortSignal.timeout(pageTimeout)]) });
    if (answer.redirected) location.reload(); // the login has ended
    const { page, error } = await parsePage(answer);
    if (answer.redirected || attempt.signal.aborted || findDialog()) return;
    if (!page || error && answer.status !== 404) trouble = error;
    else showPage(page, true);
  } catch {
    if (!attempt.signal.aborted) trouble = noNode;
  } finally {
    refreshing = null;
    showAge();
  }
}

function showAge() {
  const age = Date.now() - updatedAt;
  const notice = document.getElementById('stale');
  notice.hidden = !interval || !trouble && (age < interval + lateness || Date.now() - askedAt < lateness);
  document.body.classList.toggle('stale', !notice.hidden);
  if (notice.hidden) return;
  const [cause, since] = notice.querySelectorAll('span');
  if (cause.textContent !== trouble) cause.textContent = trouble;
  since.textContent = age < 120000 ? `${Math.round(age / 1000)} s` : `${Math.round(age / 60000)} min`;
}

// A page can take long when other nodes are down, so a small request decides whether its own node is.
async function keepCurrent() {
  if (interval && !document.hidden) {
    try {
      await fetch(document.querySelector('link[rel=icon]').href, { method: 'HEAD', cache: 'no-store', signal: AbortSignal.timeout(heartbeatTimeout) });
      if (findDialog()) askedAt = Date.now();
      else if (!refreshing && (trouble || Date.now() - updatedAt > interval - heartbeat / 2)) refresh();
    } catch {
      trouble = noNode;
    }
    showAge();
  }
  setTimeout(keepCurrent, heartbeat);
}

function readInterval() {
  const intervals = Array.from(document.querySelectorAll('[data-live]'), (part) => 1000 * Number(part.dataset.live));
  interval = intervals.length ? Math.min(...intervals) : 0;
}

/**
 * @param {Element} part
 * @param {string} text
 * @param {string} kind
 */
function showNote(part, text, kind) {
  const note = document.createElement('p');
  note.className = kind;
  note.role = kind === 'note bad' ? 'alert' : 'status';
  note.textContent = text;
  part.replaceChildren(note);
}

/**
 * @param {HTMLFormElement} form
 * @param {?HTMLElement} button
 * @param {AbortSignal} [signal]
 * @returns {Promise<Response>}
 */
function post(form, button, signal) {
  const address = button?.getAttribute('formaction') ?? form.getAttribute('action');
  return fetch(address, { method: 'POST', body: new URLSearchParams(new FormData(form, button)), signal });
}

/**
 * Shows the response to a form under the address of its page, so that a reload and the Back button send nothing.
 * @param {HTMLFormElement} form
 * @param {?HTMLElement} button
 */
async function sendAction(form, button) {
  const result = document.getElementById('result');
  const status = form.closest('dialog') ? findStatus(form) : result; // a dialog covers the page
  form.ariaBusy = 'true';
  showNote(status, 'Waiting for the broker …', 'quiet');
  status.firstChild.role = null;
  try {
    const answer = await post(form, button);
    if (answer.redirected) { // the login has ended
      location.assign(answer.url);
      return;
    }
    const { page, error } = await parsePage(answer);
    if (!page || !page.querySelector('#result > *, #refusal, #question') && !(answer.ok && 'quiet' in form.dataset)) {
      form.dataset.unanswered = ''; // a proxy may have given up
      showNote(status, error, 'note bad');
      return;
    }
    refreshing?.abort();
    if (!form.closest('#question')) begunIn = form;
    showPage(page, false);
    if (answer.ok && !findDialog()) {
      begunIn?.reset();
      for (const box of document.querySelectorAll('table :checked')) box.checked = false;
    }
    const address = document.querySelector('main').dataset.url;
    if (address !== location.pathname + location.search) history.replaceState(null, '', address);
  } catch {
    form.dataset.unanswered = ''; // so that it keeps its nonce
    showNote(status, 'The connection to the broker was lost, and the action may have been done. Click again to get its result.', 'note bad');
  } finally {
    form.ariaBusy = null;
    const mistake = document.querySelector('[aria-invalid]') ?? document.getElementById('refusal');
    const hasLostFocus = !document.activeElement.closest('main') || !document.activeElement.checkVisibility();
    if (mistake || hasLostFocus && !findDialog()) (mistake ?? result).focus();
    else if (!findDialog()) result.scrollIntoView({ block: 'nearest' });
  }
}

/**
 * Returns the place above the buttons of a dialog's form.
 * @param {HTMLFormElement} form
 * @returns {Element}
 */
function findStatus(form) {
  if (!form.querySelector('.status')) form.querySelector('.answers').insertAdjacentHTML('beforebegin', '<div class="status"></div>');
  return form.querySelector('.status');
}

document.addEventListener('submit', (event) => {
  if (!event.target.querySelector('[name=from]') || event.target.dataset.stream || event.submitter?.formMethod === 'dialog') return;
  event.preventDefault();
  if (!event.target.ariaBusy) sendAction(event.target, event.submitter);
});

// The response may be so quick that the second click of a double click hits another button.
document.addEventListener('click', (event) => {
  if (event.detail > 1 && event.target.closest('form button')) event.preventDefault();
});

// A browser may restore a page from its memory when the user goes back.
window.addEventListener('pageshow', (event) => event.persisted && location.reload());

// Browsers from before 2026 may lack the commands of buttons.
if (!('commandForElement' in HTMLButtonElement.prototype)) {
  document.addEventListener('click', (event) => document.getElementById(event.target.getAttribute('commandfor'))?.showModal());
}

raiseDialog();
readInterval();
setTimeout(keepCurrent, heartbeat);
