// Gives each row of the reference's tables of errors and warnings an anchor and a search result of its own.
const PAGE = 'docs/reference/errors.md'
const CODE = /^`([\w-]+)`$/

/** A markdown-it plugin. */
export function codeAnchors(markdown) {
  markdown.renderer.rules.tr_open = (tokens, at, _options, { relativePath }) => {
    const [, code] = (relativePath === PAGE && CODE.exec(tokens[at + 2].content)) || []
    // A code can be both an error and a warning.
    const isFirst = code !== undefined && tokens.findIndex(({ content }) => content === `\`${code}\``) === at + 2
    return isFirst ? `<tr id="${code}">` : '<tr>'
  }
}

export const withCodesAsSections = (html) => html.replaceAll(/<tr id="([^"]+)">/g, '<h6>$1 <a href="#$1"></a></h6>')
