import { basename } from 'node:path'
import { defineConfig } from 'vitepress'
import { navigation, routeOf } from '../pages.mjs'
import { codeAnchors, withCodesAsSections } from './error-codes.mjs'
import { ruleAnchors, withRulesAsSections } from './rules.mjs'

const sidebarItem = ({ text, path, items }) => ({
  text,
  link: routeOf(path),
  ...(items.length > 0 && { collapsed: true, items: items.map(sidebarItem) }),
})

/** As on GitHub, so that one link works in both places. */
const slugify = (heading) =>
  heading
    .toLowerCase()
    .replaceAll(/[^\p{L}\p{N}\s_-]/gu, '')
    .replaceAll(' ', '-')

/** A page is a Vue template, in which text such as `{{ … }}` or `<T>` would be code. */
function asPlainMarkdown(markdown) {
  const { fence, text, code_inline: inlineCode } = markdown.renderer.rules
  const escapeBraces =
    (rule) =>
    (...given) =>
      rule(...given).replaceAll('{{', '{<!---->{')
  markdown.renderer.rules.text = escapeBraces(text)
  markdown.renderer.rules.code_inline = escapeBraces(inlineCode)
  markdown.renderer.rules.fence = (tokens, at, ...rest) =>
    tokens[at].info === 'mermaid'
      ? `<MermaidDiagram source="${encodeURIComponent(tokens[at].content)}" />`
      : fence(tokens, at, ...rest)
}

/** VitePress sends these functions to the browser as text, so they can use nothing outside themselves. */
const miniSearch = {
  options: {
    // A rule's number is one term. So is a code such as no-leader, with a mark that keeps "no" from being its prefix.
    tokenize: (text) => [
      ...(text.match(/[\p{L}\p{N}]+(?:-\d+)?/gu) ?? []),
      ...(text.match(/[\p{L}\p{N}]+(?:-\p{L}[\p{L}\p{N}]*)+|[A-Z]+(?:_[A-Z]+)+/gu) ?? []).map((code) => `=${code}`),
    ],
    // "clocks" finds `trustClocks`.
    processTerm: (term) =>
      [...new Set([term, ...term.split(/(?<=\p{Ll})(?=\p{Lu})/u)])].map((one) => one.toLowerCase()),
  },
  searchOptions: {
    combineWith: 'AND',
    fuzzy: (term) => !/[\d=]/.test(term) && 0.2,
    boostDocument: (id, term, { title, titles }) => {
      const [, folder, page] = /([^/]*)\/([^/]*)\.html/.exec(id) ?? []
      const isCode = page === 'errors' && id.endsWith(`#${title}`)
      if (isCode && term.replace('=', '') === title.toLowerCase()) return term === title ? 12 : 100
      const isGuide = titles.length === 0 && ['docs', 'guides', 'operations'].includes(folder)
      return isGuide && page.split('-').includes(term) ? 10 : 1
    },
  },
}

/** A page is also found by the name of its file, such as "getting started". */
function searchedHtml(source, env, markdown) {
  const name = basename(env.relativePath, '.md').replaceAll('-', ' ')
  return withCodesAsSections(withRulesAsSections(markdown.render(source, env))).replace('</h1>', `</h1><p>${name}</p>`)
}

export default defineConfig({
  title: 'Skein',
  description: 'An embeddable distributed store for TypeScript',
  srcDir: '.pages',
  srcExclude: ['public/**'],
  head: [['link', { rel: 'icon', href: '/icon.svg' }]],
  // Those of servers that the reader runs.
  ignoreDeadLinks: [/^https?:\/\/(?:127\.0\.0\.1|localhost)/],
  markdown: {
    html: false,
    attrs: { disable: true },
    anchor: { slugify },
    config: (markdown) => markdown.use(asPlainMarkdown).use(ruleAnchors).use(codeAnchors),
  },
  vite: { build: { chunkSizeWarningLimit: 4_096 } },
  themeConfig: {
    logo: '/icon.svg',
    search: {
      provider: 'local',
      options: { miniSearch, _render: searchedHtml },
    },
    outline: [2, 3],
    sidebar: navigation().map(({ text, items }, i) => ({ text, collapsed: i > 1, items: items.map(sidebarItem) })),
  },
})
