/** Checks that every mutant still applies, and names a check or test that exists. */
import assert from 'node:assert/strict'
import { existsSync, readFileSync } from 'node:fs'
import { test } from 'node:test'
import { byFile, mutated, WORKER } from '../../src/cli/lab/mutants.ts'
import { mutantsTable } from '../../src/cli/lab/mutants-table.ts'
import { drawMixedWith, scenarioOf } from '../../src/lab/index.ts'
import { repository } from '../architecture/sources.ts'
import { MUTANTS } from './mutants.ts'

const ROOT = `${repository()}/`

/** A template with less text of its own would match the titles of other tests too. */
const MIN_TEMPLATE_CHARACTERS = 20

function definesTest(formatted: string, title: string): boolean {
  // The formatter moves a long title to its own line.
  const source = formatted.replaceAll(/([([])\s+/g, '$1')
  if (source.includes(`('${title}'`) || source.includes(`['${title}'`)) return true
  return [...source.matchAll(/\(`([^`]+)`,/g)].some(([, template = '']) => {
    const parts = template.split(/\$\{[^}]*\}/)
    const escaped = parts.map((part) => part.replaceAll(/[\\^$.*+?()[\]{}|]/g, '\\$&'))
    return parts.join('').length >= MIN_TEMPLATE_CHARACTERS && new RegExp(`^${escaped.join('.+')}$`).test(title)
  })
}

test('each mutant’s text occurs exactly once', () => {
  const stale: string[] = []
  for (const { name, edits } of MUTANTS) {
    try {
      for (const [file, ofFile] of byFile(edits)) mutated(readFileSync(`${ROOT}${file}`, 'utf8'), ofFile)
    } catch (error) {
      stale.push(`${name}: ${String(error)}`)
    }
  }
  assert.deepEqual(stale, [])
})

test('the build contains the mutant worker script', () => {
  assert.ok(existsSync(`${ROOT}dist/${WORKER}`))
})

test('each mutant has a unique name, and an existing scenario with seeds or an existing test', () => {
  assert.ok(MUTANTS.length >= 40, String(MUTANTS.length))
  assert.equal(new Set(MUTANTS.map(({ name }) => name)).size, MUTANTS.length)
  for (const mutant of MUTANTS) {
    const { name, edits } = mutant
    if (mutant.test === undefined) assert.ok(scenarioOf(mutant.scenario) !== undefined && mutant.seeds > 0, name)
    else assert.ok(definesTest(readFileSync(`${ROOT}${mutant.test.file}`, 'utf8'), mutant.test.name), name)
    assert.ok(edits.length > 0 && /^[a-z][a-z-]*$/.test(name), name)
    for (const { text, replacement } of edits) assert.notEqual(text, replacement, name)
  }
})

test('the mutants of mixed, and no others, name workloads and operators that exist', () => {
  for (const mutant of MUTANTS) {
    if (mutant.test !== undefined) continue
    const { name, scenario, mix } = mutant
    assert.equal(mix !== undefined, scenario === 'mixed', name)
    if (mix === undefined) continue
    const { workloads, operators } = drawMixedWith(1, mix).workload.mix ?? assert.fail()
    assert.deepEqual(new Set([...workloads, ...operators]), new Set([...mix.workloads, ...mix.operators]), name)
  }
})

test('no mutant names a test of the bundles, which could fail only because its build has none', () => {
  assert.deepEqual(
    MUTANTS.filter((mutant) => mutant.test?.file.startsWith('test/packaging/')).map(({ name }) => name),
    [],
  )
})

test('a missing or ambiguous text is rejected', () => {
  const edit = { file: 'a.ts', text: 'b', replacement: 'c' }
  assert.equal(mutated('a b', [edit]), 'a c')
  assert.throws(() => mutated('a', [edit]), /occurs 0 times/)
  assert.throws(() => mutated('b b', [edit]), /occurs 2 times/)
})

test('the table uses each mutant’s last result, and marks those not run', () => {
  const [one, two, three] = MUTANTS.filter(({ test: named }) => named === undefined)
  assert.ok(one && two && three)
  const line = (name: string, found: boolean, seeds: number): string => JSON.stringify({ name, found, seeds })
  const table = mutantsTable(MUTANTS, [
    line(one.name, false, 9),
    'progress',
    line(one.name, true, 1),
    line(two.name, false, 4),
  ])
  const rowOf = (name: string): string => table.split('\n').find((row) => row.startsWith(`| \`${name}\``)) ?? ''
  assert.match(rowOf(one.name), /\| 1 seed \|/)
  assert.match(rowOf(two.name), /\| not within 4 seeds \|/)
  assert.match(rowOf(three.name), /\| not run \|/)
  assert.match(table, new RegExp(`Of ${MUTANTS.length} mutants 1 are found`))
})
