/** Asks each page that Skein serves or writes for what it says to a browser that runs no scripts. */
import assert from 'node:assert/strict'
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { pageOf } from '../../src/lab/picture/page.ts'
import { repository } from '../architecture/sources.ts'

/** What stands in the body of a page, as somebody reads it whose browser runs nothing. */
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
  // The picture of a run is made when somebody asks for it. Its data are the only thing in it that matters here.
  const picture = pageOf({} as Parameters<typeof pageOf>[0], { script: 'let a', style: 'p {}' })
  for (const page of [...pages, picture]) assert.match(wordsOf(page), /^This page needs JavaScript/)
})
