/** Tests how `npm run bench -- performance --write` updates docs/performance.md and the README. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { markdownOf, updatePage, type Block } from '../../bench/performance/page.ts'
import { updateReadme } from '../../bench/performance/readme.ts'

const PAGE = readFileSync(new URL('../../../docs/performance.md', import.meta.url), 'utf8')
const README = readFileSync(new URL('../../../README.md', import.meta.url), 'utf8')
const ORDER = ['first', 'second'] as const

function block(name: string, rate: string, othersPercent: number): Block {
  const peers = [`${name}-peer 1.0`]
  const table = [
    ['load', 'Skein'],
    ['puts', rate],
  ]
  const markdown = markdownOf(name, { peers, about: 'The load.', table })
  return { name, peers, rounds: 5, othersPercent, cpu: `CPU ${rate}`, markdown }
}

test('rerunning a section replaces it, keeps the others and restates the setup', () => {
  const [stale, first, second] = [block('first', '1', 90), block('first', '2', 1), block('second', '3', 4)]
  const page = [second, stale, first].reduce((text, one) => updatePage(text, [one], ORDER), PAGE)
  assert.equal(page, updatePage(PAGE, [first, second], ORDER))
  assert.ok(page.includes(`${first.markdown}\n`) && page.includes(`${second.markdown}\n`))
  assert.match(page, /at most 4 % [^]*first-peer 1\.0, second-peer 1\.0\./)
  assert.match(page, /\(CPU 2 for first; CPU 3 for second\)/)
  assert.ok(page.startsWith(PAGE.slice(0, PAGE.indexOf('<!--'))))
  assert.ok(page.endsWith(PAGE.slice(PAGE.lastIndexOf('<!--'))))
})

test('a page without the markers is rejected', () => {
  assert.throws(() => updatePage('# Performance\n', [], ORDER), /lacks/)
})

test('the README has the figures of the generated page', () => {
  assert.equal(updateReadme(README, PAGE), README)
})

test('a new measurement reaches the README, and a missing one is refused', () => {
  const remeasured = PAGE.replace(/^\| lone puts .*/m, '| lone puts | 1 | 2 | 0.50 |')
  assert.match(updateReadme(README, remeasured), /^\| Lone puts a second +\| 1 +\| SQLite: 2 +\|$/m)
  assert.throws(() => updateReadme(README, PAGE.replace(/^\| lone puts .*\n/m, '')), /"lone puts" was not measured/)
})
