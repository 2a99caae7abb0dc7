// @ts-check
// `<cairn-live seconds="5">` refreshes the page while it is visible, and shows a button that turns this off.

import { text } from "./dom.js";
import { refresh } from "./navigation.js";

let isOn = true;

class Live extends HTMLElement {
  #timer = 0;

  connectedCallback() {
    const button = document.createElement("button");
    button.type = "button";
    button.className = "quiet small";
    button.textContent = text("live");
    button.ariaPressed = String(isOn);
    button.addEventListener("click", () => {
      isOn = !isOn;
      button.ariaPressed = String(isOn);
    });
    this.replaceChildren(button);
    this.toggleAttribute("data-permanent", true);
    this.#schedule();
  }

  disconnectedCallback() {
    clearTimeout(this.#timer);
  }

  #schedule() {
    this.#timer = setTimeout(() => this.#update(), Number(this.getAttribute("seconds")) * 1000);
  }

  async #update() {
    if (isOn && !document.hidden) await refresh();
    if (this.isConnected) this.#schedule();
  }
}

customElements.define("cairn-live", Live);
