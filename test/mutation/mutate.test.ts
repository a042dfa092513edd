/** Tests the mutation tester: its mutation operators, and how it runs tests. */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { pathToFileURL } from 'node:url'
import { mutated } from '../../src/cli/lab/mutants.ts'
import { changesIn, KINDS, shuffled } from './mutate-changes.ts'
import { openRuns } from './mutate-runs.ts'
import { scriptOf } from './mutate-script.ts'
import { switchTo, takeReached } from './mutate-switch.ts'
import { constantsWith, nested, withSwitches } from './mutate-switches.ts'
import type { Measured } from './mutate-worker.ts'

const SOURCE = `import { one } from './one.ts'
type Size = 3 | 4
const MOST = 4096
export function act(list: number[], done: (ok: boolean) => void): void {
  if (list.length > MOST) return done(false)
  diagnostics.log('info', 'acts', { true: true })
  list.push(1)
  one(list)
  const isLast = list.length === 2 && !list.includes(7)
  done(isLast)
}
export function keep(state: State, size: number): void {
  state.size = size
  state.isKept = true
  state.isFirst = state.isKept
}
`

test('each mutation replaces exactly one site, and never logging or assertions', () => {
  const changes = changesIn('src/a.ts', SOURCE)
  const told = changes.map(({ kind, line, text, instead }) => `${line} ${kind}: ${text} -> ${instead}`)
  for (const expected of [
    '3 limit: 4096 -> 4096 * 1000',
    '5 left out: if (list.length > MOST) return done(false) -> {}',
    '5 left out: return done(false) -> return',
    '5 condition: false -> true',
    '5 limit: list.length > MOST -> list.length >= MOST',
    '7 left out: list.push(1) -> {}',
    '7 order: list.push(1)\n  one(list) -> one(list)\nlist.push(1)',
    '9 condition: list.length === 2 && !list.includes(7) -> list.length === 2',
    '9 condition: !list.includes(7) -> list.includes(7)',
  ])
    assert.ok(told.includes(expected), `${expected}\nis not in\n${told.join('\n')}`)
  assert.deepEqual(
    changes.filter(({ line }) => line < 3 || line === 6),
    [],
  )
  // The order of two assignments matters if one reads what the other writes.
  assert.deepEqual(
    changes.filter(({ kind, line }) => kind === 'order' && line > 12).map(({ line }) => line),
    [14],
  )
  for (const { edit, text, instead } of changes) {
    const after = mutated(SOURCE, [edit])
    assert.notEqual(after, SOURCE)
    assert.equal(after.length - SOURCE.length, instead.length - text.length)
  }
})

test('a seed picks the same mutations, round-robin by kind, and mostly the same after an edit', () => {
  const draw = (source: string, seed: string): readonly string[] =>
    shuffled(changesIn('src/a.ts', source), seed).map(({ kind, text, instead }) => `${kind} ${text} ${instead}`)
  const first = draw(SOURCE, '1')
  assert.deepEqual(draw(SOURCE, '1'), first)
  assert.notDeepEqual(draw(SOURCE, '2'), first)
  assert.deepEqual(
    first.slice(0, KINDS.length).map((text) => KINDS.find((kind) => text.startsWith(kind))),
    KINDS,
  )
  assert.deepEqual(draw(`const more = one\n${SOURCE}`, '1'), first)
})

test('many mutations share one script and act independently, also in derived constants', async () => {
  const source = `const MOST = 4
const FEW = { most: MOST * 2 } as const
export const few = (): number => FEW.most
export const short = (most: number): { MOST: number } => ({ MOST })
export function act(list: number[]): number[] {
  if (list.length > FEW.most) return list
  list.push(1)
  ;[list] = [[...list, 7]]
  list.push(2)
  return list.slice(0, 3 + 1)
}`
  const folder = mkdtempSync(join(tmpdir(), 'skein-mutate-'))
  const runtime = new URL('mutate-switch.js', import.meta.url).href
  type Module = { readonly few: () => number; readonly act: (list: number[]) => number[] }
  const load = async (name: string, text: string): Promise<Module> => {
    const path = join(folder, `${name}.mjs`)
    writeFileSync(path, await scriptOf('src/a.ts', text))
    return (await import(pathToFileURL(path).href)) as Module
  }
  const told = ({ few, act }: Module): unknown => [few(), act([]), act([5, 6, 7, 8, 9])]
  const changes = nested(changesIn('src/a.ts', source), 1_000).map((change, number) => ({ change, number }))
  assert.ok(changes.length > 10)
  const sources = new Map([['src/a.ts', source]])
  try {
    const all = await load('all', withSwitches('src/a.ts', source, changes, constantsWith(sources, changes), runtime))
    for (const { change, number } of changes) {
      switchTo(number)
      const alone = await load(`only-${number}`, mutated(source, [change.edit]))
      assert.deepEqual(told(all), told(alone), `${change.text} -> ${change.instead}`)
    }
    switchTo()
    takeReached()
    assert.equal(all.few(), 8)
    const texts = takeReached().map((number) => changes[number]?.change.text)
    assert.deepEqual(new Set(texts), new Set(['2', '4']))
  } finally {
    switchTo()
    rmSync(folder, { recursive: true, force: true })
  }
})

test('a failing, hanging or stuck test kills a mutation, and the next one starts clean', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'skein-mutate-'))
  const address = (name: string): string => new URL(name, import.meta.url).href
  const path = join(folder, 'a.test.mjs')
  writeFileSync(
    path,
    `import { test } from '${address('mutate-node-test.js')}'
    import { isOn } from '${address('mutate-switch.js')}'
    import { spawn } from 'node:child_process'
    let isSpoilt = false
    test('spoils', () => { if (isOn(0)) isSpoilt = true })
    test('fails', () => { if (isOn(1) || isSpoilt) throw new Error() })
    test('hangs', () => { if (isOn(2)) { spawn('sleep', ['1000'], { stdio: 'inherit' }); for (;;) {} } })
    test('waits', () => isOn(3) ? new Promise(() => {}) : undefined)
    test('rejects late', () => { if (isOn(4)) void Promise.reject(new Error()) })
    test('is wrong', () => { throw new Error() })
    test('passes', () => isOn(5))`,
  )
  const runs = openRuns(new URL('mutate-worker.js', import.meta.url), [path], join(folder, 'scratch'))
  const tests: Measured[] = []
  try {
    await runs.measure((test) => void tests.push(test))
    assert.deepEqual(
      tests.filter(({ trouble }) => trouble !== undefined).map(({ name }) => name),
      ['is wrong'],
    )
    assert.deepEqual(
      tests.map(({ reached }) => reached),
      [[0], [1], [2], [3], [4], [], [5]],
    )
    const right = tests.filter(({ trouble }) => trouble === undefined)
    const by: (string | undefined)[] = []
    for (const change of [1, 2, 3, 4, 0, 1, 5]) by.push((await runs.attempt(change, right, false))?.name)
    assert.deepEqual(by, ['fails', 'hangs', 'waits', 'rejects late', 'fails', 'fails', undefined])
  } finally {
    runs.end()
    rmSync(folder, { recursive: true, force: true })
  }
})

test('a compiled script imports its compiled siblings and matches its source', async () => {
  const source = `import type { A } from './a.ts'
import { b } from './b.ts'
export { c } from '../c.ts'
export const later = (): Promise<A> => import('./e.ts')
export const text = "as in './d.ts'" + b`
  const script = await scriptOf('src/x.ts', source)
  for (const expected of ['"./b.js"', '"../c.js"', 'import("./e.js")', "as in './d.ts'"])
    assert.ok(script.includes(expected), script)
  assert.ok(!script.includes('./a'), script)
})
