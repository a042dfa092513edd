/** Checks the text that each of Skein's pages shows without JavaScript. */
import assert from 'node:assert/strict'
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { pageOf } from '../../src/lab/visualization/html-page.ts'
import { repository } from '../architecture/sources.ts'

/** The visible body text of a page without JavaScript. */
function wordsOf(page: string): string {
  const body = page.slice(page.indexOf('<body>')).replaceAll(/<(?<element>script|style)\b.*?<\/\k<element>>/gs, '')
  return body
    .replaceAll(/<[^>]*>/g, '')
    .replaceAll(/\s+/g, ' ')
    .trim()
}

test('without JavaScript each page says that it needs it', () => {
  const built = join(repository(), 'dist')
  const files = readdirSync(built, { recursive: true, encoding: 'utf8' }).filter((file) => file.endsWith('.html'))
  assert.deepEqual(files.toSorted(), ['break/index.html', 'console/index.html', 'train/index.html'])
  const pages = files.map((file) => readFileSync(join(built, file), 'utf8'))
  // The simulation viewer's page is generated on demand, so build one here with empty data.
  const picture = pageOf({} as Parameters<typeof pageOf>[0], { script: 'let a', style: 'p {}' })
  for (const page of [...pages, picture]) assert.match(wordsOf(page), /^This page needs JavaScript/)
})
