// Returns the visible texts whose contrast with their background is below 4.5, by the formula of WCAG 2.
(() => {
  const parse = (/** @type {string} */ colour) => colour.match(/[\d.]+/g).map(Number);
  const luminance = (/** @type {number[]} */ rgb) => [0.2126, 0.7152, 0.0722].reduce((sum, weight, i) => {
    const c = rgb[i] / 255;
    return sum + weight * (c <= 0.04045 ? c / 12.92 : ((c + 0.055) / 1.055) ** 2.4);
  }, 0);
  const findBackground = (/** @type {Element} */ element) => {
    const colour = parse(getComputedStyle(element).backgroundColor);
    return colour[3] === 0 && element.parentElement ? findBackground(element.parentElement) : colour;
  };
  const faint = new Set();
  for (const element of document.querySelectorAll('body *')) {
    const hasText = Array.from(element.childNodes).some((n) => n.nodeType === Node.TEXT_NODE && n.data.trim());
    if (!element.checkVisibility() || element.disabled || !hasText && !element.placeholder) continue;
    const text = luminance(parse(getComputedStyle(element, hasText ? null : '::placeholder').color)) + 0.05;
    const back = luminance(findBackground(element)) + 0.05;
    const ratio = Math.max(text / back, back / text);
    if (ratio < 4.5) faint.add(`${element.nodeName}.${element.className}: ${ratio.toFixed(1)}`);
  }
  return [...faint];
})()
