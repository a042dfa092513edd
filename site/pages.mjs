// The manual's pages, and its navigation, which is the list in docs/README.md.
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { join, posix } from 'node:path'
import { fileURLToPath } from 'node:url'

export const ROOT = fileURLToPath(new URL('..', import.meta.url))
const CONTENTS = 'docs/README.md'
const PROJECT_PAGES = ['README.md', 'ARCHITECTURE.md', 'CHANGELOG.md', 'CONTRIBUTING.md', 'SECURITY.md']
/** The pages of these folders are listed below the page that introduces them. */
const FOLDER_OF_PAGE = { 'docs/rules/README.md': 'docs/rules', 'docs/reference/api.md': 'docs/reference/api' }

export const readPage = (path) => readFileSync(join(ROOT, path), 'utf8')

function pagesIn(folder) {
  const names = readdirSync(join(ROOT, folder), { recursive: true, encoding: 'utf8' })
  return names
    .filter((name) => name.endsWith('.md'))
    .map((name) => `${folder}/${name}`)
    .sort()
}

/** The manual, and the Markdown that it links to, such as an example's README. Paths are relative to the repository. */
export function allPages() {
  const pages = new Set([...PROJECT_PAGES, ...pagesIn('docs')])
  for (const path of pages)
    for (const [, link] of readPage(path).matchAll(/\]\((?!\w+:)([^)#\s]+\.md)[)#]/g))
      pages.add(posix.join(posix.dirname(path), link))
  return [...pages]
}

/** A README is its folder's index. */
export const stagedPath = (path) => path.replace(/(^|\/)README\.md$/, '$1index.md')
export const routeOf = (path) => `/${stagedPath(path).replace(/(index)?\.md$/, '')}`

export function navigation() {
  const itemOf = (text, path) => {
    if (!existsSync(join(ROOT, path))) throw new Error(`${CONTENTS} lists ${path}, which does not exist`)
    const below = path in FOLDER_OF_PAGE ? pagesIn(FOLDER_OF_PAGE[path]).filter((other) => other !== path) : []
    const titleOf = (other) =>
      /^# (?:Rules: )?(.+)/m.exec(readPage(other))[1].replace(/^./, (first) => first.toUpperCase())
    return { text, path, items: below.map((other) => itemOf(titleOf(other), other)) }
  }
  const [, ...sections] = readPage(CONTENTS).split(/^## /m)
  return sections.map((section) => ({
    text: section.slice(0, section.indexOf('\n')),
    items: Array.from(section.matchAll(/^- \[(.+?)\]\((.+?)\)/gm), ([, text, to]) =>
      itemOf(text, posix.join('docs', to)),
    ),
  }))
}
