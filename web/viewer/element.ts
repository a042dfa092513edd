/** Makes an element with a text, or with other elements. Texts of the run are never parsed as HTML. */
export function element<Name extends keyof HTMLElementTagNameMap>(
  name: Name,
  text = '',
  inside: readonly Node[] = [],
): HTMLElementTagNameMap[Name] {
  const made = document.createElement(name)
  if (text !== '') made.textContent = text
  made.append(...inside)
  return made
}

/** Returns an element of the page's static markup, or throws. */
export function requireElement(selector: string): HTMLElement {
  return requireElementOf(selector, HTMLElement)
}

export function requireElementOf<Kind extends HTMLElement>(selector: string, kind: abstract new () => Kind): Kind {
  const found = document.querySelector(selector)
  if (!(found instanceof kind)) throw new Error(`the page has no ${selector}`)
  return found
}
