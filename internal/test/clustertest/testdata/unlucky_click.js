// Fills in the form of an action, refreshes the page, loses the answer, refreshes again, and clicks again. It returns the text of the result.
// It fails if a refresh has changed what the form sends.
async (action, typed) => {
  const values = new URLSearchParams(typed);
  const findButton = (form) => form.querySelector(`[formaction="${action}"]`) ?? (form.getAttribute('action') === action && form.querySelector('button:not([formaction])'));
  const isOther = (form) => [...form.querySelectorAll('[type=hidden]')].some((field) => values.has(field.name) && values.get(field.name) !== field.value);
  let form = [...document.forms].findLast((f) => findButton(f) && !isOther(f) && (f.getAttribute('id') !== 'selected' || values.has('client')));
  for (const [name, value] of values) {
    const field = [...form.elements].find((f) => f.name === name);
    if (field.type === 'checkbox') field.checked = true;
    else field.value = value;
  }
  form.closest('dialog')?.showModal();

  const read = () => new URLSearchParams(new FormData(form)).toString();
  const refreshAndCompare = async (before) => {
    await refresh();
    if (!form.isConnected || read() !== before) throw new Error(`a refresh has turned ${before} into ${read()}`);
  };
  if (form.matches('dialog *, :has(input:not([type=hidden]), select, textarea)')) await refreshAndCompare(read());

  const realFetch = window.fetch;
  for (;;) {
    const sent = read();
    window.fetch = async (address, options) => {
      const answer = await realFetch(address, options);
      if (options?.method === 'POST') throw new TypeError('the answer is lost');
      return answer;
    };
    await sendAction(form, findButton(form));
    window.fetch = realFetch;
    await refreshAndCompare(sent);
    await sendAction(form, findButton(form));
    form = document.querySelector('#question form');
    if (!form) return (document.querySelector('#refusal') ?? document.querySelector('#result')).innerText;
  }
}
