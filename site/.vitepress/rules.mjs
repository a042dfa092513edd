// Gives each numbered rule, such as `- **STEP-22.** …`, an anchor and a search result of its own.
const RULE = /^([A-Z][A-Z\d-]*-\d+)\.$/

/** A markdown-it plugin. */
export function ruleAnchors(markdown) {
  markdown.renderer.rules.strong_open = (tokens, at) => {
    const [, id] = RULE.exec(tokens[at + 1].content) ?? []
    return id === undefined ? '<strong>' : `<strong id="${id}">`
  }
}

/** VitePress's search indexes the sections between headings, so it is shown each rule as one. */
export const withRulesAsSections = (html) =>
  html.replaceAll(/<strong id="([^"]+)">.*?<\/strong>/g, '<h6>$1 <a href="#$1"></a></h6>')
