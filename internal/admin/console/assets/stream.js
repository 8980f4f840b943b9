// Runs the forms with data-stream="id". Their response is a stream of rows for the table in the part with that id; see live.go.
//
// All markup comes from the broker's templates, which escape the texts of clients.
'use strict';

const keptRows = 500;
const longestSilence = 12; // seconds; the broker sends an update at least every 4
const noAnswer = 'The connection to the broker was lost.';

async function* readUpdates(answer) {
  const reader = answer.body.pipeThrough(new TextDecoderStream()).getReader();
  let rest = '';
  for (let chunk = await reader.read(); !chunk.done; chunk = await reader.read()) {
    const lines = (rest + chunk.value).split('\n');
    rest = lines.pop();
    for (const line of lines) yield JSON.parse(line);
  }
}

function addRows(body, rows) {
  body.insertAdjacentHTML('afterbegin', rows);
  while (body.rows.length > keptRows) body.lastChild.remove();
}

// follow shows the rows of a stream until it ends, and returns the text of its error, if there is one.
async function follow(form, part, connection) {
  const answer = await post(form, null, connection.signal);
  if (answer.redirected) location.reload(); // the login has ended
  if (!answer.ok || answer.redirected) return (await parsePage(answer)).error;
  showNote(part.querySelector('.status'), form.dataset.running, 'state ok');
  let silence;
  try {
    for await (const update of readUpdates(answer)) {
      clearTimeout(silence);
      silence = setTimeout(() => connection.abort(noAnswer), longestSilence * 1000);
      if (update.rows) addRows(part.querySelector('tbody'), update.rows);
      if (update.isLast) return update.error;
    }
  } finally {
    clearTimeout(silence);
  }
  return noAnswer;
}

let running = null; // the AbortController of this page's stream

async function runStream(form) {
  const part = document.getElementById(form.dataset.stream);
  const button = form.querySelector('button');
  const start = button.textContent;
  const connection = new AbortController();
  const ending = follow(form, part, connection); // it reads the inputs before they are disabled
  const inputs = form.querySelectorAll('input, select');
  running = connection;
  button.textContent = form.dataset.stop;
  for (const input of inputs) input.disabled = true;
  const error = await ending.catch(() => (connection.signal.reason === 'stopped' ? '' : noAnswer));
  running = null;
  button.textContent = start;
  for (const input of inputs) input.disabled = false;
  showNote(part.querySelector('.status'), error || 'Stopped.', error ? 'note bad' : 'state');
}

document.addEventListener('submit', (event) => {
  const form = event.target;
  if (!form.dataset.stream) return;
  event.preventDefault();
  if (running) running.abort('stopped');
  else runStream(form);
});

document.addEventListener('click', (event) => {
  if (event.target.matches('.stream .clear')) event.target.closest('.stream').querySelector('tbody').replaceChildren();
});

// A browser may keep a page that the user has left, with its connections.
window.addEventListener('pagehide', () => running?.abort('stopped'));

for (const button of document.querySelectorAll('[data-stream] button')) button.disabled = false;
