/** Checks the links between the pages of the manual. Each must lead to a file, and to a heading that exists. */
import assert from 'node:assert/strict'
import { existsSync, readFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { test } from 'node:test'
import { repository } from '../architecture/sources.ts'
import { readPages } from './pages.testkit.ts'

const LINK = /\]\((?!https?:|mailto:)([^)#\s]*)(?:#([^)\s]*))?\)/g

/** The GitHub anchors of a page's headings: `## Does it work?` is `does-it-work`. */
function anchorsOf(page: string): readonly string[] {
  const headings = page.replaceAll(/^```[^]*?^```$/gm, '').matchAll(/^#+ (.+)$/gm)
  return [...headings].map(([, heading = '']) =>
    heading
      .toLowerCase()
      .replaceAll(/[^\p{L}\p{N}\s_-]/gu, '')
      .replaceAll(' ', '-'),
  )
}

/** Returns a page's broken links. */
function broken(root: string, path: string, text: string): readonly string[] {
  return [...text.matchAll(LINK)].flatMap(([link, file = '', anchor]) => {
    const target = file === '' ? join(root, path) : join(root, dirname(path), file)
    if (file !== '' && !existsSync(target)) return [`${path}: ${link}`]
    if (anchor === undefined || !target.endsWith('.md')) return []
    const page = file === '' ? text : readFileSync(target, 'utf8')
    return anchorsOf(page).includes(anchor) ? [] : [`${path}: ${link}`]
  })
}

test('every link of the manual leads somewhere', () => {
  const root = repository()
  const pages = readPages()
  assert.ok(pages.some(({ path }) => path.startsWith('docs/guides/')))
  assert.deepEqual(
    pages.flatMap(({ path, text }) => broken(root, path, text)),
    [],
  )
})

test('a link to a page or a heading that is gone is found', () => {
  const root = repository()
  const page =
    '# One thing\n[a](none.md) [b](#one-thing) [c](#two) [d](glossary.md) [e](glossary.md#none) [f](https://example.org/x)'
  assert.deepEqual(broken(root, 'docs/x.md', page), [
    'docs/x.md: ](none.md)',
    'docs/x.md: ](#two)',
    'docs/x.md: ](glossary.md#none)',
  ])
})

test('the table of contents, which is the site’s navigation, has every page', () => {
  const contents = readFileSync(join(repository(), 'docs/README.md'), 'utf8')
  const isListedByFolder = /^docs\/(?:README\.md|rules\/|reference\/api\/)/
  const missing = readPages().filter(
    ({ path }) => !isListedByFolder.test(path) && !contents.includes(`](${`../${path}`.replace('../docs/', '')})`),
  )
  assert.deepEqual(
    missing.map(({ path }) => path),
    [],
  )
})

test('no two rules have the same number', () => {
  const numbers = readPages().flatMap(({ text }) => text.match(/(?<=^- \*\*)[A-Z][A-Z\d-]+-\d+(?=\.\*\*)/gm) ?? [])
  assert.ok(numbers.length > 100)
  assert.deepEqual(
    numbers.filter((number, i) => numbers.indexOf(number) !== i),
    [],
  )
})
