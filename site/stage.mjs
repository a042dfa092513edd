// Copies the manual to site/.pages, where VitePress finds its packages. The Markdown in the repository links to source
// files too, which become plain text, and llms.txt (https://llmstxt.org) lists each page's Markdown.
import { copyFileSync, mkdirSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { dirname, join, posix } from 'node:path'
import { allPages, navigation, readPage, ROOT, stagedPath } from './pages.mjs'

const STAGE = join(ROOT, 'site', '.pages')
const LINK = /(!?)\[([^\]]*)\]\((?!https?:|mailto:|#)([^)#\s]+)(#[^)\s]*)?\)/g

const COMMENT = /^<!--[^]*?-->\n/gm

function placeFor(path) {
  const place = join(STAGE, path)
  mkdirSync(dirname(place), { recursive: true })
  return place
}

const hasRule = (path, name) => /-\d+$/.test(name) && readPage(path).includes(`\n- **${name}.**`)

function stageLink(from, pages, [, imageMark, text, relative, anchor = '']) {
  const target = posix.join(posix.dirname(from), relative)
  // In the repository a link to a rule leads to its section, because only headings have anchors there.
  if (pages.includes(target)) return `[${text}](/${stagedPath(target)}${hasRule(target, text) ? `#${text}` : anchor})`
  if (statSync(join(ROOT, target)).isDirectory()) return text
  const served = imageMark === '' ? `files/${target.replaceAll(/(^|\/)\./g, '$1')}.txt` : `files/${target}`
  copyFileSync(join(ROOT, target), placeFor(`public/${served}`))
  return `${imageMark}[${text}](/${served})`
}

function llmsText() {
  const [, summary] = readPage('README.md').split('\n\n')
  const linesOf = ({ text, path, items }) => [`- [${text}](/markdown/${path})`, ...items.flatMap(linesOf)]
  const sections = navigation().map(({ text, items }) => `## ${text}\n\n${items.flatMap(linesOf).join('\n')}\n`)
  return ['# Skein\n', `> ${summary.replaceAll('\n', ' ')}\n`, ...sections].join('\n')
}

export function stage() {
  rmSync(STAGE, { recursive: true, force: true })
  const pages = allPages()
  for (const path of pages) {
    const markdown = readPage(path)
    const parts = markdown.split(/(^```[^]*?^```$)/m)
    const linked = parts.map((part, i) =>
      i % 2 === 1 ? part : part.replace(COMMENT, '').replace(LINK, (...link) => stageLink(path, pages, link)),
    )
    writeFileSync(placeFor(stagedPath(path)), linked.join(''))
    writeFileSync(placeFor(`public/markdown/${path}`), markdown)
  }
  writeFileSync(placeFor('public/llms.txt'), llmsText())
  copyFileSync(join(ROOT, 'web/console/icon.svg'), placeFor('public/icon.svg'))
}
