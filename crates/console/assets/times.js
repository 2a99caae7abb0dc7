// @ts-check
// Shows each `<time>` in the browser's time zone. The server's text, in UTC, becomes the tooltip.

function localize() {
  for (const element of document.querySelectorAll("time[datetime]:not([title])")) {
    const time = new Date(element.getAttribute("datetime") ?? "");
    const shifted = new Date(time.getTime() - time.getTimezoneOffset() * 60_000);
    if (Number.isNaN(shifted.getTime())) continue;
    element.setAttribute("title", element.textContent ?? "");
    element.textContent = shifted.toISOString().replace("T", " ").slice(0, -".000Z".length);
  }
}

new MutationObserver(localize).observe(document.body, { childList: true, subtree: true });
localize();
