// @ts-check
// <cairn-zone> names the browser's time zone. A field in the same label shows local time, and is submitted in UTC.

/** @param {number} milliseconds */
function fieldValue(milliseconds) {
  return new Date(milliseconds).toISOString().slice(0, -".000Z".length);
}

class Zone extends HTMLElement {
  connectedCallback() {
    this.textContent = Intl.DateTimeFormat().resolvedOptions().timeZone;
    const field = this.closest("label")?.querySelector("input");
    if (!field) return;
    const time = new Date(`${field.defaultValue}Z`);
    field.value = fieldValue(time.getTime() - time.getTimezoneOffset() * 60_000);
    const shown = field.value;
    field.form?.addEventListener("formdata", ({ formData }) => {
      // An hour repeats at the end of summer time, so an untouched value is not converted back.
      formData.set(field.name, field.value === shown ? field.defaultValue : fieldValue(Date.parse(field.value)));
    });
  }
}

customElements.define("cairn-zone", Zone);
