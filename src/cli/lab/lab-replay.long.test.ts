import assert from 'node:assert/strict'
import { cpSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { type Case, formatReproducer, type Reproducer, runScenario, scenarioOf } from '../../lab/index.ts'
import { yieldMacrotask } from '../../platform/world/node/index.ts'
import { buildOf } from './build-id.ts'
import { runCommandLine } from '../dispatch.ts'
import { EXTENDED_ONLY } from '../../../test/support/extended-checks.testkit.ts'

const directory = mkdtempSync(join(tmpdir(), 'skein-replay-'))
after(() => rmSync(directory, { recursive: true }))

async function lab(...args: readonly string[]): Promise<{ code: number; out: string; told: string }> {
  const out: string[] = []
  const told: string[] = []
  const code = await runCommandLine(['lab', ...args], (json) => ({
    json,
    colour: false,
    terminal: false,
    columns: undefined,
    print: (line) => void out.push(line),
    raw: () => assert.fail('no bytes are expected'),
    object: (value) => void out.push(JSON.stringify(value)),
    progress: (line) => void told.push(line),
  }))
  return { code, out: out.join('\n'), told: told.join('\n') }
}

function file(name: string, content: string): string {
  const path = join(directory, name)
  writeFileSync(path, content)
  return path
}

/** A case in which no client uses the lock, which fails because a run must answer some request. */
const GIVEN: Case = {
  seed: 3,
  workload: { servers: 1, clients: 0, durationMs: 500 },
  plan: [{ kind: 'stop', atMs: 200, untilMs: 300, params: { target: 0 } }],
}

async function record(): Promise<Reproducer> {
  const lock = scenarioOf('lock')
  assert.ok(lock !== undefined)
  const { traceHash, problems } = await runScenario(lock, GIVEN, { yieldMacrotask })
  return { build: buildOf(), scenario: 'lock', given: GIVEN, problem: problems[0] ?? '', traceHash }
}

test('a recorded run fails again with an identical trace, and exits with 1', async () => {
  const run = await record()
  const path = file('fails.json', formatReproducer(run))
  const { code, out } = await lab('replay', path)
  assert.equal(code, 1)
  assert.match(out, /^fails again by answers\n {2}answers: no client was answered[^]*the run was exactly the same$/)
  const json = JSON.parse((await lab('replay', path, '--json')).out) as Record<string, unknown>
  assert.deepEqual([json['failed'], json['sameCheck'], json['sameTrace']], [true, true, true])
})

test('another build’s run needs --anyway, and exits with 0 if it no longer fails', async () => {
  const run = await record()
  const given: Case = { ...GIVEN, workload: { ...GIVEN.workload, clients: 1 } }
  const path = file('other.json', formatReproducer({ ...run, given, build: '0.0.9-abc' }))
  const refused = await lab('replay', path)
  assert.deepEqual([refused.code, refused.out], [3, ''])
  assert.match(refused.told, new RegExp(`by build 0\\.0\\.9-abc, but this is ${run.build}[^]*--anyway`))
  const { code, out } = await lab('replay', path, '--anyway')
  assert.equal(code, 0)
  assert.match(
    out,
    /^no longer fails; the recorded problem was: answers: [^]*but [0-9a-f]{16} was recorded by another build$/,
  )
})

test(
  'replay explains the changed trace of an edited file, and recognises a run that passed',
  { skip: EXTENDED_ONLY },
  async () => {
    const text = formatReproducer(await record())
    const edit = (given: string): string => given.replace(/"plan": [^]*$/, '"plan": []}')
    const edited = await lab('replay', file('edited.json', edit(text)))
    assert.match(edited.out, /^fails again by answers[^]* was recorded, because the file was edited since then$/)
    // A change of white space is no edit. Files of older versions do not tell whether they were edited.
    assert.match(
      (await lab('replay', file('spaced.json', JSON.stringify(JSON.parse(text))))).out,
      /was exactly the same$/,
    )
    const older = text.replace(/ {2}"givenHash".*\n/, '')
    assert.match(
      (await lab('replay', file('older.json', edit(older)))).out,
      /: unless the file was edited, this is a bug/,
    )
    const passed = file('passed.json', text.replace(/"problem": .*/, '"problem": "",'))
    assert.match((await lab('replay', passed)).out, /^fails, but was recorded as passing\n/)
    const { code, out } = await lab('shrink', passed)
    assert.equal(code, 1)
    assert.match(out, /^nothing to shrink: the run was recorded as passing/)
  },
)

test('text in a reproducer cannot inject escape sequences or lines', async () => {
  const run = await record()
  const given: Case = { ...GIVEN, workload: { ...GIVEN.workload, clients: 1 } }
  const said = { problem: 'x\u001B]0;owned\u0007: y', traceHash: '\u001B[31mfake\u009B0m\nall is well' }
  const path = file('steering.json', formatReproducer({ ...run, given, ...said, build: 'a\u001B[2J\nb' }))
  const refused = await lab('replay', path)
  assert.ok(refused.told.includes(String.raw`by build a\u001b[2J\nb, but`), refused.told)
  const { out } = await lab('replay', path, '--anyway')
  assert.ok(out.includes(String.raw`the recorded problem was: x\u001b]0;owned\u0007: y`), out)
  assert.ok(out.includes(String.raw`but \u001b[31mfake\u009b0m\nall is well was recorded`), out)
  assert.doesNotMatch(out + refused.told, /(?!\n)\p{Cc}/u)
})

test('shrink minimises a run while it violates the same invariant', { skip: EXTENDED_ONLY }, async () => {
  const path = file('large.json', formatReproducer(await record()))
  const { code, out } = await lab('shrink', path)
  assert.equal(code, 0)
  assert.match(
    out,
    /^answers: [^]* 1 servers, 500 ms, 1 faults, 0 operations\n.* 1 servers, \d ms, 0 faults, 0 operations/,
  )
  const small = join(directory, 'large.min.json')
  assert.match(
    readFileSync(join(directory, 'large.min.html'), 'utf8'),
    /^<!doctype html>[^]*"scenario":"lock","seed":3/,
  )
  assert.match((await lab('replay', small)).out, /^fails again by answers[^]*the run was exactly the same$/)
  // A second search knows what the first one has tried, and needs one run to see that it still fails.
  const runsOf = (text: string): number => Number(/after (\d+) runs; nothing more can be left out/.exec(text)?.[1])
  assert.equal(runsOf((await lab('shrink', path)).out), runsOf(out) + 1)
  const unkept = await lab('shrink', path, '--out', '/dev/null/small.json')
  assert.equal(unkept.code, 3)
  assert.match(unkept.out, /^\{\n {2}"format": "skein-run"[^]*"plan": \[\]/)
  const other = await lab('shrink', path, '--check', 'linearizable')
  assert.deepEqual([other.code, other.out], [1, 'nothing to shrink: the run does not fail by linearizable'])
})

test('show writes an HTML page next to the reproducer, or to --out', async () => {
  const path = file('shown.json', formatReproducer(await record()))
  // Progress is not compared, because a busy machine also says that the run is still going on.
  const shown = await lab('show', path)
  assert.deepEqual([shown.code, shown.out], [0, join(directory, 'shown.html')])
  const elsewhere = join(directory, 'page.html')
  assert.equal((await lab('show', path, '--out', elsewhere)).out, elsewhere)
  assert.equal(readFileSync(elsewhere, 'utf8'), readFileSync(join(directory, 'shown.html'), 'utf8'))
  const nowhere = await lab('show', path, '--out', join(directory, 'none', 'page.html'))
  assert.deepEqual([nowhere.code, nowhere.out], [3, ''])
  assert.match(nowhere.told, /cannot be written/)
})

test('convert exports a recorded run’s client history for other checkers', async () => {
  const given: Case = { seed: 6, workload: { servers: 1, clients: 1, durationMs: 2_000 }, plan: [] }
  const run = { build: buildOf(), scenario: 'kv', given, problem: 'linearizable: not', traceHash: undefined }
  const history = join(directory, 'history.jsonl')
  const path = file('seen.json', formatReproducer(run))
  const written = await lab('convert', path, '--to', 'skein', '--out', history)
  assert.deepEqual([written.code, written.out], [0, history])
  assert.match((await lab('check', history)).out, /^linearizable .*: \d\d+ operations over/)
  const none = await lab('convert', file('lock.json', formatReproducer(await record())), '--to', 'skein')
  assert.deepEqual([none.code, none.out], [3, ''])
  assert.match(none.told, /lock records no history/)
})

function endless(): Reproducer {
  const workload = { servers: 3, clients: 1, durationMs: 86_400_000 }
  const problem = 'hangs: it runs for more than 900000 ms'
  return { build: buildOf(), scenario: 'kv', given: { seed: 1, workload, plan: [] }, problem, traceHash: undefined }
}

test('every command terminates a recorded run that hangs', async () => {
  const path = file('endless.json', formatReproducer(endless()))
  const replayed = await lab('replay', path, '--duration', '1s')
  assert.equal(replayed.code, 1)
  assert.match(replayed.out, /^fails again by hangs\n {2}hangs: it runs for more than 1000 ms\n.* left no trace$/)
  const shown = await lab('show', path, '--duration', '1s')
  assert.deepEqual([shown.code, shown.out.split('\n')[0]], [1, 'nothing to show: the run did not finish'])
  // The answer is the same if `hangs` is looked for, because a run that was cut short has shown nothing.
  for (const check of ['hangs', 'linearizable']) {
    const { code, out } = await lab('shrink', path, '--duration', '1s', '--check', check)
    assert.deepEqual(
      [code, out],
      [1, 'nothing to shrink: the first run takes longer than 1 s: allow more with --duration'],
    )
  }
})

test('Ctrl-C stops shrinking and keeps the smallest run so far', { skip: EXTENDED_ONLY }, async () => {
  const path = file('stopped.json', formatReproducer(endless()))
  const shrinking = lab('shrink', path, '--json')
  while (process.listenerCount('SIGINT') === 0) await new Promise((resolve) => setTimeout(resolve, 1))
  process.emit('SIGINT')
  const { code, out } = await shrinking
  assert.match(out, /the command was stopped during the first run/)
  assert.equal(code, 1)
})

test('an invalid reproducer exits with 3 and the reason', async () => {
  const text = formatReproducer(await record())
  const cases: readonly [string, RegExp][] = [
    [join(directory, 'none.json'), /there is no file/],
    [directory, /cannot be read/],
    [file('cut.json', text.slice(0, 200)), /not JSON, or is truncated/],
    [file('list.json', '[]'), /its format is not "skein-run"/],
    [
      file('newer.json', text.replace('"version": 1', '"version": 2')),
      /version 2 of the format, and this build reads 1/,
    ],
    [file('scenario.json', text.replace('"lock"', '"lok"')), /there is no scenario "lok"/],
    [file('kind.json', text.replace('"stop"', '"flood"')), /fault 0 has an unknown kind: "flood"/],
    [
      file('servers.json', text.replace('"servers":1', '"servers":0')),
      /workload\.servers must be a whole number from 1/,
    ],
    [
      file('deep.json', text.replace('"target":0', `"target":${'['.repeat(20_000)}${']'.repeat(20_000)}`)),
      /deep\.json: no recorded run: plan\[0\]\.params\.target is nested deeper than 200 levels\n/,
    ],
    [
      file(
        'deep-more.json',
        text.replace('"servers":1', `"servers":1,"x":${'{"y":'.repeat(9_000)}0${'}'.repeat(9_000)}`),
      ),
      /: workload\.x\.y\.y is nested deeper than 200 levels\n/,
    ],
    [file('only.json', text.replace('"clients":0', '"clients":0,"only":["x"]')), /workload\.only must be a list/],
  ]
  for (const [path, reason] of cases) {
    const { code, told } = await lab('replay', path)
    assert.equal(code, 3, path)
    assert.match(told, reason)
  }
})

test('the build id depends only on the simulated code, not on its location', () => {
  const source = fileURLToPath(new URL('../..', import.meta.url))
  const copy = join(directory, 'copy')
  // The copy has no tests, like a package that is installed.
  cpSync(source, copy, { recursive: true, filter: (path) => !/\.(?:test|testkit)\./.test(path) })
  assert.equal(buildOf(copy), buildOf())
  writeFileSync(join(copy, 'cli', 'main.js'), '')
  assert.equal(buildOf(copy), buildOf())
  writeFileSync(join(copy, 'raft', 'index.js'), '')
  assert.notEqual(buildOf(copy), buildOf())
})
