// @ts-check
// <cairn-continue> submits its form, which starts the next step of a long task.

// Leaves time for a click on the link that stops the task, which each step replaces.
const PAUSE_MS = 400;

class Continue extends HTMLElement {
  connectedCallback() {
    const timer = setTimeout(() => {
      const isLeaving = document.documentElement.hasAttribute("data-loading");
      if (this.isConnected && !isLeaving) this.closest("form")?.requestSubmit();
    }, PAUSE_MS);
    this.closest("form")?.addEventListener("pointerdown", () => clearTimeout(timer));
  }
}

customElements.define("cairn-continue", Continue);
